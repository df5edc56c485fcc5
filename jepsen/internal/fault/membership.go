package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

func membershipKinds() []*Kind {
	const removed = "`weir cluster remove`; the server must exit with 77, and its machine joins again under a new id"
	return []*Kind{
		procedure(&Kind{
			Name: "transfer", Family: Membership, Aim: follower,
			Does: "transfers leadership to a follower", How: "`weir cluster transfer`, until that follower leads",
		}, func(ctx context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) error {
			return env.transfer(ctx, targets[0])
		}),
		procedure(&Kind{
			Name: "join", Family: Membership, Needs: ControlsServers, Aim: spares,
			Does: "grows the cluster to four or five voters, lets a new one lead, and shrinks it again",
			How:  "`weir server --join` on spare machines, which must become voters; after `weir cluster remove` they must exit with 77",
		}, grow),
		procedure(&Kind{
			Name: "remove-leader", Family: Membership, Needs: ControlsServers, Takes: ItsTargets, Aim: leader,
			Does: "removes the leader from the cluster", How: removed,
		}, removeRunning),
		procedure(&Kind{
			Name: "remove-follower", Family: Membership, Needs: ControlsServers, Takes: ItsTargets, Aim: follower,
			Does: "removes a follower from the cluster", How: removed,
		}, removeRunning),
		procedure(&Kind{
			Name: "replace", Family: Membership, Needs: ControlsServers, Takes: ItsTargets, Aim: server,
			Does: "replaces a dead server",
			How:  "SIGKILL, `weir cluster remove`, and a new id joins; half of the time the old server first comes back and must exit with 77",
		}, replace),
		procedure(&Kind{
			Name: "change-addresses", Family: Membership, Needs: ControlsServers, Takes: Majority, Aim: allServers,
			Missing: withoutHosts,
			Does:    "moves all servers to new IP addresses at once",
			How:     "SIGKILL, and a restart with new `--peer` and `--servers` flags; the cluster must report the new addresses",
		}, changeAddresses),
	}
}

// spares selects as many spare machines as the cluster is to grow by.
func spares(_ context.Context, env *Environment, _ []*cluster.Process, r *rand.Rand) []*cluster.Process {
	return env.Cluster.Spares[:min(len(env.Cluster.Spares), 1+r.IntN(3))]
}

func grow(ctx context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) error {
	if err := env.joinAsNew(ctx, targets...); err != nil {
		return err
	}
	if err := env.transfer(ctx, targets[0]); err != nil {
		return err
	}
	sleep.For(ctx, env.Lease)
	return inTurn(targets, func(p *cluster.Process) error { return env.retire(ctx, p) })
}

func removeRunning(ctx context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) error {
	if err := env.retire(ctx, targets[0]); err != nil {
		return err
	}
	return env.joinAsNew(ctx, targets[0])
}

func replace(ctx context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) error {
	p := targets[0]
	halt(p)
	if err := env.remove(ctx, p); err != nil {
		return err
	}
	if r.IntN(2) == 0 {
		if err := errors.Join(resume(ctx, p), awaitExit(ctx, p, cluster.StatusRemoved)); err != nil {
			return err
		}
	}
	return env.joinAsNew(ctx, p)
}

func changeAddresses(ctx context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) error {
	halt(targets...)
	env.Cluster.Move(func(p *cluster.Process) string {
		if first := env.Net.Address(p.Name); !strings.HasPrefix(env.Cluster.Address(p), first+":") {
			return first
		}
		return env.Net.SecondAddress(p.Name)
	})
	halt(env.Cluster.Agents...)
	if err := resume(ctx, env.Cluster.Processes()...); err != nil {
		return err
	}
	return inTurn(targets, func(p *cluster.Process) error {
		if err := env.startAndCatchUp(ctx, p); err != nil {
			return err
		}
		return env.awaitMember(ctx, p, "to announce its new addresses", func(m *weirv1.Member) bool {
			return m.GetAddress() == env.Cluster.Address(p) && m.GetRaftAddress() == env.Cluster.RaftAddress(p)
		})
	})
}

func (env *Environment) transfer(ctx context.Context, to *cluster.Process) error {
	id := env.Cluster.ServerID(to)
	return eventually(ctx, id+" to take over leadership", func(ctx context.Context) error {
		if err := env.Cluster.Command(ctx, "cluster", "transfer", id); err != nil {
			return err
		}
		status, err := env.status(ctx, false)
		if err == nil && status.GetLeader() != id {
			err = fmt.Errorf("the leader is %s", status.GetLeader())
		}
		return err
	})
}

// joinAsNew lets stopped machines join under new ids.
func (env *Environment) joinAsNew(ctx context.Context, servers ...*cluster.Process) error {
	if err := inTurn(servers, func(p *cluster.Process) error { return env.Cluster.Rename(ctx, p) }); err != nil {
		return err
	}
	return env.join(ctx, servers...)
}

// join starts stopped machines with empty data directories, and waits until they are voters and have caught up.
func (env *Environment) join(ctx context.Context, servers ...*cluster.Process) error {
	if err := errors.Join(inTurn(servers, env.Cluster.PrepareJoin), resume(ctx, servers...)); err != nil {
		return err
	}
	return inTurn(servers, func(p *cluster.Process) error {
		if err := env.awaitMember(ctx, p, "to become a voter", (*weirv1.Member).GetVoter); err != nil {
			return err
		}
		return env.startAndCatchUp(ctx, p)
	})
}

// retire removes a running server and waits for its exit.
func (env *Environment) retire(ctx context.Context, server *cluster.Process) error {
	if err := env.remove(ctx, server); err != nil {
		return err
	}
	return awaitExit(ctx, server, cluster.StatusRemoved)
}

func (env *Environment) remove(ctx context.Context, server *cluster.Process) error {
	id := env.Cluster.ServerID(server)
	return eventually(ctx, "the removal of "+id, func(ctx context.Context) error {
		removeErr := env.Cluster.Command(ctx, "cluster", "remove", id)
		m, err := env.member(ctx, server, false)
		switch {
		case err != nil || m == nil:
			return err
		case removeErr == nil:
			return fmt.Errorf("%w: %s is still a member after its removal was acknowledged", ErrViolation, id)
		default:
			return removeErr
		}
	})
}

func awaitExit(ctx context.Context, server *cluster.Process, want string) error {
	return eventually(ctx, server.Name+" to end with "+want, func(context.Context) error {
		if status := server.Latest().Status; status != want {
			return fmt.Errorf("its state is: %s", cmp.Or(status, "running"))
		}
		server.MarkExitExpected()
		return nil
	})
}

package fault

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

const backupFile = "cluster.backup"

var supersededLine = regexp.MustCompile(`GENERATION_TOO_OLD`)

func recoveryKinds() []*Kind {
	return []*Kind{
		procedure(&Kind{
			Name: "backup", Family: Recovery, Aim: leader,
			Does: "takes a backup under load",
			How:  "`weir backup create` and `verify`; its index must be current, and its state hash that of a server",
		}, func(ctx context.Context, env *Environment, _ []*cluster.Process, _ *rand.Rand) error {
			_, err := env.backup(ctx)
			return err
		}),
		procedure(&Kind{
			Name: "restore", Family: Recovery, Needs: ControlsServers | Rewinds, OptIn: true, Takes: Majority, Aim: allServers,
			Missing: duringUpgrade,
			Does:    "takes a backup, destroys all servers 1 to 3 s later, and restores the backup",
			How:     "`weir server restore FILE`, and the others join; the generation must rise, and the agents must register again",
		}, restoreBackup),
		procedure(&Kind{
			Name: "quorum-loss", Family: Recovery, Needs: ControlsServers | Rewinds, OptIn: true, Takes: Majority, Aim: allServers,
			Missing: duringUpgrade,
			Does:    "loses a majority of the servers, and recovers from the data directory of the survivor",
			How:     "`weir server restore --from`; the old majority comes back and must exit with 75, then joins with empty directories",
		}, loseQuorum),
	}
}

// savedState is how `weir backup verify` and `weir server restore` describe a state.
type savedState struct {
	Generation uint64 `json:"generation"`
	Index      uint64 `json:"index"`
	Hash       string `json:"state_hash"`
}

func (env *Environment) describe(ctx context.Context, args ...string) (state savedState, err error) {
	out, err := env.Cluster.Offline(ctx, append(args, "-o", "json")...)
	if err != nil {
		return state, fmt.Errorf("%w: %w", ErrViolation, err)
	}
	if err := json.Unmarshal(out, &state); err != nil || state.Index == 0 {
		return state, errors.Join(fmt.Errorf("weir %v printed no log index: %s", args, out), err)
	}
	return state, nil
}

// backup writes backupFile, and checks its index and state hash against the leader. It starts over if the leader no longer has
// the hash for that index, as after a restart.
func (env *Environment) backup(ctx context.Context) (state savedState, err error) {
	err = eventually(ctx, "a backup", func(ctx context.Context) error {
		before, err := env.status(ctx, false)
		if err != nil {
			return err
		}
		if err := errors.Join(os.RemoveAll(env.Cluster.Path(backupFile)), env.Cluster.Command(ctx, "backup", "create", backupFile)); err != nil {
			return err
		}
		state, err = env.describe(ctx, "backup", "verify", backupFile)
		if err != nil {
			return err
		}
		if committed := before.GetHeader().GetIndex(); state.Index < committed {
			return fmt.Errorf("%w: the backup ends at entry %d, but entry %d was committed before it began", ErrViolation, state.Index, committed)
		}
		hash, err := env.Admin.HashAt(ctx, before.GetLeaderAddress(), state.Index)
		if want := fmt.Sprintf("%016x%016x", hash.GetA(), hash.GetB()); err == nil && state.Hash != want {
			return fmt.Errorf("%w: at entry %d the backup has state hash %s, and %s has %s",
				ErrViolation, state.Index, state.Hash, before.GetLeader(), want)
		}
		return err
	})
	return state, err
}

func restoreBackup(ctx context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) error {
	state, err := env.backup(ctx)
	if err != nil {
		return err
	}
	sleep.For(ctx, between(r, time.Second, 3*time.Second))
	halt(targets...)
	first := targets[r.IntN(len(targets))]
	if err := env.restore(ctx, first, state.Index, backupFile); err != nil {
		return err
	}
	return env.join(ctx, without(targets, first)...)
}

// loseQuorum stops a majority of the servers, and rebuilds the cluster from the data directory of the remaining one.
func loseQuorum(ctx context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) error {
	survivor := targets[r.IntN(len(targets))]
	lost, saved := without(targets, survivor), env.Cluster.Path("survivor")
	// The survivor's applied index, read once it has caught up, is a lower bound for the index of the recovered state.
	if err := env.startAndCatchUp(ctx, survivor); err != nil {
		return err
	}
	before, _ := env.Admin.ServerStatus(ctx, env.Cluster.Address(survivor)) // without a response the bound is 0
	halt(lost...)
	sleep.For(ctx, between(r, 0, env.Lease))
	halt(survivor)
	// Later disk faults need the restored state on the survivor's own disk, so the old directory is copied out of the way.
	if err := errors.Join(os.RemoveAll(saved), os.CopyFS(saved, os.DirFS(env.Cluster.DataDir(survivor.Name)))); err != nil {
		return err
	}
	if err := env.restore(ctx, survivor, before.GetAppliedIndex(), "--from", saved); err != nil {
		return err
	}
	if err := env.bringBack(ctx, lost); err != nil {
		return err
	}
	return env.join(ctx, lost...)
}

// restore starts a new generation on one machine, from a state that must reach minIndex. All servers must be halted.
func (env *Environment) restore(ctx context.Context, p *cluster.Process, minIndex uint64, source ...string) error {
	c := env.Cluster
	if err := c.Wipe(p); err != nil {
		return err
	}
	state, err := env.describe(ctx, append([]string{"server", "restore", "--data", c.DataDir(p.Name), "--id", c.ServerID(p)}, source...)...)
	if err != nil {
		return err
	}
	if state.Index < minIndex {
		return fmt.Errorf("%w: the restored state ends at entry %d, but its source had entry %d", ErrViolation, state.Index, minIndex)
	}
	// The checkers tell generations apart by time, so responses of the old servers must have arrived or timed out.
	sleep.For(ctx, env.Lease)
	env.Restored(history.Restore{At: history.Now(), Index: state.Index})
	c.PrepareAlone(p)
	if err := resume(ctx, p); err != nil {
		return err
	}
	err = eventually(ctx, "the restored server to serve", func(ctx context.Context) error {
		status, err := env.status(ctx, false)
		if err == nil && status.GetGeneration() <= state.Generation {
			return fmt.Errorf("%w: generation %d was restored, and generation %d serves", ErrViolation, state.Generation, status.GetGeneration())
		}
		return err
	})
	if err != nil {
		return err
	}
	return env.awaitLive(ctx, c.Agents...)
}

// bringBack starts servers of the generation before the restore, and waits until they notice that they are superseded and exit.
// The agents can reach them meanwhile. The harness's clients cannot: a response does not name its generation, so the checkers
// would take it for one of the restored cluster.
func (env *Environment) bringBack(ctx context.Context, old []*cluster.Process) error {
	defer halt(old...)
	output := map[*cluster.Process]*logTail{}
	err := inTurn(old, func(p *cluster.Process) (err error) {
		defer p.ForbidStart()
		env.Cluster.Hide(p)
		output[p], err = tailLog(p.LogFile)
		return errors.Join(err, resume(ctx, p))
	})
	if err != nil {
		return err
	}
	return inTurn(old, func(p *cluster.Process) error {
		if err := awaitExit(ctx, p, "exit status 75"); err != nil {
			return err
		}
		return output[p].await(ctx, supersededLine)
	})
}

package fault

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/hosts"
)

// lookupDelay exceeds the 1 s in which weir must establish a connection.
const lookupDelay = 1500 * time.Millisecond

// accessKinds returns the faults that change how an agent finds the servers. They restart the agent with other flags, so they
// are procedures. The name server and the load balancer run on the agent's own host, so they offer no way around a partition of
// that host.
func accessKinds() []*Kind {
	return []*Kind{
		procedure(&Kind{
			Name: "slow-dns", Family: Network, Needs: ControlsServers, Aim: agent, Missing: withoutResolver,
			Does: "restarts an agent that knows the servers by names, which take longer to resolve than a dial may take",
			How:  "a name server that responds after 1.5 s; the agent must register and hold a lease",
		}, slowDNS),
		procedure(&Kind{
			Name: "load-balancer", Family: Network, Needs: ControlsServers, Aim: agent, Missing: withoutHosts,
			Does: "restarts an agent behind a TCP load balancer, and drops its packets to the servers' own addresses",
			How:  "the agent must hold a lease before and after a leadership transfer, and `weir backup create` must work there",
		}, behindBalancer),
	}
}

func withoutResolver(env *Environment) string {
	if why := withoutHosts(env); why != "" {
		return why
	}
	if _, err := os.Stat(hosts.ResolverFile); err != nil {
		return "requires " + hosts.ResolverFile + " as a mount point"
	}
	return ""
}

func slowDNS(ctx context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) (err error) {
	records := map[string]string{}
	var servers []string
	for _, p := range env.Cluster.Servers {
		name := p.Name + ".jepsen.test"
		records[name], _, err = net.SplitHostPort(env.Cluster.Address(p))
		if err != nil {
			return err
		}
		servers = append(servers, net.JoinHostPort(name, strconv.Itoa(cluster.GRPCPort)))
	}
	stop, err := env.Net.ServeNames(targets[0].Name, records, lookupDelay, env.Cluster.Path("resolv.conf"))
	if err != nil {
		return err
	}
	return errors.Join(env.withServers(ctx, targets[0], servers, func() error { return nil }), stop())
}

func behindBalancer(ctx context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) error {
	p := targets[0]
	backends := env.Cluster.Addresses()
	r.Shuffle(len(backends), func(i, j int) { backends[i], backends[j] = backends[j], backends[i] })
	balancer, err := env.Net.Balance(p.Name, backends)
	if err != nil {
		return err
	}
	defer balancer.Close()
	lift := env.Net.Apply(hosts.Rule{Source: env.Net.Address(p.Name), To: env.servers(), Cut: true})
	defer lift()
	return env.withServers(ctx, p, []string{balancer.Address()}, func() error {
		successor := env.anotherServer(env.leader(), r)
		to := one(env.Cluster.Servers, r, func(p *cluster.Process) bool { return p.Name == successor })
		if err := env.transfer(ctx, to[0]); err != nil {
			return err
		}
		if err := env.awaitLease(ctx, p, 0); err != nil {
			return err
		}
		return eventually(ctx, "a backup through the load balancer", func(ctx context.Context) error {
			const file = "balanced.backup"
			return errors.Join(os.RemoveAll(env.Cluster.Path(file)), env.Net.On(p.Name, func() error {
				return env.Cluster.CommandAt(ctx, []string{balancer.Address()}, "backup", "create", file)
			}))
		})
	})
}

// withServers restarts an agent with other server addresses, waits until it holds a lease, and calls then. Afterwards it
// restarts the agent as it was.
func (env *Environment) withServers(ctx context.Context, agent *cluster.Process, servers []string, then func() error) (err error) {
	halt(agent)
	defer func() {
		halt(agent)
		env.Cluster.SetServers(agent, nil)
		err = errors.Join(err, resume(ctx, agent))
	}()
	var killed uint64
	err = eventually(ctx, "the incarnation of "+agent.Name, func(ctx context.Context) error {
		node, err := env.node(ctx, agent)
		killed = node.GetIncarnation()
		return err
	})
	if err != nil {
		return err
	}
	env.Cluster.SetServers(agent, servers)
	if err := resume(ctx, agent); err != nil {
		return err
	}
	if err := env.awaitLease(ctx, agent, killed); err != nil {
		return err
	}
	return then()
}

// awaitLease waits until the current leader reports an open gate for the agent, in an incarnation with a number above after.
func (env *Environment) awaitLease(ctx context.Context, agent *cluster.Process, after uint64) error {
	return eventually(ctx, agent.Name+" to hold a lease", func(ctx context.Context) error {
		node, err := env.node(ctx, agent)
		if lease := node.GetLease(); err == nil && (node.GetIncarnation() <= after || !lease.GetNamed() || !lease.GetGateOpen()) {
			err = fmt.Errorf("the leader reports {%v}", node)
		}
		return err
	})
}

// node returns the leader's view of an agent, or nil if the agent has never registered.
func (env *Environment) node(ctx context.Context, agent *cluster.Process) (*weirv1.Node, error) {
	nodes, err := withTimeout(ctx, func(ctx context.Context) ([]*weirv1.Node, error) { return env.Admin.Nodes(ctx, nil) })
	for _, n := range nodes {
		if n.GetName() == agent.Name {
			return n, nil
		}
	}
	return nil, err
}

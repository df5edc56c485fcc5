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
	"github.com/weir-project/weir/jepsen/hosts"
)

// lookupDelay exceeds the 1 s in which weir must establish a connection.
const lookupDelay = 1500 * time.Millisecond

// accessKinds returns the faults that change how an agent finds the servers. They restart the agent with other flags, so
// they are procedures. The name server and the balancer run on the agent's own host, so partitions of that host still hold.
func accessKinds() []*Kind {
	return []*Kind{
		procedure(&Kind{
			Name: "slow-dns", Family: Network, Needs: ControlsServers, Aim: agent, Missing: withoutResolver,
			Does: "restarts an agent that knows the servers by names, which take longer to resolve than a dial may take",
			How:  "a name server that responds after 1.5 s; the agent must register and hold a lease",
		}, slowDNS),
		procedure(&Kind{
			Name: "load-balancer", Family: Network, Needs: ControlsServers, Aim: agent,
			Missing: func(s *Scene) string {
				if why := withoutHosts(s); why != "" {
					return why
				}
				return belowMembershipLevel(s)
			},
			Does: "restarts an agent behind a TCP load balancer, and drops its packets to the servers' own addresses",
			How:  "the agent must hold a lease before and after a leadership transfer, and `weir backup create` must work there",
		}, behindBalancer),
	}
}

func withoutResolver(s *Scene) string {
	if why := withoutHosts(s); why != "" {
		return why
	}
	if _, err := os.Stat(hosts.ResolverFile); err != nil {
		return "requires " + hosts.ResolverFile + " as a mount point"
	}
	return ""
}

func slowDNS(ctx context.Context, s *Scene, targets []*cluster.Process, _ *rand.Rand) (err error) {
	records := map[string]string{}
	var servers []string
	for _, p := range s.Cluster.Servers {
		name := p.Name + ".jepsen.test"
		records[name], _, err = net.SplitHostPort(s.Cluster.Address(p))
		if err != nil {
			return err
		}
		servers = append(servers, net.JoinHostPort(name, strconv.Itoa(cluster.GRPCPort)))
	}
	stop, err := s.Net.ServeNames(targets[0].Name, records, lookupDelay, s.Cluster.Path("resolv.conf"))
	if err != nil {
		return err
	}
	return errors.Join(s.withServers(ctx, targets[0], servers, func() error { return nil }), stop())
}

func behindBalancer(ctx context.Context, s *Scene, targets []*cluster.Process, r *rand.Rand) error {
	p := targets[0]
	backends := s.Cluster.Addresses()
	r.Shuffle(len(backends), func(i, j int) { backends[i], backends[j] = backends[j], backends[i] })
	balancer, err := s.Net.Balance(p.Name, backends)
	if err != nil {
		return err
	}
	defer balancer.Close()
	lift := s.Net.Apply(hosts.Rule{Source: s.Net.Address(p.Name), To: s.servers(), Cut: true})
	defer lift()
	return s.withServers(ctx, p, []string{balancer.Address()}, func() error {
		successor := s.anotherServer(s.leader(), r)
		to := one(s.Cluster.Servers, r, func(p *cluster.Process) bool { return p.Name == successor })
		if err := s.transfer(ctx, to[0]); err != nil {
			return err
		}
		if err := s.awaitLease(ctx, p, 0); err != nil {
			return err
		}
		return eventually(ctx, "a backup through the load balancer", func(ctx context.Context) error {
			const file = "balanced.backup"
			return errors.Join(os.RemoveAll(s.Cluster.Path(file)), s.Net.On(p.Name, func() error {
				return s.Cluster.CommandAt(ctx, []string{balancer.Address()}, "backup", "create", file)
			}))
		})
	})
}

// withServers restarts an agent with other server addresses, waits until it holds a lease, and calls then. Afterwards it
// restarts the agent as it was.
func (s *Scene) withServers(ctx context.Context, agent *cluster.Process, servers []string, then func() error) (err error) {
	halt(agent)
	defer func() {
		halt(agent)
		s.Cluster.SetServers(agent, nil)
		err = errors.Join(err, resume(ctx, agent))
	}()
	var killed uint64
	err = eventually(ctx, "the incarnation of "+agent.Name, func(ctx context.Context) error {
		node, err := s.node(ctx, agent)
		killed = node.GetIncarnation()
		return err
	})
	if err != nil {
		return err
	}
	s.Cluster.SetServers(agent, servers)
	if err := resume(ctx, agent); err != nil {
		return err
	}
	if err := s.awaitLease(ctx, agent, killed); err != nil {
		return err
	}
	return then()
}

// awaitLease waits until the current leader hears that the gate of an incarnation later than after is open.
func (s *Scene) awaitLease(ctx context.Context, agent *cluster.Process, after uint64) error {
	return eventually(ctx, agent.Name+" to hold a lease", func(ctx context.Context) error {
		node, err := s.node(ctx, agent)
		if lease := node.GetLease(); err == nil && (node.GetIncarnation() <= after || !lease.GetNamed() || !lease.GetGateOpen()) {
			err = fmt.Errorf("the leader reports {%v}", node)
		}
		return err
	})
}

// node returns the leader's view of an agent, or nil if the agent has never registered.
func (s *Scene) node(ctx context.Context, agent *cluster.Process) (*weirv1.Node, error) {
	nodes, err := withTimeout(ctx, func(ctx context.Context) ([]*weirv1.Node, error) { return s.Admin.Nodes(ctx, nil) })
	for _, n := range nodes {
		if n.GetName() == agent.Name {
			return n, nil
		}
	}
	return nil, err
}

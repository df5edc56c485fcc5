package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/network"
)

// plan holds the switch rules of a network fault and the probe that verifies them.
type plan struct {
	detail string
	rules  []hosts.Rule
	probe  probeSpec
}

// probeSpec describes probes between two hosts and their expected result.
type probeSpec struct {
	from, to string
	port     uint16
	count    int
	wait     time.Duration
	// shows reports whether the result of the probes shows the fault.
	shows func(e hosts.ProbeResult) bool
}

// switchFault returns a kind that applies rules to the virtual switch. For each injection, makePlan chooses the rules and the
// probe that verifies them.
func switchFault(
	name, does string, takes Takes, aim targetSelector, makePlan func(env *Environment, target string, r *rand.Rand) plan,
) *Kind {
	return &Kind{
		Name: name, Family: Network, Does: does, How: "switch rules", Missing: withoutHosts, Takes: takes,
		Least: 200 * time.Millisecond, Most: 5 * time.Second, Aim: aim,
		Begin: func(_ context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
			p := makePlan(env, targets[0].Name, r)
			lift := env.Net.Apply(p.rules...)
			return Injection{
				Detail: p.detail,
				Mend:   Infallible(func() { lift() }),
				Proof:  func(context.Context) error { return p.probe.prove(env.Net) },
			}, nil
		},
	}
}

func (l *probeSpec) prove(n *hosts.Net) error {
	e, err := n.Probe(l.from, l.to, l.port, l.count, l.wait)
	if err != nil {
		return err
	}
	if !l.shows(e) {
		return fmt.Errorf("of %d probes from %s to %s, %d arrived, %d were duplicated and %d reordered; median delay %v", e.Sent, l.from, l.to,
			e.Arrived, e.Doubled, e.Overtaken, e.Median)
	}
	return nil
}

// expectNoDelivery returns a probe that verifies a partition.
func expectNoDelivery(from, to string, port uint16) probeSpec {
	return probeSpec{
		from: from, to: to, port: port, count: 5, wait: 10 * time.Millisecond, shows: func(e hosts.ProbeResult) bool { return e.Arrived == 0 },
	}
}

func withoutHosts(env *Environment) string {
	if env.Net == nil {
		return "requires network namespaces (root and /dev/net/tun)"
	}
	return ""
}

// partition returns rules that drop all packets between two groups.
func partition(a, b []string) []hosts.Rule {
	return []hosts.Rule{{From: a, To: b, Cut: true}, {From: b, To: a, Cut: true}}
}

// dropPackets returns a plan that partitions two groups in one direction.
func dropPackets(detail string, from, to []string) plan {
	return plan{detail, []hosts.Rule{{From: from, To: to, Cut: true}}, expectNoDelivery(from[0], to[0], 0)}
}

// networkKinds returns all network faults.
func networkKinds() []*Kind {
	return slices.Concat(isolationKinds(), partitionKinds(), degradedLinkKinds(), []*Kind{
		severKind(), delayedHeartbeats(), RelayPartition(network.ToServers, network.ToAgent, network.Both),
	})
}

// isolationKinds returns the faults that isolate one host.
func isolationKinds() []*Kind {
	isolate := func(env *Environment, target string, r *rand.Rand) plan {
		others, detail := env.others(target), target+" is partitioned from all processes"
		if r.IntN(2) == 0 {
			others, detail = append(others, hosts.Own), target+" is partitioned from all processes and clients"
		}
		return plan{detail, partition([]string{target}, others), expectNoDelivery(target, others[0], 0)}
	}
	return []*Kind{
		switchFault("isolate-leader", "isolates the leader", ItsTargets, leader, isolate),
		switchFault("isolate-follower", "isolates a follower", ItsTargets, follower, isolate),
		switchFault("isolate-agent", "isolates an agent", Nothing, agent, isolate),
		switchFault("agent-off-leader", "partitions an agent from the leader only, so that a follower must relay its session", Nothing, agent,
			func(env *Environment, target string, _ *rand.Rand) plan {
				leads := env.leader()
				return plan{target + " cannot reach " + leads, partition([]string{target}, []string{leads}), expectNoDelivery(target, leads, 0)}
			}),
		switchFault("one-way-in", "drops a server's inbound packets", ItsTargets, server,
			func(env *Environment, target string, _ *rand.Rand) plan {
				return dropPackets(target+" loses inbound packets", env.others(target), []string{target})
			}),
		switchFault("one-way-out", "drops a server's outbound packets", ItsTargets, server,
			func(env *Environment, target string, _ *rand.Rand) plan {
				return dropPackets("no packets leave "+target, []string{target}, env.others(target))
			}),
		switchFault("one-way-agent", "partitions an agent from the servers in one direction", Nothing, agent, oneWay),
	}
}

func oneWay(env *Environment, target string, r *rand.Rand) plan {
	servers := env.servers()
	if r.IntN(2) == 0 {
		return dropPackets(target+" loses packets from servers", servers, []string{target})
	}
	return dropPackets("servers lose packets from "+target, []string{target}, servers)
}

// partitionKinds split the cluster, or one kind of its connections.
func partitionKinds() []*Kind {
	return []*Kind{
		switchFault("halves", "splits servers, agents and clients into two halves, one with a majority of servers", ItsTargets, server, halves),
		switchFault("ring", "connects the servers in a one-way ring, which prevents elections", Majority, server, ring),
		switchFault("bridge", "partitions two servers that both still reach the third", ItsTargets, server,
			func(env *Environment, target string, r *rand.Rand) plan {
				other := env.anotherServer(target, r)
				return plan{
					target + " and " + other + " are partitioned", partition([]string{target}, []string{other}), expectNoDelivery(target, other, 0),
				}
			}),
		switchFault("raft-port", "blocks a server's Raft port only", ItsTargets, server, blockRaftPort),
		deposeLeader(),
		switchFault("session-port", "blocks a server's API port only", Nothing, server,
			func(env *Environment, target string, _ *rand.Rand) plan {
				return plan{
					"the API port is blocked on " + target,
					[]hosts.Rule{{To: []string{target}, Port: cluster.GRPCPort, Cut: true}, {From: []string{target}, Port: cluster.GRPCPort, Cut: true}},
					expectNoDelivery(env.agents()[0], target, cluster.GRPCPort),
				}
			}),
	}
}

func blockRaftPort(env *Environment, target string, r *rand.Rand) plan {
	rules := partition([]string{target}, env.servers())
	for i := range rules {
		rules[i].Port = cluster.RaftPort
	}
	return plan{target + " has its Raft port blocked", rules, expectNoDelivery(env.anotherServer(target, r), target, cluster.RaftPort)}
}

// deposeLeader lets clients reach a former leader while its successor commits. Other partitions do that only by chance: they may
// hit a follower, cut off the clients too, or end before the election.
func deposeLeader() *Kind {
	k := switchFault("depose-leader", "blocks the leader's Raft port for longer than an election", ItsTargets, leader, blockRaftPort)
	k.Least = 3 * time.Second
	return k
}

// halves partitions the target server from the other servers. Each agent, and the clients, join one side at random.
func halves(env *Environment, target string, r *rand.Rand) plan {
	few, many := []string{target}, env.servers()
	many = slices.DeleteFunc(many, func(name string) bool { return name == target })
	for i, name := range append(env.agents(), hosts.Own) {
		if i%2 == r.IntN(2) {
			few = append(few, name)
		} else {
			many = append(many, name)
		}
	}
	return plan{fmt.Sprintf("%v are partitioned from %v", few, many), partition(few, many), expectNoDelivery(target, many[0], 0)}
}

func ring(env *Environment, _ string, _ *rand.Rand) plan {
	servers := env.servers()
	p := plan{detail: fmt.Sprintf("%v form a one-way ring", servers), probe: expectNoDelivery(servers[0], servers[len(servers)-1], 0)}
	for i, from := range servers {
		for j, to := range servers {
			if i != j && (i+1)%len(servers) != j {
				p.rules = append(p.rules, hosts.Rule{From: []string{from}, To: []string{to}, Cut: true})
			}
		}
	}
	return p
}

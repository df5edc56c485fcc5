package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/link"
	"github.com/weir-project/weir/jepsen/internal/network"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// degradedLinkKinds returns the faults that degrade links.
func degradedLinkKinds() []*Kind {
	many := func(target, to string, shows func(e hosts.ProbeResult) bool) probeSpec {
		return probeSpec{from: target, to: to, count: 40, wait: 20 * time.Millisecond, shows: shows}
	}
	// both applies a rule to a host's inbound and outbound packets.
	both := func(target string, r hosts.Rule) []hosts.Rule {
		in, out := r, r
		in.To, out.From = []string{target}, []string{target}
		return []hosts.Rule{in, out}
	}
	return []*Kind{
		switchFault("flapping", "partitions and reconnects a process 2 to 50 times a second", ItsTargets, anyone,
			func(env *Environment, target string, r *rand.Rand) plan {
				every := millis(r, 10*time.Millisecond, 250*time.Millisecond)
				l := many(target, env.others(target)[0], func(e hosts.ProbeResult) bool { return e.Arrived < e.Sent })
				l.count = int(2*every/time.Millisecond) + 5
				return plan{fmt.Sprintf("the link of %s flaps every %v", target, every), both(target, hosts.Rule{Flap: every}), l}
			}),
		switchFault("delay", "delays all packets of the cluster by 5 to 150 ms, with as much jitter", Nothing, server,
			func(env *Environment, target string, r *rand.Rand) plan {
				delay := millis(r, 5*time.Millisecond, 150*time.Millisecond)
				l := many(target, env.anotherServer(target, r), orPartitioned(func(e hosts.ProbeResult) bool { return e.Median >= delay }))
				l.count, l.wait = 5, 3*delay+20*time.Millisecond
				return plan{fmt.Sprintf("all packets are delayed by %v to %v", delay, 2*delay), []hosts.Rule{{Delay: delay, Jitter: delay}}, l}
			}),
		switchFault("loss", "drops 10 to 40 % of a process's packets", Nothing, anyone,
			func(env *Environment, target string, r *rand.Rand) plan {
				fraction := 0.1 + 0.3*r.Float64()
				l := many(target, env.others(target)[0], func(e hosts.ProbeResult) bool { return e.Arrived < e.Sent })
				l.count = 120
				return plan{fmt.Sprintf("%.0f %% of the packets of %s are lost", fraction*100, target), both(target, hosts.Rule{Loss: fraction}), l}
			}),
		switchFault("duplication", "duplicates 20 to 60 % of all packets", Nothing, server,
			func(env *Environment, target string, r *rand.Rand) plan {
				fraction := 0.2 + 0.4*r.Float64()
				l := many(target, env.anotherServer(target, r), orPartitioned(func(e hosts.ProbeResult) bool { return e.Doubled > 0 }))
				l.count = 80
				return plan{fmt.Sprintf("%.0f %% of all packets are duplicated", fraction*100), []hosts.Rule{{Double: fraction}}, l}
			}),
		switchFault("reordering", "reorders 20 to 60 % of all packets", Nothing, server,
			func(env *Environment, target string, r *rand.Rand) plan {
				fraction := 0.2 + 0.4*r.Float64()
				reordered := func(e hosts.ProbeResult) bool { return e.Longest >= hosts.ReorderDelay }
				l := many(target, env.anotherServer(target, r), orPartitioned(reordered))
				l.count = 80
				return plan{fmt.Sprintf("%.0f %% of all packets are reordered", fraction*100), []hosts.Rule{{Reorder: fraction}}, l}
			}),
		switchFault("slow-line", "limits the bandwidth of a process to between 20 and 200 kB/s", Nothing, anyone,
			func(env *Environment, target string, r *rand.Rand) plan {
				rate := 20_000 + r.IntN(180_000)
				l := many(target, env.others(target)[0], func(e hosts.ProbeResult) bool {
					return e.Longest >= 40*time.Second/time.Duration(rate) || e.Arrived < e.Sent
				})
				l.wait = 300 * time.Millisecond
				return plan{fmt.Sprintf("%s is limited to %d kB/s", target, rate/1000), both(target, hosts.Rule{Rate: rate}), l}
			}),
	}
}

// orPartitioned extends a probe's condition to accept total loss, which an overlapping partition may cause.
func orPartitioned(shows func(e hosts.ProbeResult) bool) func(e hosts.ProbeResult) bool {
	return func(e hosts.ProbeResult) bool { return e.Arrived == 0 || shows(e) }
}

func millis(r *rand.Rand, low, high time.Duration) time.Duration {
	return between(r, low, high).Round(time.Millisecond)
}

// severKind resets connections. Unlike with a partition, both ends notice immediately.
func severKind() *Kind {
	return &Kind{
		Name: "connections", Family: Network, Does: "resets all TCP connections of a process",
		How: "ss --kill", Missing: withoutHosts, Aim: anyone,
		Least: 50 * time.Millisecond, Most: 200 * time.Millisecond,
		Begin: func(ctx context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
			target := targets[0].Name
			closed, err := env.sever(ctx, target)
			if err == nil && closed == 0 {
				return Injection{}, errIneligible // the target has no connections: it is partitioned or has just started
			}
			return Injection{Detail: fmt.Sprintf("%d connections of %s are reset", closed, target), Mend: nothing}, err
		},
	}
}

// sever closes all TCP connections of a host and counts them.
func (env *Environment) sever(ctx context.Context, target string) (closed int, err error) {
	err = env.Net.On(target, func() error {
		out, err := exec.CommandContext(ctx, "ss", "--kill", "--tcp", "--no-header", "state", "established").CombinedOutput()
		closed = strings.Count(string(out), "\n")
		if err != nil {
			return fmt.Errorf("close the sockets of %s: %w: %s", target, err, out)
		}
		return nil
	})
	return closed, err
}

// delayedHeartbeats returns the fault that races an agent's heartbeats against its expiry. The leader must not renew a lease on
// such a heartbeat, because the agent's work is about to be reassigned.
//
// The fault holds the agent's packets until slightly more than a lease after its last heartbeat, which is when the leader
// proposes the expiry. Around that time it slows the traffic between the servers, so that the released heartbeats arrive while
// the expiry is still being committed.
func delayedHeartbeats() *Kind {
	return &Kind{
		Name: "late-words", Family: Network, Does: "delays an agent's heartbeats until its expiry is being committed",
		How: "switch rules, timed by the agent's last heartbeat", Missing: withoutHosts, Aim: agent,
		Least: 1500 * time.Millisecond, Most: 2500 * time.Millisecond,
		Begin: func(ctx context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
			target := targets[0].Name
			lastHeartbeat, known := env.afterHeartbeat(ctx, targets[0])
			if !known {
				return Injection{}, errIneligible
			}
			free := env.Net.Apply(hosts.Rule{From: []string{target}, To: env.servers(), Hold: true})
			until := lastHeartbeat.Add(env.Lease + millis(r, env.Lease/25, env.Lease/7))
			in := during(target+" has its heartbeats delayed until it expires", func(ctx context.Context) error {
				sleep.For(ctx, time.Until(until)-env.Lease/10)
				slow := env.Net.Apply(hosts.Rule{From: env.servers(), To: env.servers(), Delay: env.Lease / 30})
				sleep.For(ctx, time.Until(until))
				free()
				sleep.For(ctx, env.Lease/5)
				slow()
				return nil
			}, Infallible(func() { free() }))
			l := expectNoDelivery(target, env.servers()[0], 0)
			in.Proof = func(context.Context) error { return l.prove(env.Net) }
			return in, nil
		},
	}
}

// RelayPartition returns a kind that partitions an agent from the servers, in one of the given directions. It needs no namespaces.
func RelayPartition(ways ...network.Direction) *Kind {
	return &Kind{
		Name: "relay-cut", Family: Network, Does: "partitions an agent from the servers in one or both directions",
		How: "the TCP relay stops forwarding", Missing: withoutRelay,
		Least: 100 * time.Millisecond, Most: 3 * time.Second, Aim: agent,
		Begin: func(_ context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
			target, way := targets[0].Name, ways[r.IntN(len(ways))]
			env.Cluster.Network.Partition(target, way)
			heal := Infallible(func() { env.Cluster.Network.Heal(target) })
			return Injection{Detail: fmt.Sprintf("traffic of %s is blocked %s", target, way), Mend: heal}, nil
		},
	}
}

func withoutRelay(env *Environment) string {
	if env.Cluster.Network == nil {
		return "used only without network namespaces"
	}
	return ""
}

// LinkPartition returns a kind that partitions all agents from the peer behind a link. Half of the time, healing resets the connections.
func LinkPartition(peer string, l *link.Link) *Kind {
	return &Kind{
		Name: peer + "-cut", Family: Network, Least: 500 * time.Millisecond, Most: 4500 * time.Millisecond,
		Aim: AllAgents,
		Begin: func(_ context.Context, _ *Environment, _ []*cluster.Process, r *rand.Rand) (Injection, error) {
			l.Partition()
			heal := Infallible(func() { l.Heal(r.IntN(2) == 0) })
			return Injection{Detail: "the agents are partitioned from the " + peer, Mend: heal}, nil
		},
	}
}

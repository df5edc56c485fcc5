package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/hosts"
	"github.com/weir-project/weir/jepsen/link"
	"github.com/weir-project/weir/jepsen/network"
)

// degradedLinkKinds returns the faults that degrade links.
func degradedLinkKinds() []*Kind {
	many := func(target, to string, real func(e hosts.Echo) bool) probeSpec {
		return probeSpec{from: target, to: to, count: 40, wait: 20 * time.Millisecond, real: real}
	}
	// both applies a rule to a host's inbound and outbound packets.
	both := func(target string, r hosts.Rule) []hosts.Rule {
		in, out := r, r
		in.To, out.From = []string{target}, []string{target}
		return []hosts.Rule{in, out}
	}
	return []*Kind{
		switchFault("flapping", "partitions and reconnects a process 2 to 50 times a second", ItsTargets, anyone,
			func(s *Scene, target string, r *rand.Rand) plan {
				every := millis(r, 10*time.Millisecond, 250*time.Millisecond)
				l := many(target, s.others(target)[0], func(e hosts.Echo) bool { return e.Arrived < e.Sent })
				l.count = int(2*every/time.Millisecond) + 5
				return plan{fmt.Sprintf("the link of %s flaps every %v", target, every), both(target, hosts.Rule{Flap: every}), l}
			}),
		switchFault("delay", "delays all packets of the cluster by 5 to 150 ms, with as much jitter", Nothing, server,
			func(s *Scene, target string, r *rand.Rand) plan {
				delay := millis(r, 5*time.Millisecond, 150*time.Millisecond)
				l := many(target, s.anotherServer(target, r), orCut(func(e hosts.Echo) bool { return e.Median >= delay }))
				l.count, l.wait = 5, 3*delay+20*time.Millisecond
				return plan{fmt.Sprintf("all packets are delayed by %v to %v", delay, 2*delay), []hosts.Rule{{Delay: delay, Jitter: delay}}, l}
			}),
		switchFault("loss", "drops 10 to 40 % of a process's packets", Nothing, anyone,
			func(s *Scene, target string, r *rand.Rand) plan {
				share := 0.1 + 0.3*r.Float64()
				l := many(target, s.others(target)[0], func(e hosts.Echo) bool { return e.Arrived < e.Sent })
				l.count = 120
				return plan{fmt.Sprintf("%.0f %% of the packets of %s are lost", share*100, target), both(target, hosts.Rule{Loss: share}), l}
			}),
		switchFault("duplication", "duplicates 20 to 60 % of all packets", Nothing, server,
			func(s *Scene, target string, r *rand.Rand) plan {
				share := 0.2 + 0.4*r.Float64()
				l := many(target, s.anotherServer(target, r), orCut(func(e hosts.Echo) bool { return e.Doubled > 0 }))
				l.count = 80
				return plan{fmt.Sprintf("%.0f %% of all packets are duplicated", share*100), []hosts.Rule{{Double: share}}, l}
			}),
		switchFault("reordering", "reorders 20 to 60 % of all packets", Nothing, server,
			func(s *Scene, target string, r *rand.Rand) plan {
				share := 0.2 + 0.4*r.Float64()
				l := many(target, s.anotherServer(target, r), orCut(func(e hosts.Echo) bool { return e.Longest >= hosts.Overtaken }))
				l.count = 80
				return plan{fmt.Sprintf("%.0f %% of all packets are reordered", share*100), []hosts.Rule{{Reorder: share}}, l}
			}),
		switchFault("slow-line", "limits the bandwidth of a process to between 20 and 200 kB/s", Nothing, anyone,
			func(s *Scene, target string, r *rand.Rand) plan {
				rate := 20_000 + r.IntN(180_000)
				l := many(target, s.others(target)[0], func(e hosts.Echo) bool {
					return e.Longest >= 40*time.Second/time.Duration(rate) || e.Arrived < e.Sent
				})
				l.wait = 300 * time.Millisecond
				return plan{fmt.Sprintf("%s is limited to %d kB/s", target, rate/1000), both(target, hosts.Rule{Rate: rate}), l}
			}),
	}
}

// orCut also accepts total loss, which an overlapping partition may cause.
func orCut(real func(e hosts.Echo) bool) func(e hosts.Echo) bool {
	return func(e hosts.Echo) bool { return e.Arrived == 0 || real(e) }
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
		Begin: func(ctx context.Context, s *Scene, targets []*cluster.Process, _ *rand.Rand) (Injury, error) {
			target := targets[0].Name
			closed, err := s.sever(ctx, target)
			if err == nil && closed == 0 {
				return Injury{}, errNotNow // partitioned or just started
			}
			return Injury{
				Detail: fmt.Sprintf("%d connections of %s are reset", closed, target),
				Mend:   func(context.Context) error { return nil },
			}, err
		},
	}
}

// sever closes all TCP connections of a host and counts them.
func (s *Scene) sever(ctx context.Context, target string) (closed int, err error) {
	err = s.Net.On(target, func() error {
		out, err := exec.CommandContext(ctx, "ss", "--kill", "--tcp", "--no-header", "state", "established").CombinedOutput()
		closed = strings.Count(string(out), "\n")
		if err != nil {
			return fmt.Errorf("close the sockets of %s: %w: %s", target, err, out)
		}
		return nil
	})
	return closed, err
}

// delayedHeartbeats holds an agent's packets until it is about to expire, a lease plus up to two ticks after its last
// heartbeat. It then slows Raft, so that heartbeats arrive while the expiry is being committed.
func delayedHeartbeats() *Kind {
	return &Kind{
		Name: "late-words", Family: Network, Does: "delays an agent's heartbeats until its expiry is being committed",
		How: "switch rules, timed by the agent's last heartbeat", Missing: withoutHosts, Aim: agent,
		Least: 1500 * time.Millisecond, Most: 2500 * time.Millisecond,
		Begin: func(ctx context.Context, s *Scene, targets []*cluster.Process, r *rand.Rand) (Injury, error) {
			target := targets[0].Name
			beat, known := s.afterBeat(ctx, targets[0])
			if !known {
				return Injury{}, errNotNow
			}
			free := s.Net.Apply(hosts.Rule{From: []string{target}, To: s.servers(), Hold: true})
			until := beat.Add(s.Lease + millis(r, s.Lease/25, s.Lease/5))
			in := during(target+" has its heartbeats delayed until it expires", func(ctx context.Context) error {
				sleep(ctx, time.Until(until)-s.Lease/10)
				slow := s.Net.Apply(hosts.Rule{From: s.servers(), To: s.servers(), Delay: s.Lease / 30})
				sleep(ctx, time.Until(until))
				free()
				sleep(ctx, s.Lease/5)
				slow()
				return nil
			}, func(context.Context) error {
				free()
				return nil
			})
			l := expectNoDelivery(target, s.servers()[0], 0)
			in.Proof = func(context.Context) error { return l.prove(s.Net) }
			return in, nil
		},
	}
}

// RelayCut returns a kind that partitions an agent from the servers, in one of the given directions. It needs no namespaces.
func RelayCut(ways ...network.Way) *Kind {
	return &Kind{
		Name: "relay-cut", Family: Network, Does: "partitions an agent from the servers in one or both directions",
		How: "the TCP relay stops forwarding", Missing: withoutRelay,
		Least: 100 * time.Millisecond, Most: 3 * time.Second, Aim: agent,
		Begin: func(_ context.Context, s *Scene, targets []*cluster.Process, r *rand.Rand) (Injury, error) {
			target, way := targets[0].Name, ways[r.IntN(len(ways))]
			s.Cluster.Network.Cut(target, way)
			return Injury{Detail: fmt.Sprintf("traffic of %s is blocked %s", target, way), Mend: func(context.Context) error {
				s.Cluster.Network.Heal(target)
				return nil
			}}, nil
		},
	}
}

func withoutRelay(s *Scene) string {
	if s.Cluster.Network == nil {
		return "used only without network namespaces"
	}
	return ""
}

// LinkCut returns a kind that partitions all agents from the peer behind a link. Half of the time, healing resets the connections.
func LinkCut(peer string, l *link.Link) *Kind {
	return &Kind{
		Name: peer + "-cut", Family: Network, Least: 500 * time.Millisecond, Most: 4500 * time.Millisecond,
		Aim: func(_ context.Context, s *Scene, _ []*cluster.Process, _ *rand.Rand) []*cluster.Process {
			return s.Cluster.Agents
		},
		Begin: func(_ context.Context, _ *Scene, _ []*cluster.Process, r *rand.Rand) (Injury, error) {
			l.Cut()
			heal := func(context.Context) error {
				l.Mend(r.IntN(2) == 0)
				return nil
			}
			return Injury{Detail: "the agents are partitioned from the " + peer, Mend: heal}, nil
		},
	}
}

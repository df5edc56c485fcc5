package bubble

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// hosts are all servers and all nodes that live.
func (c *testbed) hosts() []string {
	var out []string
	for _, h := range c.Servers {
		out = append(out, h.ID)
	}
	for _, w := range c.alive() {
		out = append(out, w.host)
	}
	return out
}

func (c *testbed) serverIDs() []string { return []string{"s1", "s2", "s3"} }

// owner returns the node of a running dispatcher, or "".
func (c *testbed) owner(d fsm.DispatcherID) string {
	h := c.Leader()
	if h == nil {
		return ""
	}
	row, ok := h.View().Dispatcher(d)
	if !ok || row.Phase != fsm.Running {
		return ""
	}
	n, _ := h.View().NodeOf(row.Incarnation)
	return string(n.Name)
}

// drift sets the worst-case drift of each clock's class: nodes slow, servers fast.
func (c *testbed) drift() {
	for _, w := range c.nodes {
		w.clock.SetRate(-w.clock.Class().Drift())
	}
	for _, h := range c.Servers {
		h.Clock.SetRate(clock.BootRaw.Drift())
	}
}

// ownerFault is one way to lose the owner of a dispatcher.
type ownerFault struct {
	name string
	lose func(c *testbed, leader *cluster.Server, owner *worker)
	// Time allowed beyond FailoverWithin, for elections and the fault itself.
	more time.Duration
}

func ownerFaults() []ownerFault {
	return []ownerFault{
		{"the owner is partitioned from every server", func(c *testbed, _ *cluster.Server, w *worker) {
			c.Net.Partition(w.host, c.serverIDs()...)
		}, 2 * time.Second},
		{"the owner cannot send", func(c *testbed, _ *cluster.Server, w *worker) {
			for _, id := range c.serverIDs() {
				c.Net.PartitionOneWay(w.host, id)
			}
		}, 2 * time.Second},
		{"the owner cannot receive", func(c *testbed, _ *cluster.Server, w *worker) {
			for _, id := range c.serverIDs() {
				c.Net.PartitionOneWay(id, w.host)
			}
		}, 4 * time.Second},
		{"the owner is killed", func(_ *testbed, _ *cluster.Server, w *worker) { w.kill() }, 2 * time.Second},
		{"the leader and the owner are killed at one instant", func(c *testbed, leader *cluster.Server, w *worker) {
			leader.Crash()
			w.kill()
		}, 5 * time.Second},
		{"the leader is killed and the owner is partitioned", func(c *testbed, leader *cluster.Server, w *worker) {
			leader.Crash()
			c.Net.Partition(w.host, c.serverIDs()...)
		}, 5 * time.Second},
		{"the owner reaches only the leader", func(c *testbed, leader *cluster.Server, w *worker) {
			rest := slices.DeleteFunc(c.hosts(), func(h string) bool { return h == leader.ID || h == w.host })
			c.Net.Partition(leader.ID, append(rest, "admin")...)
			c.Net.Partition(w.host, rest...)
		}, 6 * time.Second},
	}
}

// However its owner fails, a dispatcher runs elsewhere within a bound, and the old owner's last write precedes the new
// owner's first. This holds for fenced and unfenced sinks under worst-case clock drift.
func TestLease_OwnersFollowEachOtherInTime(t *testing.T) {
	s := testflag.Seed()
	total, worst, runs := ownership{smallest: time.Hour}, time.Duration(0), 0
	for _, way := range ownerFaults() {
		for i := range 2 * testflag.Runs(1) {
			checks := i%2 == 0
			inBubble(t, s+uint64(i), 3, func(c *testbed) { c.world.every, c.world.checks = 10*time.Millisecond, checks }, func(c *testbed) {
				o, took := c.loseOwner(way)
				total.accepted, total.rejected = total.accepted+o.accepted, total.rejected+o.rejected
				total.handovers, total.smallest = total.handovers+o.handovers, min(total.smallest, o.smallest)
				worst, runs = max(worst, took), runs+1
			})
			if t.Failed() {
				t.Fatalf("%s, token checks %t, -seed=%d", way.name, checks, s)
			}
		}
	}
	t.Logf("leases: %d runs of %d ways to lose an owner, half of them without token checks; %d handovers, smallest gap %v, "+
		"longest failover %v; %d calls accepted, %d rejected; seed %d",
		runs, len(ownerFaults()), total.handovers, total.smallest, worst, total.accepted, total.rejected, s)
	require.GreaterOrEqual(t, total.handovers, runs)
}

func TestLease_AnOwnerThatReachesOnlyFollowersKeepsItsWork(t *testing.T) {
	inBubble(t, testflag.Seed(), 3, nil, func(c *testbed) {
		c.createFeed("feed")
		leader := c.attached()
		d := c.dispatcherOf(leader, "feed", "first")
		c.eventually("the dispatcher runs", func() bool { return c.owner(d) != "" })
		before, _ := leader.View().Dispatcher(d)
		c.Net.Partition(c.named(c.owner(d)).host, leader.ID)
		time.Sleep(10 * time.Second)
		c.Net.Heal()
		time.Sleep(10 * time.Second)
		after, _ := leader.View().Dispatcher(d)
		require.Equal(t, before.Epoch, after.Epoch)
		require.Zero(t, leader.Plane().Leader.Counters().Expiries)
	})
}

func (c *testbed) loseOwner(way ownerFault) (o ownership, took time.Duration) {
	c.t.Helper()
	c.drift()
	c.createFeed("feed")
	leader := c.attached()
	d := c.dispatcherOf(leader, "feed", "first")
	c.eventually("the dispatcher runs", func() bool { return c.owner(d) != "" })
	time.Sleep(time.Duration(500+c.rand.IntN(1000)) * time.Millisecond)
	leader = c.attached()
	old := c.owner(d)
	began := time.Now()
	way.lose(c, leader, c.named(old))
	c.within(c.timing.FailoverWithin(clock.BootRaw, clock.BootRaw)+way.more, way.name+": the dispatcher runs on another node", func() bool {
		h := c.Leader()
		if h == nil {
			return false
		}
		row, ok := h.View().Dispatcher(d)
		n, _ := h.View().NodeOf(row.Incarnation)
		return ok && row.Phase == fsm.Running && string(n.Name) != old
	})
	took = time.Since(began)
	time.Sleep(500 * time.Millisecond) // the new owner writes
	c.Net.Heal()
	for _, h := range c.Servers {
		h.Restart()
	}
	time.Sleep(2 * c.timing.Lease) // let the old owner's late calls arrive
	c.attached()
	c.AwaitEqualStates()
	o = checkLedger(c.world.effects())
	require.Empty(c.t, o.violations, "%s, seed %d", way.name, c.seed)
	require.NotZero(c.t, o.handovers, "%s, seed %d", way.name, c.seed)
	return o, took
}

// B45, second half: a node is dead and the leader changes every half lease. Each new leader counts from its own record of
// the node's last tick, so elections do not renew the lease. Only that node expires, within W plus half a lease.
func TestField_B45_ADeadNodeExpiresAlthoughTheLeaderKeepsChanging(t *testing.T) {
	s, longest := testflag.Seed(), time.Duration(0)
	for i := range testflag.Runs(1) {
		inBubble(t, s+uint64(i), 3, nil, func(c *testbed) {
			c.drift()
			dead := c.nodes[0]
			inc := dead.node.Status().Incarnation
			dead.kill()
			began, expired := time.Now(), time.Duration(0)
			for range 20 {
				if leader := c.Leader(); leader != nil {
					leader.Node().StepDown("the test changes leaders")
				}
				for end := time.Now().Add(c.timing.Lease / 2); time.Now().Before(end); time.Sleep(pollPeriod) {
					if h := c.Leader(); h != nil && expired == 0 {
						if n, ok := h.View().NodeOf(inc); ok && n.Status == fsm.NodeStatusExpired {
							expired = time.Since(began)
						}
					}
				}
			}
			bound := c.timing.Wait(clock.BootRaw, clock.BootRaw) + c.timing.Lease/2 + c.timing.Tick
			require.NotZero(c.t, expired, "the dead node was never expired, seed %d", c.seed)
			require.LessOrEqual(c.t, expired, bound, "seed %d", c.seed)
			leader := c.attached()
			require.GreaterOrEqual(c.t, leader.Node().Leadership().Term, uint64(20), "leaders have changed")
			for _, w := range c.alive() {
				require.Equal(c.t, w.began, w.node.Status().Incarnation, "%s was expired too, seed %d", w.name, c.seed)
			}
			longest = max(longest, expired)
			c.AwaitEqualStates()
		})
	}
	t.Logf("B45: leader changed 20 times, every half lease, in %d runs: the dead node expired within %v, and no other; seed %d",
		testflag.Runs(1), longest, s)
}

// B45, first half: there is no leader for 0.9 of a lease. No node expires early.
func TestField_B45_LeaderOutageExpiresNoNodeEarly(t *testing.T) {
	s, longest := testflag.Seed(), time.Duration(0)
	for i := range testflag.Runs(1) {
		inBubble(t, s+uint64(i), 12, func(c *testbed) { c.timing.Lease = fence.MaxLease }, func(c *testbed) {
			c.drift()
			leader := c.attached()
			began := time.Now()
			for _, id := range c.serverIDs() {
				c.Net.Partition(id, slices.DeleteFunc(c.serverIDs(), func(o string) bool { return o == id })...)
			}
			time.Sleep(c.timing.Lease * 88 / 100) // and the election comes on top
			require.False(c.t, leader.Node().Leadership().Leading, "a leader without a quorum steps down")
			c.Net.Heal()
			c.eventually("a leader is elected again", func() bool { return c.Leader() != nil })
			away := time.Since(began)
			c.attached()
			time.Sleep(c.timing.Lease)
			c.attached()
			for _, w := range c.nodes {
				require.Equal(c.t, w.began, w.node.Status().Incarnation, "%s was expired although the leader was away for %v only, seed %d",
					w.name, away, c.seed)
			}
			longest = max(longest, away)
		})
	}
	t.Logf("B45: no leader for up to %v with a lease of %v, 12 nodes, %d runs: no node expired; seed %d",
		longest, fence.MaxLease, testflag.Runs(1), s)
}

// A node's heartbeats arrive, but acknowledgements become too slow to open its gate. The leader eventually stops
// renewing its lease and reassigns its dispatchers.
func TestNodeWithAClosedGateExpiresDespiteHeartbeats(t *testing.T) {
	s, moved, heard, silenced := testflag.Seed(), 0, 0, 0
	runs := 2 * testflag.Runs(1)
	for i := range runs {
		inBubble(t, s+uint64(i), 2, func(c *testbed) { c.world.every, c.world.checks = 10*time.Millisecond, false }, func(c *testbed) {
			c.createFeed("feed")
			leader := c.attached()
			d := c.dispatcherOf(leader, "feed", "first")
			c.eventually("the dispatcher runs", func() bool { return c.owner(d) != "" })
			old := c.owner(d)
			w := c.named(old)
			for late := time.Duration(0); late <= 5*c.timing.Lease/4; late += 100 * time.Millisecond {
				for _, id := range c.serverIDs() {
					c.Net.Delay(id, w.host, late)
				}
				time.Sleep(400 * time.Millisecond)
			}
			require.NotEqual(c.t, fence.Open, w.node.Status().Lease.State, "late acknowledgements must not open the gate")
			closed, ignored := false, false
			bound := c.timing.SilenceAfter() + c.timing.FailoverWithin(clock.BootRaw, clock.BootRaw) + time.Second
			c.within(bound, "the dispatcher runs on another node", func() bool {
				for _, l := range leader.Plane().Leader.Leases() {
					closed = closed || string(l.Node) == old && l.Heard && !l.GateOpen && l.HeardAge < c.timing.Lease/2
					ignored = ignored || string(l.Node) == old && l.Silenced
				}
				o := c.owner(d)
				return o != "" && o != old
			})
			if closed {
				heard++
			}
			if ignored {
				silenced++
			}
			c.Net.Heal()
			c.attached()
			o := checkLedger(c.world.effects())
			require.Empty(c.t, o.violations, "seed %d", c.seed)
			require.NotZero(c.t, o.handovers)
			moved += o.handovers
			c.AwaitEqualStates()
		})
	}
	t.Logf("in %d of %d runs heartbeats arrived with a closed gate, in %d they stopped renewing the lease; "+
		"%d handovers without token checks, no overlap; seed %d", heard, runs, silenced, moved, s)
	require.NotZero(t, heard, "no heartbeat reported a closed gate")
	require.NotZero(t, silenced, "the leader never stopped renewing the lease")
}

// Leases fail if the clock stops, as in a paused virtual machine: the old owner keeps writing. A fenced sink rejects it.
// With an unfenced sink the ledger shows the overlap, which proves that the checker works.
func TestLease_OnlyTokensFenceAStalledClock(t *testing.T) {
	s := testflag.Seed()
	for _, checks := range []bool{true, false} {
		inBubble(t, s, 2, func(c *testbed) { c.world.every, c.world.checks = 10*time.Millisecond, checks }, func(c *testbed) {
			c.createFeed("feed")
			d := c.dispatcherOf(c.attached(), "feed", "first")
			c.eventually("the dispatcher runs", func() bool { return c.owner(d) != "" })
			old := c.owner(d)
			w := c.named(old)
			c.Net.Partition(w.host, c.serverIDs()...)
			w.clock.Stall()
			c.eventually("the dispatcher runs on another node", func() bool {
				o := c.owner(d)
				return o != "" && o != old
			})
			time.Sleep(500 * time.Millisecond)
			w.clock.Resume()
			c.Net.Heal()
			o := checkLedger(c.world.effects())
			t.Logf("stalled clock, token checks %t: %d calls accepted, %d rejected, %d overlaps; seed %d",
				checks, o.accepted, o.rejected, len(o.violations), s)
			if checks {
				require.Empty(c.t, o.violations)
				require.NotZero(c.t, o.rejected)
			} else {
				require.NotEmpty(c.t, o.violations)
			}
		})
	}
}

// The checker detects overlapping owners.
func TestLease_TheLedgerShowsAnOverlap(t *testing.T) {
	at := place{span: fsm.Span{}}
	began := time.Now()
	write := func(node string, epoch fsm.Epoch, after time.Duration) effect {
		e := effect{node: node, place: at, accepted: true, at: began.Add(after)}
		e.token.Epoch, e.token.Claim = epoch, 1
		return e
	}
	good := []effect{write("n1", 1, 0), write("n1", 1, 1), write("n2", 2, 2), write("n2", 2, 3)}
	require.Empty(t, checkLedger(good).violations)
	half := write("n2", 3, 4)
	half.place.span.Start = "m"
	other := write("n3", 9, 0)
	other.place = place{feed: "another", trigger: true}
	split := checkLedger(append(good, other, half, half))
	require.Empty(t, split.violations)
	require.Equal(t, 2, split.handovers)
	for _, bad := range [][]effect{
		{write("n1", 1, 0), half, write("n1", 1, 5)},
		{write("n1", 1, 0), write("n2", 2, 1), write("n1", 1, 2)},
		{write("n1", 1, 0), write("n2", 2, 0)},
		{write("n1", 1, 0), write("n2", 1, 1)},
	} {
		require.NotEmpty(t, checkLedger(bad).violations, fmt.Sprint(bad))
	}
}

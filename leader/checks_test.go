package leader

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// fakeChecker answers for the nodes. A check finds the conditions at its start, and takes a time that differs between nodes.
type fakeChecker struct {
	mu      sync.Mutex
	unable  bool // no node performs checks
	outage  bool
	broken  map[fsm.NodeName]bool
	hasFile map[fsm.NodeName]bool
	checks  map[fsm.NodeName]int
}

func withChecker(t *testing.T, test func(*harness, *fakeChecker)) {
	t.Helper()
	c := &fakeChecker{broken: map[fsm.NodeName]bool{}, hasFile: map[fsm.NodeName]bool{}, checks: map[fsm.NodeName]int{}}
	inBubble(t, func(h *harness) { test(h, c) }, func(cfg *Config) { cfg.Checker = c })
}

func (c *fakeChecker) with(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *fakeChecker) CanCheck(fsm.Incarnation) (can bool) {
	c.with(func() { can = !c.unable })
	return can
}

func (c *fakeChecker) Check(ctx context.Context, node fsm.Node, _ fsm.Changefeed) (result CheckResult, _ error) {
	c.with(func() {
		c.checks[node.Name]++
		result.HasSinkFile = c.hasFile[node.Name]
		if c.outage || c.broken[node.Name] {
			result.Failure = "connection refused"
		}
	})
	select {
	case <-time.After(time.Duration(node.Incarnation%4) * 150 * time.Millisecond):
	case <-ctx.Done():
	}
	return result, ctx.Err()
}

// owners returns the nodes that have placements, in order.
func (h *harness) owners() []fsm.NodeName {
	view, names := h.log.View(), map[fsm.NodeName]bool{}
	for n := range view.Nodes() {
		if view.Load(n.Incarnation).Placements > 0 {
			names[n.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// requireOwnersFor watches the placements for a while.
func (h *harness) requireOwnersFor(d time.Duration, want ...fsm.NodeName) {
	h.t.Helper()
	for end := h.now() + d; h.now() < end; h.pass(100 * time.Millisecond) {
		require.Equal(h.t, want, h.owners(), "at %v", h.now())
	}
}

func (h *harness) healthOfF() health.Health { return h.leader.AllHealth()["f"] }

// stall makes the node report that its placements are retrying.
func (n *fakeNode) stall(stalled bool) {
	n.with(func() {
		n.progress = nil
		for p := range n.held {
			progress := session.Progress{Dispatcher: p.Dispatcher, Epoch: p.Epoch, StateAgeMS: 4000}
			if stalled {
				progress.StallReason = "SINK_ERROR"
			}
			n.progress = append(n.progress, progress)
		}
	})
}

func TestANodeThatFailsItsCheckGetsNoWorkAndIsNamed(t *testing.T) {
	withChecker(t, func(h *harness, c *fakeChecker) {
		h.join("n1")
		h.feed("f", 12)
		h.pass(time.Second)
		c.with(func() { c.broken["n2"] = true })
		h.join("n2")
		h.requireOwnersFor(2*time.Minute, "n1")
		got := h.healthOfF()
		require.Equal(t, health.OK, got.State)
		require.Len(t, got.Suspects, 1)
		require.EqualValues(t, "n2", got.Suspects[0].Node)
		require.Contains(t, got.Suspects[0].Detail, "connection refused")
		c.with(func() {
			require.Less(t, c.checks["n2"], 15, "failed checks must back off")
			c.broken["n2"] = false
		})
		h.pass(maxRetry + 5*time.Second)
		require.Empty(t, h.healthOfF().Suspects)
		require.Equal(t, []fsm.NodeName{"n1", "n2"}, h.owners())
	})
}

func TestABrokenSpareIsNamedBeforeItIsNeeded(t *testing.T) {
	withChecker(t, func(h *harness, c *fakeChecker) {
		h.joinAgent("n1", "")
		h.start(&fsm.CreateChangefeed{Name: "f", Source: "wal2json:x", Sink: "mysql://x", SinkFenced: true}) // only a trigger
		h.pass(time.Minute)
		c.with(func() { c.broken["n2"] = true })
		h.joinAgent("n2", "")
		h.pass(10 * time.Second)
		require.Len(t, h.healthOfF().Suspects, 1)
	})
}

func TestStalledWorkLeavesANodeThatFailsItsCheck(t *testing.T) {
	withChecker(t, func(h *harness, c *fakeChecker) {
		n1, _ := h.join("n1"), h.join("n2")
		h.feed("f", 5)
		h.pass(5 * time.Second)
		require.Equal(t, []fsm.NodeName{"n1", "n2"}, h.owners())
		c.with(func() { c.broken["n1"] = true })
		n1.stall(true)
		h.pass(5 * time.Second)
		require.Equal(t, []fsm.NodeName{"n2"}, h.owners())
	})
}

func TestAStartThatHangsOnABrokenNodeIsCanceled(t *testing.T) {
	withChecker(t, func(h *harness, c *fakeChecker) {
		n1, _ := h.join("n1"), h.join("n2")
		h.pass(10 * time.Second)
		c.with(func() { c.broken["n1"] = true })
		n1.with(func() { n1.startsHang = true })
		h.feed("f", 5)
		h.pass(time.Second)
		require.Equal(t, []fsm.NodeName{"n1", "n2"}, h.owners())
		h.pass(7 * time.Second)
		h.requireOwnersFor(time.Minute, "n2")
	})
}

func TestAnOldPassAllowsNoMove(t *testing.T) {
	withChecker(t, func(h *harness, c *fakeChecker) {
		h.join("n1")
		h.start(&fsm.CreateChangefeed{Name: "f", Source: "file:x", Sink: "sink:f", SinkFenced: true}) // only a trigger
		h.pass(time.Second)
		h.join("n2")
		h.pass(troubleAfter + 2*passTrusted)
		c.with(func() {
			require.Equal(t, 1, c.checks["n2"])
			c.broken["n2"] = true
		})
		h.log.Do(&fsm.StartDrain{Node: "n1"})
		h.requireOwnersFor(20*time.Second, "n1")
	})
}

func TestAnOutageBlamesNoNodeAndMovesNothing(t *testing.T) {
	withChecker(t, func(h *harness, c *fakeChecker) {
		nodes := []*fakeNode{h.join("n1"), h.join("n2"), h.join("n3")}
		h.pass(time.Second)
		h.feed("f", 5)
		h.pass(time.Minute)
		epoch := h.log.View().Meta().LastEpoch
		watch := func(d time.Duration) {
			for end := h.now() + d; h.now() < end; h.pass(50 * time.Millisecond) {
				require.Empty(t, h.healthOfF().Suspects, "at %v", h.now())
				require.Equal(t, epoch, h.log.View().Meta().LastEpoch, "at %v", h.now())
			}
		}
		for round := range 4 { // all but the first begin while earlier passes are still cached
			c.with(func() { c.outage = true })
			for _, n := range nodes {
				n.stall(true)
				watch(time.Duration(round) * 2 * time.Second)
			}
			watch(20 * time.Second)
			c.with(func() { c.outage = false })
			for _, n := range nodes {
				n.stall(false)
			}
			watch(20 * time.Second)
		}
		c.with(func() { require.Len(t, c.checks, len(nodes)) })
	})
}

func TestDispatchersStartSoonAfterALongOutage(t *testing.T) {
	withChecker(t, func(h *harness, c *fakeChecker) {
		nodes := []*fakeNode{h.join("n1"), h.join("n2")}
		h.feed("f", 1)
		h.pass(time.Minute)
		for _, n := range nodes {
			n.with(func() { n.startsFail = true })
			for row := range h.log.View().DispatchersOn(n.inc) {
				n.with(func() { delete(n.held, session.Pair{Dispatcher: row.ID, Epoch: row.Epoch}) })
				n.sendReport(fsm.ReportStopped, session.Pair{Dispatcher: row.ID, Epoch: row.Epoch})
			}
		}
		h.pass(5 * time.Second) // by then both nodes have failed, so neither is a suspect, and no check has failed yet
		c.with(func() { c.outage = true })
		h.pass(40 * time.Second)
		c.with(func() { c.outage = false })
		for _, n := range nodes {
			n.with(func() { n.startsFail = false })
		}
		h.pass(3 * time.Second)
		require.Equal(t, 2, nodes[0].holds()+nodes[1].holds(), "the table and the trigger")
	})
}

func TestANodeWithoutChecksGetsWorkAndIsNamedWhenThatFails(t *testing.T) {
	withChecker(t, func(h *harness, c *fakeChecker) {
		c.with(func() { c.unable = true })
		n1 := h.join("n1")
		h.feed("f", 5)
		h.pass(time.Second)
		n2 := h.join("n2")
		h.pass(time.Minute)
		require.Equal(t, []fsm.NodeName{"n1", "n2"}, h.owners())
		for row := range h.log.View().DispatchersOn(n2.inc) {
			n2.sendReport(fsm.ReportStopped, session.Pair{Dispatcher: row.ID, Epoch: row.Epoch})
		}
		h.pass(3 * time.Second)
		suspects := h.healthOfF().Suspects
		require.Len(t, suspects, 1)
		require.EqualValues(t, "n2", suspects[0].Node)
		require.Equal(t, health.ReasonNodeSuspect, suspects[0].Reason)
		c.with(func() {
			require.Empty(t, c.checks)
			c.unable = false
		})
		h.electAnother(n1)
		h.pass(reconnectWithin + 100*time.Millisecond)
		require.Empty(t, h.healthOfF().Suspects, "the new leader does not know yet whether n2 would pass a check")
	})
}

func TestANodeThatIsShuttingDownGetsNoWork(t *testing.T) {
	inBubble(t, func(h *harness) {
		n1, _ := h.join("n1"), h.join("n2")
		h.feed("f", 5)
		h.pass(5 * time.Second)
		var stops session.Report
		for row := range h.log.View().DispatchersOn(n1.inc) {
			stop := report(session.Pair{Dispatcher: row.ID, Epoch: row.Epoch}, fsm.ReportStopped)
			stop.Reason = fsm.EndedByGoodbye
			stops.Reports = append(stops.Reports, stop)
		}
		require.NotEmpty(t, stops.Reports)
		n1.send(n1.p, session.FromNode{Report: &stops})
		h.pass(100 * time.Millisecond)
		h.requireOwnersFor(5*time.Second, "n2")
	})
}

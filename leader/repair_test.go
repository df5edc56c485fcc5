package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// A drain is confirmed once, when the state has no placements on the node and a later heartbeat agrees. The drain outlives
// the process: the next incarnation gets no work and must confirm again.
func TestHazard_DrainIsConfirmedByTheCurrentIncarnation(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.feed("a", 6)
		n1, n2 := h.join("n1"), h.join("n2")
		h.pass(2 * time.Second)
		require.NotZero(t, n1.holds())
		require.Equal(t, fsm.Accepted, h.log.Do(&fsm.StartDrain{Node: "n1"}).Reason)
		n1.with(func() { n1.ignoreOrders = true })
		h.pass(3 * time.Second)
		o, _ := h.leader.Overview()
		require.Len(t, o.Drains, 1)
		require.Equal(t, DrainInfo{Node: "n1", Incarnation: n1.inc, From: 4, Left: 4, Told: 4}, o.Drains[0])
		n1.with(func() { n1.ignoreOrders, n1.noHeartbeats = false, true })
		h.pass(700 * time.Millisecond)
		confirms, _ := of[*fsm.ConfirmDrain](h.log)
		require.Empty(t, confirms, "the node has not yet reported that it is empty")
		require.Zero(t, h.log.View().DrainLeft(n1.row()))
		n1.with(func() { n1.noHeartbeats = false })
		h.pass(5 * time.Second)
		confirms, _ = of[*fsm.ConfirmDrain](h.log)
		require.Equal(t, []*fsm.ConfirmDrain{{Node: "n1", Incarnation: n1.inc}}, confirms, "once")
		require.NotZero(t, n1.row().DrainedAt)
		require.Equal(t, 7, n2.holds())
		o, _ = h.leader.Overview()
		require.True(t, o.Drains[0].Done)

		n1.p.cut()
		h.log.Do(&fsm.Goodbye{Node: "n1", Incarnation: n1.inc})
		again := h.join("n1")
		h.pass(5 * time.Second)
		require.Zero(t, again.holds())
		require.Equal(t, again.inc, n1.row().Incarnation)
		confirms, _ = of[*fsm.ConfirmDrain](h.log)
		require.Equal(t, again.inc, confirms[len(confirms)-1].Incarnation)
		require.LessOrEqual(t, len(confirms), 2)
	})
}

// Draining the last node moves and stops nothing, and the overview shows that.
func TestADrainWithoutAnotherNodeMovesNothing(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.feed("a", 3)
		n := h.join("n1")
		h.pass(2 * time.Second)
		h.log.Do(&fsm.StartDrain{Node: "n1"})
		h.feed("b", 2)
		h.pass(10 * time.Second)
		require.Equal(t, 4, n.holds())
		require.Equal(t, fsm.Absent, h.dispatcher(5).Phase, "absent dispatchers stay absent")
		o, _ := h.leader.Overview()
		require.True(t, o.Drains[0].Stays)
		require.False(t, o.Drains[0].Done)
		h.join("n2")
		h.pass(3 * time.Second)
		require.Zero(t, n.holds())
		require.Equal(t, fsm.Running, h.dispatcher(5).Phase)
	})
}

// A live node never confirms a stop. The policy cancels the move once, then fences the node, and its work is reassigned.
// Until then the operator is shown as stuck, with the placement that it waits for.
func TestHazard_PolicyFencesANodeThatNeverConfirmsAStop(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		policy := fsm.DefaultPolicy()
		policy.OperatorDeadlineMS, policy.FenceStuckMS = 5_000, 5_000
		policy.CancelStuck, policy.FenceStuck = true, true
		h.log.Do(&fsm.SetPolicy{Policy: policy})
		h.feed("a", 1)
		n := h.join("n1")
		h.pass(time.Second)
		h.join("n2")
		h.pass(time.Second)
		require.Equal(t, 2, n.holds())
		n.with(func() { n.ignoreOrders = true })
		v := h.log.Do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, FromAny: true, To: "n2"})
		require.Equal(t, fsm.Accepted, v.Reason)
		h.pass(4500 * time.Millisecond)
		cancels, _ := of[*fsm.CancelOperator](h.log)
		require.Empty(t, cancels)
		h.pass(4 * time.Second)
		cancels, _ = of[*fsm.CancelOperator](h.log)
		require.Equal(t, []*fsm.CancelOperator{{Op: v.Facts.Operator}}, cancels)
		o, _ := h.leader.Overview()
		require.Len(t, o.Stuck, 1)
		require.Equal(t, v.Facts.Operator, o.Stuck[0].Operator.ID)
		require.Equal(t, fsm.NodeName("n1"), o.Stuck[0].Node)
		require.Equal(t, fsm.Stopping, o.Stuck[0].WaitsFor.Phase)
		require.Equal(t, fsm.NodeStatusLive, n.row().Status)
		h.pass(3 * time.Second)
		require.NotEqual(t, fsm.NodeStatusLive, n.row().Status)
		fences, _ := of[*fsm.FenceNode](h.log)
		require.Len(t, fences, 1)
		require.Equal(t, n.inc, fences[0].Incarnation)
		h.pass(h.wait() + time.Second)
		require.Equal(t, fsm.Running, h.dispatcher(1).Phase)
		require.Equal(t, fsm.Running, h.dispatcher(2).Phase)
		cancels, _ = of[*fsm.CancelOperator](h.log)
		require.Len(t, cancels, 1)
	}, withoutBalancing)
}

// withoutBalancing keeps work where the test has put it.
func withoutBalancing(c *Config) {
	c.Limits = scheduler.DefaultLimits()
	c.Limits.BalanceMoves = 0
}

// Rejected moves, cancellations and fences are retried with exponential backoff while their subject is unchanged.
func TestRejectedRepairsBackOff(t *testing.T) {
	for name, is := range map[string]func(fsm.Command) bool{
		"cancel": func(c fsm.Command) bool {
			_, ok := c.(*fsm.CancelOperator)
			return ok
		},
		"fence": func(c fsm.Command) bool {
			_, ok := c.(*fsm.FenceNode)
			return ok
		},
		"move": func(c fsm.Command) bool {
			a, ok := c.(*fsm.AdmitOperator)
			return ok && a.Op == fsm.OpMove
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(h *harness) {
				t := h.t
				policy := fsm.DefaultPolicy()
				policy.OperatorDeadlineMS, policy.FenceStuckMS = 1_000, 1_000
				policy.CancelStuck, policy.FenceStuck = name == "cancel", name == "fence"
				h.log.Do(&fsm.SetPolicy{Policy: policy})
				h.feed("a", 1)
				n := h.join("n1")
				h.pass(time.Second)
				h.join("n2")
				h.pass(time.Second)
				n.with(func() { n.ignoreOrders = true })
				var proposedAt []time.Duration
				h.log.hook(hooks{answer: func(p fsm.Proposal) (fsm.Verdict, bool) {
					if p.By != scheduler.By || !is(p.Command) {
						return fsm.Verdict{}, false
					}
					if a, move := p.Command.(*fsm.AdmitOperator); !move || a.Dispatcher == 1 { // each dispatcher has its own backoff
						proposedAt = append(proposedAt, h.now())
					}
					return fsm.Verdict{Reason: fsm.LimitReached}, true
				}})
				if name == "move" {
					h.log.Do(&fsm.StartDrain{Node: "n1"})
				} else {
					h.log.Do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, FromAny: true, To: "n2"})
				}
				h.pass(33 * time.Second)
				require.InDelta(t, 6, len(proposedAt), 1, "at 0, 1, 3, 7, 15 and 31 seconds: %v", proposedAt)
				require.Equal(t, fsm.NodeStatusLive, n.row().Status)
			}, withoutBalancing)
		})
	}
}

// Only the scheduler backs off after failures. Admission ignores them, so a user need not wait.
func TestHazard_OnlyTheSchedulerBacksOff(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.join("n1")
		n.with(func() { n.ignoreOrders = true })
		h.pass(time.Second)
		h.feed("a", 1)
		for range 6 {
			h.pass(20 * time.Second)
			row := h.dispatcher(1)
			require.Equal(t, fsm.Starting, row.Phase)
			n.sendReport(fsm.ReportStartFailed, fsm.Pair{Dispatcher: 1, Epoch: row.Epoch})
			h.pass(100 * time.Millisecond)
		}
		require.Equal(t, uint32(6), h.dispatcher(1).Failures)
		h.pass(5 * time.Second)
		require.Equal(t, fsm.Absent, h.dispatcher(1).Phase, "the scheduler waits for sixteen seconds")
		h.place(1, "n1")
		require.Equal(t, fsm.Starting, h.dispatcher(1).Phase)
	})
}

func TestHazard_FencedNodesExpireDespiteTheirHeartbeats(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		for _, name := range []fsm.NodeName{"n1", "n2", "n3"} {
			h.join(name)
		}
		h.pass(time.Second)
		for _, name := range []fsm.NodeName{"n1", "n2", "n3"} {
			h.log.Do(&fsm.FenceNode{Node: name})
		}
		h.pass(h.wait() + 500*time.Millisecond)
		for row := range h.log.View().Nodes() {
			require.Equal(t, fsm.NodeStatusExpired, row.Status)
		}
	})
}

// A new node gets its share, with one move at a time per dispatcher, and then balancing stops.
func TestNewNodeGetsItsShare(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.feed("a", 11)
		n1 := h.join("n1")
		h.pass(40 * time.Second)
		n2 := h.join("n2")
		h.pass(9 * time.Second)
		require.Zero(t, n2.holds(), "a new node might leave again immediately")
		h.pass(10 * time.Second)
		require.Equal(t, 6, n1.holds())
		require.Equal(t, 6, n2.holds())
		before := h.leader.Counters().Planned
		h.pass(2 * time.Minute)
		require.Equal(t, before, h.leader.Counters().Planned)
	})
}

// Reported row counts yield a rate, which drops to zero without reports.
func TestRatesFollowRecentProgress(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		n := h.join("n1")
		h.feed("a", 2)
		h.pass(time.Second)
		p, idle := h.place(1, "n1"), h.place(2, "n1")
		for range 60 {
			n.with(func() {
				rows := uint64(h.now().Milliseconds()) * 3
				n.progress = []session.Progress{{Dispatcher: p.Dispatcher, Epoch: p.Epoch, Rows: rows}}
			})
			h.pass(250 * time.Millisecond)
		}
		loads := h.loads
		rate, known := loads().Node(n.inc)
		require.True(t, known)
		require.InDelta(t, 3_000, rate, 300)
		require.Equal(t, p, loads().Busiest(n.inc)[0].Pair)
		rate, known = loads().Rate(h.dispatcher(1))
		require.True(t, known)
		require.InDelta(t, 3_000, rate, 300)
		rate, known = loads().Rate(h.dispatcher(idle.Dispatcher))
		require.True(t, known)
		require.Zero(t, rate)
		n.with(func() { n.progress = nil })
		h.pass(demandHorizon + 3*rateWindow)
		rate, known = loads().Node(n.inc)
		require.True(t, known)
		require.Zero(t, rate)
		require.Empty(t, loads().Busiest(n.inc))
	})
}

package leader

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Orders are retransmitted only until the state changes. New orders are sent immediately.
func TestOrdersAreRetransmittedUntilTheStateChanges(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 2)
		n := h.join("n1")
		n.with(func() { n.ignoreOrders = true })
		h.pass(time.Second)
		p := h.place(1, "n1")
		placed := h.now()
		start := orderKey{fsm.OrderStart, p}
		h.pass(30 * time.Millisecond)
		require.Equal(t, 1, n.ordered()[start])
		require.Less(t, n.got(isOrders)[0].at-placed, reconcileEvery+time.Millisecond)
		h.pass(5 * time.Second)
		require.InDelta(t, 11, n.ordered()[start], 1, "every half second")
		orders := n.got(isOrders)
		for i, m := range orders {
			require.Equal(t, uint64(1), m.Orders.Term)
			require.Equal(t, start, keyOf(m.Orders.Orders[0]))
			if i > 0 {
				require.Greater(t, m.Orders.Index, orders[i-1].Orders.Index, "a retransmission comes from the newest state")
			}
		}
		n.with(func() { n.held[p] = true })
		n.sendReport(fsm.ReportRunning, p)
		h.pass(50 * time.Millisecond)
		n.forget()
		h.pass(5 * time.Second)
		require.Empty(t, n.got(isOrders))
	})
}

// The first order stays outstanding, so the loop is waiting for its timer when the second request is applied.
func TestARequestIsOrderedAtOnceWhileOtherOrdersAreOutstanding(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.log.hook(noScheduler())
		h.feed("a", 2)
		n := h.join("n1")
		n.with(func() { n.ignoreOrders = true })
		h.pass(time.Second)
		for id := range fsm.DispatcherID(2) {
			p := h.place(id+1, "n1")
			h.pass(time.Millisecond)
			require.Equal(h.t, 1, n.ordered()[orderKey{fsm.OrderStart, p}])
		}
	})
}

func TestAChangeWaitsForTheGapAfterARoundAndAKickDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const gap = 5 * time.Millisecond
		r := &leaderTerm{cfg: &Config{Clock: clock.NewBubble()}, kicked: make(chan struct{}, 1)}
		timer, changed := clock.SystemTimers{}.NewTimer(time.Hour), make(chan struct{})
		close(changed)
		wait := func() time.Duration {
			began := time.Now()
			r.awaitRound(t.Context(), timer, changed, r.cfg.Clock.Now(), gap)
			return time.Since(began)
		}
		require.Equal(t, gap, wait())
		r.kick()
		require.Zero(t, wait())
	})
}

// A new order must not cause the others to be retransmitted.
func TestNewOrderIsSentAlone(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 50)
		n := h.join("n1")
		n.with(func() { n.ignoreOrders = true })
		h.pass(time.Second)
		for id := range fsm.DispatcherID(49) {
			h.place(id+1, "n1")
		}
		h.pass(100 * time.Millisecond)
		n.forget()
		p := h.place(50, "n1")
		h.pass(100 * time.Millisecond)
		require.Equal(t, map[orderKey]int{{fsm.OrderStart, p}: 1}, n.ordered())
	})
}

// Messages are bounded and set More, and outstanding orders are limited by a window that advances as the node applies them.
func TestOrdersOfALargeStateComeInBoundedMessages(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		const spans = ordersWindow + 1_200
		h.feed("a", spans)
		n := h.join("n1")
		n.with(func() { n.ignoreOrders = true })
		h.pass(time.Second)
		var all []fsm.Proposal
		for id := range fsm.DispatcherID(spans) {
			all = append(all, fsm.Proposal{Term: 1, Command: &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id + 1, To: "n1"}})
		}
		h.log.Commit(all...)
		h.pass(400 * time.Millisecond)
		require.Len(t, n.ordered(), ordersWindow)
		messages := n.got(isOrders)
		require.Len(t, messages, ordersWindow/ordersPerMessage)
		for i, m := range messages {
			require.Len(t, m.Orders.Orders, ordersPerMessage)
			require.Equal(t, messages[0].Orders.Index, m.Orders.Index)
			require.Equal(t, i < len(messages)-1, m.Orders.More)
		}
		h.pass(time.Second)
		require.Len(t, n.ordered(), ordersWindow, "these are retransmitted")
		n.with(func() { n.ignoreOrders = false })
		h.pass(3 * time.Second)
		require.Len(t, n.ordered(), spans)
		require.False(t, h.log.View().HasPending(n.inc), "all dispatchers run")
	})
}

// A node that stops reading delays no other node, and gets only the latest orders when it resumes.
func TestSlowSessionGetsTheLatestOrdersAndDelaysNoOther(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 30)
		slow, other := h.join("n1"), h.join("n2")
		h.pass(time.Second)
		slow.with(func() { slow.stuck = true })
		h.pass(100 * time.Millisecond)
		for id := range fsm.DispatcherID(20) {
			h.place(id+1, "n1")
			h.pass(50 * time.Millisecond)
		}
		for id := range fsm.DispatcherID(19) {
			// All but the last are removed before the node receives them.
			row := h.dispatcher(id + 1)
			h.log.Do(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: row.ID})
		}
		q := h.place(30, "n2")
		h.pass(300 * time.Millisecond)
		require.Equal(t, fsm.Running, h.dispatcher(q.Dispatcher).Phase, "the other node is served meanwhile")
		require.Greater(t, len(other.got(isAck)), 8)

		index := h.log.View().Meta().Index
		slow.forget()
		slow.with(func() { slow.stuck, slow.ignoreOrders = false, true })
		h.pass(100 * time.Millisecond)
		older := 0
		for _, m := range slow.got(isOrders) {
			if m.Orders.Index < index-3 {
				older++
			}
		}
		require.LessOrEqual(t, older, 1, "at most the message in flight")
		starts := 0
		for _, m := range slow.got(isOrders)[older:] {
			for _, o := range m.Orders.Orders {
				if o.Kind == fsm.OrderStart {
					starts++
					require.Equal(t, fsm.DispatcherID(20), o.Dispatcher)
				}
			}
		}
		require.Equal(t, 1, starts)
		require.LessOrEqual(t, len(slow.got(isAck)), 3, "the message in flight, then only the latest")
	})
}

// A new session of the same incarnation takes over the outstanding orders.
func TestANewSessionTakesOver(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 1)
		n := h.join("n1")
		n.with(func() { n.ignoreOrders = true })
		h.pass(time.Second)
		p := h.place(1, "n1")
		h.pass(100 * time.Millisecond)
		n.forget()
		first := n.done
		n.open()
		h.pass(100 * time.Millisecond)
		require.NoError(t, <-first)
		require.Equal(t, CloseReplaced, n.closed())
		require.Equal(t, 1, n.ordered()[orderKey{fsm.OrderStart, p}])
		n.forget()
		h.pass(time.Second)
		require.NotEmpty(t, n.got(isAck))
		require.Empty(t, n.closed())
		require.Equal(t, uint64(2), h.leader.Counters().Sessions)
	})
}

// A broken stream ends the session, but the node expires only after its lease.
func TestABrokenSessionEnds(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.join("n1")
		h.pass(time.Second)
		n.p.cut()
		h.pass(10 * time.Millisecond)
		require.ErrorIs(t, <-n.done, errBroken)
		require.False(t, h.leader.Leases()[0].Connected)
		h.pass(h.wait() - 400*time.Millisecond)
		require.Equal(t, fsm.NodeStatusLive, n.row().Status)
		h.pass(time.Second)
		require.Equal(t, fsm.NodeStatusExpired, n.row().Status)
		require.Empty(t, h.leader.Leases())
	})
}

// Reports that would change nothing are acknowledged from the view; the others share one entry.
func TestReportsThatChangeNothingNeedNoEntry(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 3)
		n := h.join("n1")
		n.with(func() { n.ignoreOrders = true })
		h.pass(time.Second)
		a, b := h.place(1, "n1"), h.place(2, "n1")
		h.pass(100 * time.Millisecond)
		n.sendReport(fsm.ReportRunning, a, b, a)
		h.pass(100 * time.Millisecond)
		entries, at := of[*fsm.ReportPlacements](h.log)
		require.Len(t, entries, 1)
		require.Len(t, entries[0].Reports, 2)
		acks := n.got(isReportAck)
		require.Len(t, acks, 1)
		require.Equal(t, at[0], acks[0].ReportAck.Index)
		require.Equal(t, []session.ReportedPair{{Pair: a, What: fsm.ReportRunning}, {Pair: b, What: fsm.ReportRunning}},
			acks[0].ReportAck.Pairs)
		// Duplicate and inapplicable reports are acknowledged without an entry.
		n.sendReport(fsm.ReportRunning, a)
		n.sendReport(fsm.ReportStartFailed, b)
		n.sendReport(fsm.ReportStopped, session.Pair{Dispatcher: 3, Epoch: a.Epoch})
		h.pass(100 * time.Millisecond)
		entries, _ = of[*fsm.ReportPlacements](h.log)
		require.Len(t, entries, 1)
		pairs := 0
		for _, m := range n.got(isReportAck)[1:] {
			pairs += len(m.ReportAck.Pairs)
			require.GreaterOrEqual(t, m.ReportAck.Index, at[0])
		}
		require.Equal(t, 3, pairs)
		c := h.leader.Counters()
		require.Equal(t, uint64(2), c.Reports)
		require.Equal(t, uint64(3), c.ReportsDeduplicated)
	})
}

// For every report in every phase, the view's result agrees with Apply.
func TestReportResultsFromTheViewAgreeWithApply(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		require.ErrorIs(t, h.depose(), errCanceled)
		n := h.register("n1")
		h.register("n2")
		h.feed("a", 16)
		next := fsm.DispatcherID(0)
		for _, phase := range []fsm.Phase{fsm.Absent, fsm.Starting, fsm.Running, fsm.Stopping} {
			for _, what := range []fsm.ReportKind{fsm.ReportRunning, fsm.ReportStopped, fsm.ReportStartFailed} {
				next++
				p := h.place(next, "n1")
				sendReport := func(what fsm.ReportKind) fsm.Verdict {
					return h.log.Do(&fsm.ReportPlacements{Node: "n1", Incarnation: n.inc, Reports: []fsm.PlacementReport{report(p, what)}})
				}
				switch phase {
				case fsm.Absent:
					sendReport(fsm.ReportStopped)
				case fsm.Starting:
				case fsm.Running:
					sendReport(fsm.ReportRunning)
				case fsm.Stopping:
					sendReport(fsm.ReportRunning)
					h.log.Do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: next, FromAny: true, To: "n2"})
				}
				require.Equal(t, phase, h.dispatcher(next).Phase)
				rep := report(p, what)
				found := h.log.View().ReportAnswer(n.inc, &rep)
				want := sendReport(what).Reports[0]
				require.Equal(t, want, found, "%v reported in %v", what, phase)
			}
		}
	})
}

func TestOrdersThatAFinalAcknowledgementOvertakesAreDerivedAgainAtOnce(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.log.hook(noScheduler())
		h.feed("a", 1)
		n := h.join("n1")
		n.with(func() { n.ignoreOrders = true })
		h.place(1, "n1")
		old := h.log.View()
		h.feed("b", 1)
		current, now := h.log.View(), clock.Reading{}
		ack := session.ReportAck{Index: current.Meta().Index, Pairs: []session.ReportedPair{{What: fsm.ReportStopped}}}

		k := newNodeSession(nil, session.Hello{Incarnation: n.inc})
		require.Positive(h.t, k.deriveOrders(old, now))
		k.acknowledgeReports(ack)
		m, _ := k.next()
		require.NotNil(h.t, m.ReportAck)
		k.addOrphans(session.Pair{Dispatcher: 9, Epoch: 9})
		k.deriveOrders(old, now)
		_, sent := k.next()
		require.False(h.t, sent, "the node would reject these orders")

		k.deriveOrders(current, now)
		m, _ = k.next()
		require.True(h.t, slices.ContainsFunc(m.Orders.Orders, func(o fsm.Order) bool { return o.Dispatcher == 1 && o.Kind == fsm.OrderStart }))
	})
}

func TestASessionThatIsNewerThanTheLeadersViewStaysOpen(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.join("early")
		for i := range 20 { // at some of these times, the loop that closes sessions is waiting with its view
			h.log.viewDelay.Store(int64(50 * time.Millisecond))
			h.log.Wake()
			h.pass(time.Duration(1+10*i) * time.Millisecond)
			h.log.viewDelay.Store(0)
			late := h.join(fsm.NodeName(fmt.Sprint("late", i)))
			h.pass(time.Second)
			require.Empty(h.t, late.closed())
		}
	})
}

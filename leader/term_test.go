package leader

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

var errCanceled = context.Canceled

// B08: leadership is lost with proposals queued, orders due, a stop being reported and a node going silent. The leader
// notices two seconds late. Nothing that it does meanwhile may take effect, and it must do nothing afterwards.
func TestField_B08_DeposedLeaderChangesNothing(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.feed("a", 3)
		n, silent := h.join("n1"), h.join("n2")
		h.pass(2 * time.Second)
		silent.with(func() { silent.noHeartbeats = true })
		n.with(func() { n.ignoreOrders = true })
		h.log.Do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, FromAny: true, To: other(h, 1)})
		h.pass(500 * time.Millisecond)
		// Proposals are in flight when the next term begins. This server applies nothing until it notices.
		h.log.hook(hooks{delay: func(fsm.Proposal) time.Duration { return 50 * time.Millisecond }})
		h.feed("b", 5)
		h.pass(20 * time.Millisecond)
		h.log.freeze()
		term := h.log.BeginTerm("s2")
		before := len(h.log.Entries())
		n.sendReport(fsm.ReportStopped, session.Pair{Dispatcher: 1, Epoch: h.dispatcher(1).Epoch})
		at := h.now()
		h.pass(2 * time.Second)
		for _, e := range h.log.Entries()[before:] {
			require.Equal(t, term, e.Term)
			for _, p := range e.Proposals {
				require.Equal(t, uint64(1), p.Term, "a late proposal carries its original term")
			}
		}
		require.Empty(t, n.got(func(m received) bool { return isAck(m) && m.at > at }), "no tick of the new term was its own")
		require.Empty(t, n.got(func(m received) bool { return isReportAck(m) && m.at > at }))
		h.log.thaw()
		rows := rowsOf(h)
		h.pass(100 * time.Millisecond)
		require.ErrorIs(t, <-h.ended, ErrTermOver)
		require.Equal(t, CloseNotLeader, n.closed())
		require.Equal(t, "leader:1", n.got(func(m received) bool { return m.Close != nil })[0].Close.Leader)

		entries := len(h.log.Entries())
		n.forget()
		n.sendReport(fsm.ReportRunning, session.Pair{Dispatcher: 2, Epoch: 1})
		h.pass(10 * time.Second)
		require.Len(t, h.log.Entries(), entries, "nothing is proposed after the term")
		require.Empty(t, n.got(func(received) bool { return true }), "nothing is sent after the term")
		require.Equal(t, rows, rowsOf(h))
		require.Equal(t, CloseNotLeader, h.serveOnce(n.hello()).Reason)
		require.Nil(t, h.leader.Leases())
	})
}

// other returns a node that does not run the dispatcher.
func other(h *harness, id fsm.DispatcherID) fsm.NodeName {
	owner, _ := h.log.View().NodeOf(h.dispatcher(id).Incarnation)
	if owner.Name == "n1" {
		return "n2"
	}
	return "n1"
}

func rowsOf(h *harness) (rows []fsm.Dispatcher) {
	for row := range h.log.View().Dispatchers() {
		rows = append(rows, row)
	}
	return rows
}

// A cancelled term ends immediately, even with proposals in flight and nodes that do not read.
func TestTermEndsDespitePendingProposalsAndBlockedSessions(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n, stuck := h.join("n1"), h.join("n2")
		h.pass(time.Second)
		stuck.with(func() { stuck.stuck = true })
		h.pass(500 * time.Millisecond)
		h.log.hook(hooks{delay: func(fsm.Proposal) time.Duration { return time.Hour }})
		h.pass(500 * time.Millisecond)
		at := h.now()
		require.ErrorIs(t, h.depose(), errCanceled)
		require.LessOrEqual(t, h.now()-at, closeWithin)
		require.NoError(t, <-n.done)
		require.ErrorContains(t, <-stuck.done, "timed out sending the close message")
		require.Equal(t, CloseNotLeader, n.closed())
	})
}

// Reports that are still queued when the term ends are not proposed.
func TestQueuedReportsAreNotProposedAfterTheTerm(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		const spans = 3 * reportsPerEntry
		h.feed("a", spans)
		n := h.join("n1")
		n.with(func() { n.ignoreOrders = true })
		h.pass(time.Second)
		var pairs []session.Pair
		for id := range fsm.DispatcherID(spans) {
			pairs = append(pairs, h.place(id+1, "n1"))
		}
		h.pass(time.Second)
		n.with(func() { n.stuck = true })
		h.pass(time.Second)
		h.log.hook(hooks{delay: func(fsm.Proposal) time.Duration { return 30 * time.Millisecond }})
		n.sendReport(fsm.ReportRunning, pairs...)
		h.pass(40 * time.Millisecond)
		r := h.leader.current()
		require.ErrorIs(t, h.depose(), errCanceled)
		h.pass(time.Second)
		entries, _ := of[*fsm.ReportPlacements](h.log)
		require.Len(t, entries, 1, "only the one in flight")
		_, err := r.propose(h.ctx, byLeader, &fsm.Tick{})
		require.ErrorIs(t, err, ErrTermOver)
	})
}

// Consecutive terms in one process share no state.
func TestConsecutiveTermsShareNoState(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.feed("a", 2)
		n := h.join("n1")
		for term := uint64(2); term < 6; term++ {
			h.pass(time.Second)
			require.ErrorIs(t, h.depose(), errCanceled)
			require.NoError(t, <-n.done)
			synctest.Wait()
			require.Equal(t, CloseNotLeader, n.closed())
			require.Equal(t, term, h.log.BeginTerm("s1"))
			h.lead(term)
			n.forget()
			n.open()
			h.pass(500 * time.Millisecond)
			acks := n.got(isAck)
			require.NotEmpty(t, acks)
			require.Equal(t, term, acks[0].Ack.Term)
			require.Zero(t, acks[0].Ack.ElapsedNS, "elapsed times do not span terms")
		}
		require.Equal(t, fsm.NodeStatusLive, n.row().Status, "a leader change expires no node")
		require.ErrorContains(t, h.leader.Run(h.ctx, 99), "has not ended")
		require.EqualValues(t, 5, h.leader.Counters().Terms)
	})
}

// State-machine time follows the leader's clock, and stops without a leader.
func TestTicksCarryTheTimeBetweenThem(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.pass(5 * time.Second)
		require.InDelta(t, 5_000, h.log.View().Meta().TimeMS, 101)
		h.log.hook(hooks{delay: func(fsm.Proposal) time.Duration { return 333 * time.Millisecond }})
		h.pass(5 * time.Second)
		require.InDelta(t, 10_000, h.log.View().Meta().TimeMS, float64(idleTick.Milliseconds()), "an idle leader ticks rarely")
		h.register("n1") // any entry brings the time up to date
		require.InDelta(t, 10_000, h.log.View().Meta().TimeMS, 700)
		require.ErrorIs(t, h.depose(), errCanceled)
		h.log.hook(hooks{})
		before := h.log.View().Meta().TimeMS
		h.pass(time.Minute)
		h.lead(h.log.BeginTerm("s1"))
		h.pass(50 * time.Millisecond)
		require.Equal(t, before, h.log.View().Meta().TimeMS, "the first tick of a term carries nothing")
	})
}

// A tick with an unknown outcome releases no acks, even if it was applied.
func TestTickWithAnUnknownOutcomeReleasesNoAcks(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.join("n1")
		h.log.hook(hooks{lose: func(fsm.Proposal) error { return errUnknown }})
		at := h.now()
		h.pass(800 * time.Millisecond)
		require.Empty(t, n.got(func(m received) bool { return isAck(m) && m.at > at }))
		h.log.hook(hooks{})
		h.pass(500 * time.Millisecond)
		require.NotEmpty(t, n.got(func(m received) bool { return isAck(m) && m.at > at }), "the next heartbeats count")
	})
}

// A tick appended under another term than it was proposed in releases no acks, even if it was accepted.
func TestATickOfAnotherTermReleasesNothing(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.join("n1")
		var at time.Duration
		h.log.hook(hooks{restamp: true, before: func(p fsm.Proposal) {
			if tick, ok := p.Command.(*fsm.Tick); ok && at == 0 && slices.Contains(names(tick), n.inc) {
				at = h.now()
				h.log.BeginTerm("s2")
			}
		}})
		h.pass(time.Second)
		require.NotZero(t, at)
		require.Empty(t, n.got(func(m received) bool { return isAck(m) && m.at >= at }))
		require.ErrorIs(t, <-h.ended, ErrTermOver)
	})
}

// An ack carries the time between two captures, regardless of the quorum's latency. Only that interval is enclosed by
// the node's own send and receive times.
func TestAcksCarryTheTimeBetweenCaptures(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.join("n1")
		h.pass(time.Second)
		n.forget()
		captured := map[time.Duration]time.Duration{} // by the end of the quorum check
		h.log.hook(hooks{confirm: func(ctx context.Context) error {
			latency := time.Duration(len(captured)*61%250) * time.Millisecond
			captured[h.now()+latency] = h.now()
			return clock.Sleep(ctx, clock.SystemTimers{}, latency)
		}})
		h.pass(5 * time.Second)
		acks := n.got(isAck)
		require.Greater(t, len(acks), 10)
		for i := 2; i < len(acks); i++ {
			want := captured[acks[i].at] - captured[acks[i-1].at]
			require.Equal(t, uint64(want), acks[i].Ack.ElapsedNS)
		}
	})
}

// Each rejected session gets the matching reason code.
func TestRejectedSessionsGetAReasonCode(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.register("n1")
		for want, change := range map[string]func(*session.Hello){
			CloseWrongCluster:     func(m *session.Hello) { m.Cluster = "elsewhere" },
			CloseProtocol:         func(m *session.Hello) { m.Protocol = 99 },
			CloseStaleIncarnation: func(m *session.Hello) { m.Incarnation-- },
		} {
			hello := n.hello()
			change(&hello)
			c := h.serveOnce(hello)
			require.Equal(t, want, c.Reason)
			require.NotEmpty(t, c.Text)
		}
		unknown := n.hello()
		unknown.Node = "nobody"
		require.Equal(t, CloseStaleIncarnation, h.serveOnce(unknown).Reason)
		h.log.Do(&fsm.Goodbye{Node: "n1", Incarnation: n.inc})
		require.Equal(t, CloseStaleIncarnation, h.serveOnce(n.hello()).Reason)
		require.Equal(t, uint64(5), h.leader.Counters().RefusedSessions)
	})
}

// Cancelling Serve's context closes the session with SERVER_STOPPING.
func TestAServerThatStopsClosesItsSessions(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.join("n1")
		h.pass(time.Second)
		h.stop()
		require.NoError(t, <-n.done)
		synctest.Wait()
		require.Contains(t, []string{CloseServerStopping, CloseNotLeader}, n.closed())
	})
}

// The server can learn of an election before its Leader does.
func TestASessionOfAnEndedTermIsNotToldOfAShutdown(t *testing.T) {
	inBubble(t, func(h *harness) {
		n := h.register("n1")
		n.p = newPipe()
		defer n.p.cut()
		h.running.Go(func() { n.receive(n.p) })
		ctx, cancel := context.WithCancelCause(h.ctx)
		cancel(session.ErrTermEnded)
		require.NoError(h.t, h.leader.Serve(ctx, n.p, n.hello()))
		synctest.Wait()
		require.Equal(h.t, CloseNotLeader, n.closed())
	})
}

// A rejected command is retried immediately if the dispatcher has changed, and otherwise with exponential backoff.
func TestRejectedPlanBacksOff(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.join("n1")
		var proposedAt []time.Duration
		h.log.hook(hooks{answer: func(p fsm.Proposal) (fsm.Verdict, bool) {
			if p.By != scheduler.By {
				return fsm.Verdict{}, false
			}
			proposedAt = append(proposedAt, h.now())
			return fsm.Verdict{Reason: fsm.LimitReached}, true
		}})
		h.feed("a", 1)
		h.pass(40 * time.Second)
		require.Len(t, proposedAt, 6, "at 0, 1, 3, 7, 15 and 31 seconds: %v", proposedAt)
		require.Equal(t, uint64(12), h.leader.Counters().PlansRefused, "the table's dispatcher and the trigger")
		// Change the dispatcher: place it and let it become absent again.
		p := h.place(1, "n1")
		h.pass(time.Second)
		v := h.log.Do(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: p.Dispatcher})
		require.Equal(t, fsm.Accepted, v.Reason)
		h.log.hook(hooks{})
		h.feed("b", 1)
		h.pass(500 * time.Millisecond)
		require.Equal(t, fsm.Running, h.dispatcher(3).Phase)
	})
}

// Nodes that cannot be reached get no work, although they have not expired yet.
func TestNoWorkForNodesThatCannotBeReached(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.register("n0") // never opens a session
		n1 := h.join("n1")
		h.pass(time.Second)
		h.feed("a", 4)
		h.pass(time.Second)
		require.Len(t, n1.held, 5)
	})
}

// Only the owner's progress under the current epoch counts.
func TestOnlyTheOwnersProgressCounts(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 2)
		n1, n2 := h.join("n1"), h.join("n2")
		h.pass(time.Second)
		p := h.place(1, "n1")
		h.pass(time.Second)
		_, ok := h.leader.Progress(1)
		require.False(t, ok)
		progress := session.Progress{Dispatcher: 1, Epoch: p.Epoch, Position: fsm.At(10), Rows: 3}
		n1.with(func() { n1.progress = []session.Progress{progress, {Dispatcher: 9, Epoch: p.Epoch}} })
		lie := progress
		lie.Position = fsm.At(99)
		n2.with(func() { n2.progress = []session.Progress{lie} })
		h.pass(time.Second)
		got, ok := h.leader.Progress(1)
		require.True(t, ok)
		require.Equal(t, progress, got)
		require.Len(t, h.leader.current().peer(n1.inc).progress, 1, "only progress of the node's own placements is kept")
		h.log.Do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, FromAny: true, To: "n2"})
		h.pass(time.Second)
		require.Equal(t, n2.inc, h.dispatcher(1).Incarnation)
		_, ok = h.leader.Progress(1)
		require.False(t, ok, "the new owner has not reported yet")
	})
}

func TestLeasesDescribeTheNodes(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.join("n1")
		h.register("n2")
		h.pass(time.Second)
		all := h.leader.Leases()
		require.Len(t, all, 2)
		a, b := all[0], all[1]
		require.Equal(t, n.inc, a.Incarnation)
		require.True(t, a.Connected && a.Heard && a.Named && a.GateOpen && a.SetHashEqual)
		require.LessOrEqual(t, a.HeardAge, h.timing.Heartbeat)
		require.Greater(t, a.ExpiresIn, h.timing.Lease/2)
		require.False(t, b.Connected || b.Heard || b.Named || b.GateOpen)
		require.InDelta(t, h.wait()-time.Second, b.ExpiresIn, float64(20*time.Millisecond))
	})
}

func TestValidateListsMissingSettings(t *testing.T) {
	_, err := New(Config{})
	for _, name := range []string{"Proposer", "Viewer", "Confirm", "Appends", "Clock", "Timers", "StepDown", "WallMS", "Logger", "Lease"} {
		require.ErrorContains(t, err, name)
	}
}

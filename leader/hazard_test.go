package leader

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// A node's expiry precedes its first tick in the log. Both commit, the tick's verdict rejects the incarnation, and no ack may
// follow.
func TestHazard_AnAckIsNotReleasedByATickThatRejectedTheNode(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n, other := h.join("n1"), h.join("n2")
		var at time.Duration
		h.log.hook(hooks{before: func(p fsm.Proposal) {
			tick, ok := p.Command.(*fsm.Tick)
			if !ok || at != 0 || !slices.Contains(names(tick), n.inc) {
				return
			}
			at = h.now()
			row := n.row()
			h.log.freeze() // only the verdict reveals the expiry
			v := h.log.Do(&fsm.ExpireNode{Node: n.name, Incarnation: n.inc, ExpectTick: row.LastTick})
			require.Equal(t, fsm.Accepted, v.Reason)
		}})
		h.pass(2 * time.Second)
		require.NotZero(t, at, "a tick listed the node after its expiry")
		h.log.thaw()
		h.pass(100 * time.Millisecond)
		require.Empty(t, n.got(func(m received) bool { return isAck(m) && m.at >= at }))
		require.Equal(t, CloseStaleIncarnation, n.closed())
		require.Equal(t, uint64(1), h.leader.Counters().RefusedNames, "a rejected node is not listed again")
		require.NotEmpty(t, other.got(func(m received) bool { return isAck(m) && m.at == at }), "the tick counts for others")
	})
}

// Before a tick is applied, its incarnation expires, and that node and another one register. Incarnations are never reused,
// so neither gets the tick or the ack.
func TestHazard_ATickNamesIncarnationsNeverSlots(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.join("n1")
		var again, m fsm.Incarnation
		h.log.hook(hooks{before: func(p fsm.Proposal) {
			tick, ok := p.Command.(*fsm.Tick)
			if !ok || again != 0 || !slices.Contains(names(tick), n.inc) {
				return
			}
			h.log.Do(&fsm.ExpireNode{Node: n.name, Incarnation: n.inc, ExpectTick: n.row().LastTick})
			again, m = h.register("n1").inc, h.register("n2").inc
		}})
		h.pass(time.Second)
		require.NotZero(t, again)
		for _, inc := range []fsm.Incarnation{again, m} {
			row, ok := h.log.View().NodeOf(inc)
			require.True(t, ok)
			require.Equal(t, row.RegisteredAt, row.LastTick, "no tick named incarnation %v", inc)
		}
		ticks, at := of[*fsm.Tick](h.log)
		for i, tick := range ticks {
			require.False(t, slices.Contains(names(tick), again) || slices.Contains(names(tick), m), "entry %d", at[i])
		}
		require.Equal(t, CloseStaleIncarnation, n.closed())
	})
}

func TestHazard_BitmapsNameExactlyWhatWasCaptured(t *testing.T) {
	for _, incs := range [][]uint64{
		nil, {1}, {7, 8, 9}, {1, 64, 65}, {1 << 36, 1<<36 + 1}, {5, tickBits + 4}, {5, tickBits + 5}, {1, 7<<36 + 1, 7<<36 + 90_000},
	} {
		commands := tickCommands(incs, 1234*time.Microsecond)
		var got []uint64
		for i, c := range commands {
			tick := c.(*fsm.Tick)
			require.LessOrEqual(t, len(tick.Bits), tickBits/8)
			require.Equal(t, i == 0, tick.ElapsedMS == 1, "time counts once")
			for _, inc := range names(tick) {
				got = append(got, uint64(inc))
			}
		}
		require.Equal(t, incs, got)
	}
}

// A live node that never confirms a stop is fenced by command. Ticks exclude it, its acks stop, and it expires after its
// lease despite its heartbeats.
func TestHazard_FencedNodeExpiresDespiteItsHeartbeats(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 1)
		n := h.join("n1")
		h.join("n2")
		h.pass(time.Second)
		h.place(1, "n1")
		h.pass(time.Second)
		n.with(func() { n.ignoreOrders = true })
		require.Equal(t, fsm.Accepted, h.log.Do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, FromAny: true, To: "n2"}).Reason)
		h.pass(10 * time.Second)
		require.Equal(t, fsm.Stopping, h.dispatcher(1).Phase, "work is not reassigned without the owner's report")

		fencedAt, fence := h.now(), h.log.Do(&fsm.FenceNode{Node: "n1", Why: "does not stop"})
		require.Equal(t, fsm.Accepted, fence.Reason)
		h.pass(h.wait() - 500*time.Millisecond)
		require.Equal(t, fsm.Stopping, h.dispatcher(1).Phase)
		h.pass(time.Second)
		require.Equal(t, fsm.NodeStatusExpired, n.row().Status)
		ticks, at := of[*fsm.Tick](h.log)
		named := 0
		for i, tick := range ticks {
			if at[i] > fence.Index && slices.Contains(names(tick), n.inc) {
				named++
			}
		}
		require.LessOrEqual(t, named, 1, "at most what had been captured")
		require.Equal(t, fsm.Running, h.dispatcher(1).Phase, "the destination has it")
		require.Empty(t, n.got(func(m received) bool { return isAck(m) && m.at > fencedAt+200*time.Millisecond }))
		require.Equal(t, CloseStaleIncarnation, n.closed())
	})
}

// Heartbeats arrive, but the gate stays closed or the order index does not advance. Ticks exclude the node after 2 L, and it
// expires W later.
func TestHazard_StalledNodeExpiresDespiteItsHeartbeats(t *testing.T) {
	for name, inject := range map[string]func(*fakeNode){
		"closed":  func(n *fakeNode) { n.gateClosed = true },
		"stalled": func(n *fakeNode) { n.hung = true },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(h *harness) {
				t := h.t
				h.log.hook(noScheduler())
				h.feed("a", 2)
				n := h.join("n1")
				h.pass(time.Second)
				h.place(1, "n1")
				h.pass(time.Second)
				require.Equal(t, fsm.Running, h.dispatcher(1).Phase)
				n.with(func() { inject(n) })
				h.place(2, "n1")

				h.pass(2*h.timing.Lease - 500*time.Millisecond)
				require.False(t, h.leader.Leases()[0].Silenced)
				h.pass(time.Second)
				require.True(t, h.leader.Leases()[0].Silenced)
				require.Equal(t, fsm.NodeStatusLive, n.row().Status)
				h.pass(h.wait())
				require.Equal(t, fsm.NodeStatusExpired, n.row().Status)
				require.Equal(t, fsm.Absent, h.dispatcher(1).Phase)
				require.NotZero(t, h.leader.Counters().Silenced)
			})
		})
	}
}

// A node that applies its orders is not stalled, however many there are and however long they take to change the state.
func TestHazard_NodeThatAppliesItsOrdersIsNotStalled(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 1)
		n := h.join("n1")
		n.with(func() { n.ignoreOrders = true })
		h.pass(time.Second)
		h.place(1, "n1")
		h.pass(20 * time.Second)
		require.Equal(t, fsm.NodeStatusLive, n.row().Status)
		require.Equal(t, fsm.Starting, h.dispatcher(1).Phase)
	})
}

// A registration counts as the first tick, so an incarnation without heartbeats expires W after it.
func TestHazard_IncarnationWithoutHeartbeatsExpires(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.pass(10 * time.Second)
		n := h.register("n1")
		h.pass(h.wait() - 10*time.Millisecond)
		require.Equal(t, fsm.NodeStatusLive, n.row().Status)
		h.pass(300 * time.Millisecond)
		require.Equal(t, fsm.NodeStatusExpired, n.row().Status)
	})
}

// A node's last tick is stored again after a log truncation. The wait restarts then.
func TestHazard_TheWaitCountsFromWhenTheEntryWasStoredAgain(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.register("n1")
		first := h.log.View().Meta().Index
		require.ErrorIs(t, h.depose(), context.Canceled)
		h.pass(h.wait() - time.Second)
		h.log.Appends().NoteAppends(first, h.log.View().Meta().Index, h.clk.Now())
		h.lead(h.log.BeginTerm("s1"))
		h.pass(2 * time.Second)
		require.Equal(t, fsm.NodeStatusLive, n.row().Status, "the original wait would have ended")
		h.pass(h.wait() - time.Second)
		require.Equal(t, fsm.NodeStatusExpired, n.row().Status)
	})
}

// A node has an epoch that this server has not issued, so the server is stale. It must close the session instead of ordering
// a stop.
func TestHazard_AServerThatIsProvenStaleOrdersNothing(t *testing.T) {
	for name, say := range map[string]func(n *fakeNode, p session.Pair){
		"report":  func(n *fakeNode, p session.Pair) { n.sendReport(fsm.ReportRunning, p) },
		"stopped": func(n *fakeNode, p session.Pair) { n.sendReport(fsm.ReportStopped, p) },
		"list": func(n *fakeNode, p session.Pair) {
			n.send(n.p, session.FromNode{List: &session.List{Pairs: []session.Pair{p}}})
		},
		"progress": func(n *fakeNode, p session.Pair) {
			n.with(func() { n.progress = []session.Progress{{Dispatcher: p.Dispatcher, Epoch: p.Epoch}} })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(h *harness) {
				t := h.t
				h.log.hook(noScheduler())
				h.feed("a", 1)
				n := h.join("n1")
				h.pass(time.Second)
				say(n, session.Pair{Dispatcher: 1, Epoch: h.log.View().Meta().LastEpoch + 1})
				h.pass(time.Second)
				require.Equal(t, CloseStaleServer, n.closed())
				require.Empty(t, n.ordered())
				require.Empty(t, n.got(isReportAck), "a stale server does not process the report")
				reports, _ := of[*fsm.ReportPlacements](h.log)
				require.Empty(t, reports)
			})
		})
	}
}

func TestHazard_NewerIncarnationOrGenerationProvesAServerStale(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.join("n1")
		newer := n.hello()
		newer.Incarnation++
		require.Equal(t, CloseStaleServer, h.serveOnce(newer).Reason)
		newer.Incarnation += 1 << fsm.SequenceBits
		require.Equal(t, CloseGenerationTooOld, h.serveOnce(newer).Reason)
		h.pass(time.Second)
		require.Empty(t, n.closed())
		n.with(func() { n.claims = 8 })
		h.pass(time.Second)
		require.Equal(t, CloseGenerationTooOld, n.closed())
	})
}

// Ticks do not commit. The leader steps down within one tick after L/2, and retries only after another L/2.
func TestHazard_LeaderStepsDownWhenTicksDoNotCommit(t *testing.T) {
	for name, inject := range map[string]hooks{
		"hanging":    {delay: func(fsm.Proposal) time.Duration { return time.Hour }},
		"failing":    {reject: func(fsm.Proposal) error { return errNotProposed }},
		"unanswered": {lose: func(fsm.Proposal) error { return errUnknown }},
		"refused": {answer: func(fsm.Proposal) (fsm.Verdict, bool) {
			return fsm.Verdict{Reason: fsm.StaleTerm}, true
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(h *harness) {
				t := h.t
				h.pass(3050 * time.Millisecond)
				require.Empty(t, h.gaveUp())
				h.log.hook(inject)
				h.pass(10 * time.Second)
				gave, half := h.gaveUp(), h.timing.Lease/2
				require.Len(t, gave, 10)
				require.InDelta(t, 3*time.Second+half, gave[0], float64(h.timing.Tick))
				require.InDelta(t, half, gave[1]-gave[0], float64(h.timing.Tick))
				require.Equal(t, uint64(10), h.leader.Counters().StepDowns)
			})
		})
	}
}

func TestHazard_SlowTicksCauseNoStepDown(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n := h.join("n1")
		h.log.hook(hooks{delay: func(fsm.Proposal) time.Duration { return 450 * time.Millisecond }})
		h.pass(20 * time.Second)
		require.Empty(t, h.gaveUp())
		require.Equal(t, fsm.NodeStatusLive, n.row().Status)
		require.Greater(t, len(n.got(isAck)), 35, "renewals do not wait for the ticks")
	})
}

// A node runs an orphan and has no reason to report it. The set hash reveals it, so the leader requests the list and stops
// exactly that pair.
func TestHazard_AnOrphanThatReportsNothingIsFoundAndStopped(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 2)
		n := h.join("n1")
		h.pass(time.Second)
		good, orphan := h.place(1, "n1"), h.place(2, "n1")
		h.pass(time.Second)
		// The state records a stop, but the placement keeps running.
		h.log.Do(&fsm.ReportPlacements{
			Node: "n1", Incarnation: n.inc, Reports: []fsm.PlacementReport{report(orphan, fsm.ReportStopped)},
		})
		h.pass(700 * time.Millisecond)
		require.Empty(t, n.got(isAsk), "brief mismatches are normal")
		h.pass(time.Second)
		require.Len(t, n.got(isAsk), 1)
		stop := orderKey{fsm.OrderStop, orphan}
		require.Equal(t, 1, n.ordered()[stop])
		require.Zero(t, n.ordered()[orderKey{fsm.OrderStop, good}])
		h.pass(5 * time.Second)
		require.Equal(t, 1, n.ordered()[stop], "it has answered, so it is not ordered again")
		require.Equal(t, map[session.Pair]bool{good: true}, n.held)
		require.Len(t, n.got(isAsk), 1)
		require.True(t, h.leader.Leases()[0].SetHashEqual)
		require.Equal(t, uint64(1), h.leader.Counters().Strays)
	})
}

// The state has a running placement that the node lacks. Only the node may report it as stopped, so it gets a stop order,
// and its report frees the dispatcher.
func TestHazard_PlacementMissingOnItsNodeIsOrderedToStop(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 2)
		n := h.join("n1")
		h.pass(time.Second)
		good, lost := h.place(1, "n1"), h.place(2, "n1")
		h.pass(time.Second)
		n.with(func() {
			delete(n.held, lost)
			delete(n.set, lost)
			n.ignoreOrders = true
		})
		h.pass(3 * time.Second)
		require.Len(t, n.got(isAsk), 1)
		require.Equal(t, fsm.Running, h.dispatcher(2).Phase, "the leader reports nothing on its behalf")
		require.Positive(t, n.ordered()[orderKey{fsm.OrderStop, lost}])
		require.Zero(t, n.ordered()[orderKey{fsm.OrderStop, good}])
		n.with(func() { n.ignoreOrders = false })
		h.pass(2 * time.Second)
		require.Equal(t, fsm.Absent, h.dispatcher(2).Phase)
		require.Equal(t, fsm.Running, h.dispatcher(1).Phase)
	})
}

// A dispatcher starts between the list request and the response. It is missing from the list, but must not be stopped.
func TestHazard_PlacementStartedAfterAListRequestIsNotStopped(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 2)
		n := h.join("n1")
		h.pass(time.Second)
		h.place(1, "n1")
		h.pass(time.Second)
		n.with(func() { n.extraSet, n.noList = 99, true })
		h.pass(2 * time.Second)
		require.Len(t, n.got(isAsk), 1)
		var old *session.List
		n.with(func() { old = n.list() })
		young := h.place(2, "n1")
		h.pass(time.Second)
		require.Equal(t, fsm.Running, h.dispatcher(2).Phase)
		n.send(n.p, session.FromNode{List: old})
		h.pass(time.Second)
		require.Zero(t, n.ordered()[orderKey{fsm.OrderStop, young}])
		require.Equal(t, fsm.Running, h.dispatcher(2).Phase)
		require.Len(t, n.got(isAsk), 1, "a response resets the mismatch timer")
		h.pass(time.Second)
		require.Len(t, n.got(isAsk), 2)
	})
}

// A stale "running" report gets an ack and a stop order for exactly that pair, without a log entry.
func TestAStaleRunningGetsAStopForExactlyThatPair(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 1)
		n := h.join("n1")
		h.pass(time.Second)
		old := h.place(1, "n1")
		h.pass(time.Second)
		n.sendReport(fsm.ReportStopped, old)
		h.pass(time.Second)
		cur := h.place(1, "n1")
		h.pass(time.Second)
		before, _ := of[*fsm.ReportPlacements](h.log)
		n.forget()
		n.with(func() { n.ignoreOrders = true })
		n.sendReport(fsm.ReportRunning, old)
		h.pass(1200 * time.Millisecond)
		require.Equal(t, map[orderKey]int{{fsm.OrderStop, old}: 3}, n.ordered(), "retransmitted until the node responds")
		n.sendReport(fsm.ReportStopped, old)
		h.pass(2 * time.Second)
		require.Equal(t, 3, n.ordered()[orderKey{fsm.OrderStop, old}])
		require.Len(t, n.got(isReportAck), 2)
		after, _ := of[*fsm.ReportPlacements](h.log)
		require.Len(t, after, len(before), "neither report needed an entry")
		require.Equal(t, cur.Epoch, h.dispatcher(1).Epoch)
		require.Equal(t, fsm.Running, h.dispatcher(1).Phase)
	})
}

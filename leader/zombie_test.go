package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// B54: a node that does not fence itself is partitioned until its work is reassigned, and then returns. Its old incarnation
// is rejected. Its new one is ordered to stop all orphans, even those of deleted dispatchers. No report restores its
// ownership, and the orphans are counted.
func TestField_B54_AReturningZombieKeepsNothing(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		h.feed("a", 2)
		zombie, other := h.join("n1"), h.join("n2")
		h.pass(time.Second)
		moved, gone := h.place(1, "n1"), h.place(2, "n1")
		h.pass(time.Second)
		v := h.log.Do(&fsm.ExpireNode{Node: "n1", Incarnation: zombie.inc, ExpectTick: zombie.row().LastTick})
		require.Equal(t, fsm.Accepted, v.Reason)
		require.Equal(t, fsm.Accepted, h.log.Do(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: 2}).Reason)
		now := h.place(1, "n2")
		h.pass(time.Second)
		require.Equal(t, CloseStaleIncarnation, zombie.closed())

		back := h.register("n1")
		back.with(func() {
			for _, p := range []session.Pair{moved, gone} {
				back.held[p], back.set[p], back.feeds[p] = true, true, 1
			}
		})
		back.open()
		h.pass(100 * time.Millisecond)
		back.send(back.p, session.FromNode{Report: &session.Report{Reports: []fsm.PlacementReport{
			report(moved, fsm.ReportRunning), report(gone, fsm.ReportRunning),
		}}})
		h.pass(5 * time.Second)
		require.Equal(t, fsm.Running, h.dispatcher(1).Phase)
		require.Equal(t, now.Epoch, h.dispatcher(1).Epoch, "the new owner keeps it")
		require.Zero(t, other.ordered()[orderKey{fsm.OrderStop, now}])
		for _, p := range []session.Pair{moved, gone} {
			require.Positive(t, back.ordered()[orderKey{fsm.OrderStop, p}], "%v", p)
		}
		require.Empty(t, back.held)
		require.GreaterOrEqual(t, h.leader.Counters().Strays, uint64(2))
	})
}

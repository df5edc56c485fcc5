package scheduler_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

const warmUpMS = 10_000

func (w *world) warmingWorker(name string) fsm.Incarnation {
	return w.must(&fsm.RegisterNode{
		Node: fsm.WorkerName("g", name), Group: "g", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1, WarmUpMS: warmUpMS,
	}).Facts.Incarnation
}

// Two shards start together on two workers, and only one of them ever finishes loading.
func TestAHangingStartEndsOnceAnotherWorkerHasDoneBetter(t *testing.T) {
	for name, c := range map[string]struct {
		hanging, otherRunsMS, canceledMS int
		leaves                           bool
	}{
		"overtaken in time":       {0, 1000, warmUpMS, false},
		"its worker shuts down":   {0, 1000, warmUpMS, true},
		"overtaken after timeout": {0, 12_000, 12_000 + warmUpMS, false},
		"the other began earlier": {1, 1000, 1000 + warmUpMS, false},
	} {
		w := newGroupWorld(t, 2)
		w.warmingWorker("a")
		w.warmingWorker("b")
		for _, p := range w.place(scheduler.Input{}).Proposals {
			w.mustPropose(p)
		}
		other, _ := w.s.Dispatcher(fsm.DispatcherID(2 - c.hanging))
		in := scheduler.Input{Leaving: func(n fsm.Node) bool { return c.leaves && n.Incarnation != other.Incarnation }}
		elapsedMS := 0
		for ; elapsedMS < 3*warmUpMS && !cancels(w.place(in)); elapsedMS += 200 {
			if elapsedMS == c.otherRunsMS {
				w.applyOrders(other.Incarnation)
			}
			w.wait(200)
		}
		require.InDelta(t, c.canceledMS, elapsedMS, 200, name)
	}
}

func cancels(plan scheduler.Plan) bool {
	for _, p := range plan.Proposals {
		if _, ok := p.Command.(*fsm.CancelOperator); ok {
			return true
		}
	}
	return false
}

func TestAShardOfALeavingWorkerDoesNotBackOffAfterACrashedWarmUp(t *testing.T) {
	w := newGroupWorld(t, 1)
	origin := w.warmingWorker("origin")
	w.scheduleFor(1000)
	w.warmingWorker("a")
	w.warmingWorker("b")
	move := func() (to fsm.Incarnation) {
		for _, p := range w.place(scheduler.Input{Leaving: func(n fsm.Node) bool { return n.Incarnation == origin }}).Proposals {
			w.mustPropose(p)
		}
		for op := range w.s.View().Operators() {
			to = op.ToIncarnation
		}
		return to
	}
	crashed, _ := w.s.NodeOf(move())
	w.wait(2000)
	w.must(&fsm.ExpireNode{Node: crashed.Name, Incarnation: crashed.Incarnation, ExpectTick: crashed.LastTick})
	require.Zero(t, move())
	w.wait(1000)
	require.NotZero(t, move())
}

package scheduler_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/scheduler"
	"github.com/weir-project/weir/fsm"
)

// Two shards start together on two workers, and only one of them ever finishes loading.
func TestAHangingStartEndsOnceAnotherWorkerHasDoneBetter(t *testing.T) {
	const timeoutMS = 10_000
	for name, c := range map[string]struct{ hanging, otherRunsMS, canceledMS int }{
		"overtaken in time":       {0, 1000, timeoutMS},
		"overtaken after timeout": {0, 12_000, 12_000 + timeoutMS},
		"the other began earlier": {1, 1000, 1000 + timeoutMS},
	} {
		w := newGroupWorld(t, 2)
		for _, worker := range []string{"a", "b"} {
			w.must(&fsm.RegisterNode{
				Node: fsm.WorkerName("g", worker), Group: "g", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1, WarmUpMS: timeoutMS,
			})
		}
		for _, p := range w.place(scheduler.Input{}).Proposals {
			w.mustPropose(p)
		}
		other, _ := w.s.Dispatcher(fsm.DispatcherID(2 - c.hanging))
		elapsedMS := 0
		for ; elapsedMS < 3*timeoutMS && !cancels(w.place(scheduler.Input{})); elapsedMS += 200 {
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

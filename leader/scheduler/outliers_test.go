package scheduler_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// A failover, a resize and a shutdown all place several shards in one plan.
func TestAWorkerOnTrialGetsOneOfManyShards(t *testing.T) {
	w := newGroupWorld(t, 8)
	sound, tried, ejected := w.worker("g", "a"), w.worker("g", "b"), w.worker("g", "c")
	for range 100 {
		w.scheduleWith(scheduler.Input{Outlier: func(inc fsm.Incarnation) (bool, bool) { return inc == ejected, inc == tried }})
		require.LessOrEqual(t, len(w.shardsOn(tried)), 1)
	}
	require.Len(t, w.shardsOn(tried), 1)
	require.Len(t, w.shardsOn(sound), 7)
}

func TestAWarmUpOnAnEjectedWorkerEndsIfAnotherHasRoom(t *testing.T) {
	w := newGroupWorld(t, 1)
	w.worker("g", "origin")
	w.scheduleFor(1000)
	w.warmingWorker("a")
	w.warmingWorker("b")
	w.must(&fsm.StartDrain{Node: "g/origin"})
	destination := func(isEjected func(fsm.Incarnation) bool) (to fsm.Incarnation, id fsm.OpID) {
		for range 3 {
			for _, p := range w.place(scheduler.Input{Outlier: func(inc fsm.Incarnation) (bool, bool) { return isEjected(inc), false }}).Proposals {
				w.mustPropose(p)
			}
			w.wait(200)
		}
		for op := range w.s.View().Operators() {
			require.True(t, op.Warming)
			return op.ToIncarnation, op.ID
		}
		require.Fail(t, "no move")
		return 0, 0
	}
	first, move := destination(func(fsm.Incarnation) bool { return false })
	_, same := destination(func(fsm.Incarnation) bool { return true })
	require.Equal(t, move, same, "no worker is better")
	second, _ := destination(func(inc fsm.Incarnation) bool { return inc == first })
	require.NotEqual(t, first, second)
}

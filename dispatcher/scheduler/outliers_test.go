package scheduler_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/scheduler"
	"github.com/weir-project/weir/fsm"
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

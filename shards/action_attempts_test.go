package shards_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// A handler returns nil when it is canceled, and so does Poll. An action in that style has not done its work.
func TestActionThatReturnsNilWhenItIsCanceledRunsAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, counts := shardstest.New(t), newCounters()
		attempts := make(chan string, 100)
		config := shards.Config{Group: "g", Count: 4, CheckpointEvery: time.Second}
		config.OnCheckpoint = func(ctx context.Context, _ *shards.Shard, b shards.Barrier) error {
			attempts <- b.Name
			<-ctx.Done()
			return nil
		}
		a, b := startPair(cluster, config, counts.handle)
		interrupted := <-attempts
		for _, to := range []*shardstest.Worker{a, b} { // one of them has the action
			for shard := range 4 {
				cluster.Move(strconv.Itoa(shard), to)
			}
		}
		require.Equal(t, interrupted, <-attempts)
	})
}

func TestTheIntervalsCheckpointsDoNotMakeAGroupForgetItsBarriers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		var actions atomic.Int32
		config := shards.Config{Group: "g", Count: 1, CheckpointEvery: time.Second}
		config.OnBarrier = func(context.Context, *shards.Shard, shards.Barrier) error {
			actions.Add(1)
			return nil
		}
		cluster.Start(config, newCounters().handle)
		for _, wait := range []time.Duration{3 * time.Second, (fsm.KeptGroupBarriers + 10) * time.Second} {
			time.Sleep(wait)
			b, err := cluster.Client().RequestBarrier(t.Context(), "g", "close-day")
			require.NoError(t, err)
			require.Len(t, b.GetArrivals(), 1)
			require.EqualValues(t, 1, actions.Load())
		}
	})
}

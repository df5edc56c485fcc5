package shards_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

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

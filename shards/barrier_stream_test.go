package shards_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// passingMarker returns a handler whose stream has only the marker v2. It then arrives at requested barriers.
func passingMarker(c *counters, passes *atomic.Int32) shards.Handler {
	return func(ctx context.Context, s *shards.Shard) error {
		if err := s.Arrive(ctx, "v2", c.valueOf(s)); err != nil {
			return err
		}
		passes.Add(1)
		return c.handle(ctx, s)
	}
}

func TestAShardPassesAMarkerWhoseRecordWasEvicted(t *testing.T) {
	for _, hasAction := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cluster, c, config := shardstest.New(t), newCounters(), shards.Config{Group: "g", Count: 4}
			if hasAction {
				config = c.config(actionOf(0))
			}
			var passes atomic.Int32
			_, b := startPair(cluster, config, passingMarker(c, &passes))
			_, err := cluster.Client().WaitBarrier(t.Context(), "g", "v2")
			require.NoError(t, err)
			for i := range fsm.KeptGroupBarriers {
				_, err := requestBarrier(t, cluster, fmt.Sprint(i))()
				require.NoError(t, err)
			}
			before := passes.Load()
			cluster.Move("0", b)
			time.Sleep(5 * time.Second)
			require.Equal(t, before+1, passes.Load(), "with an action: %v", hasAction)
		})
	}
}

func TestShardsMeetAgainIfTheStoreHasLostTheAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		var lose atomic.Bool
		startStreams(cluster, c.config(actionOf(0)), func(ctx context.Context, s *shards.Shard) {
			first := s.Arrive(ctx, "v2", c.valueOf(s))
			if time.Sleep(time.Second); !lose.Swap(true) {
				c.committed.Clear()
			}
			time.Sleep(time.Second)
			assert.NoError(t, errors.Join(first, s.Arrive(ctx, "v2", c.valueOf(s))))
		})()
		c.requireConsistent(t, 2)
	})
}

func TestAMarkerIsRefusedIfNothingCanSayThatItsActionHasCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, config := shardstest.New(t), newCounters().config(actionOf(0))
		config.BarrierCommitted = nil
		run := startStreams(cluster, config, func(ctx context.Context, s *shards.Shard) {
			isCanceled := errors.Is(s.Arrive(ctx, "late", nil), shards.ErrBarrierCanceled)
			assert.True(t, isCanceled, "a requested barrier needs no store")
			assert.ErrorContains(t, s.Arrive(ctx, "v2", nil), "set Config.BarrierCommitted")
		})
		_, err := requestBarrier(t, cluster, "late")()
		require.Equal(t, client.ReasonBarrierCanceled, client.Reason(err))
		run()
	})
}

func TestAnActionFailsWhileTheStoreDoesNotShowItsCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		config := c.config(actionOf(0))
		config.BarrierCommitted = newCounters().hasCommitted
		var passes atomic.Int32
		startPair(cluster, config, passingMarker(c, &passes))
		time.Sleep(20 * time.Second)
		g, err := cluster.Client().Group(t.Context(), "g", nil)
		require.NoError(t, err)
		require.Contains(t, g.GetBarrier().GetActor().GetFailure(), "BARRIER_ONCE_MISUSED")
		require.Zero(t, passes.Load())
	})
}

func TestARequestCannotReopenABarrierInTheStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		cluster.Start(shards.Config{Group: "g", Count: 2}, func(ctx context.Context, s *shards.Shard) error {
			if s.Name() == "0" {
				_ = s.Arrive(ctx, "v2", nil) // it misses its deadline
			}
			<-ctx.Done()
			return nil
		})
		cluster.Owner("g", "1")
		_, err := cluster.Client().WaitBarrier(t.Context(), "g", "v2")
		require.ErrorContains(t, err, "the shards open it again")
		_, err = requestBarrier(t, cluster, "v2")()
		require.ErrorContains(t, err, "--wait-only")
	})
}

func TestACheckpointWithTheNameOfAMarkerLetsNoShardPassIt(t *testing.T) {
	for _, readsBarriers := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cluster, atMarker := shardstest.New(t), map[string]time.Duration{"0": 10 * time.Second, "1": 30 * time.Second}
			var passes atomic.Int32
			cluster.Start(shards.Config{Group: "g", Count: 2}, func(ctx context.Context, s *shards.Shard) error {
				if readsBarriers || s.Name() == "1" {
					assert.NoError(t, s.Arrive(ctx, <-s.Barriers(), nil)) //nolint:testifylint // not the test's goroutine
				}
				time.Sleep(atMarker[s.Name()])
				assert.NoError(t, s.Arrive(ctx, "v2", nil)) //nolint:testifylint // not the test's goroutine
				passes.Add(1)
				<-ctx.Done()
				return nil
			})
			cluster.Owner("g", "1")
			_, err := cluster.Client().RequestCheckpoint(t.Context(), "g", "v2")
			require.NoError(t, err)
			time.Sleep(15 * time.Second)
			require.Zero(t, passes.Load())
			time.Sleep(20 * time.Second)
			require.EqualValues(t, 2, passes.Load())
		})
	}
}

func TestRegularBarriersDoNotHideAStuckHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, lifetimes := shardstest.New(t), make(chan time.Duration, 100)
		config := shards.Config{Group: "g", Count: 1, ProgressDeadline: 8 * time.Second}
		config.OnBarrier = func(ctx context.Context, s *shards.Shard, _ shards.Barrier) error {
			return actionOf(time.Second)(ctx, s)
		}
		cluster.Start(config, func(ctx context.Context, s *shards.Shard) error {
			for began := time.Now(); ; {
				select {
				case name := <-s.Barriers():
					_ = s.Arrive(ctx, name, nil)
				case <-ctx.Done():
					lifetimes <- time.Since(began)
					return nil
				}
			}
		})
		cluster.Owner("g", "0")
		for i := 0; i < 20 && len(lifetimes) == 0; i++ {
			_, err := requestBarrier(t, cluster, fmt.Sprint(i))()
			require.NoError(t, err)
			time.Sleep(time.Second)
		}
		require.NotEmpty(t, lifetimes)
		require.InDelta(t, 16, (<-lifetimes).Seconds(), 2, "it has waited for half of the time")
	})
}

func TestAWorkerWithoutTheActionLeavesACompletedMarkerToOneThatHasIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		var oldPasses, newPasses atomic.Int32
		cluster.Start(c.config(actionOf(0)), passingMarker(c, &newPasses))
		_, err := cluster.Client().WaitBarrier(t.Context(), "g", "v2")
		require.NoError(t, err)
		refusals := make(chan error, 100)
		startOld := func() *shardstest.Worker {
			return cluster.Start(shards.Config{Group: "g", Count: 4}, func(ctx context.Context, s *shards.Shard) error {
				err := passingMarker(c, &oldPasses)(ctx, s)
				refusals <- err
				<-ctx.Done() // as under Together, which starts a failed loop again
				return nil
			})
		}
		startOld()
		old := startOld()
		time.Sleep(time.Second)
		cluster.BeginMove("0", old)
		time.Sleep(3 * time.Second)
		require.Len(t, refusals, 1)
		require.ErrorContains(t, <-refusals, `the shard has found barrier "v2" again`)
		require.Zero(t, oldPasses.Load())
		require.EqualValues(t, 5, newPasses.Load(), "the shard is back on the worker that can ask the store")
	})
}

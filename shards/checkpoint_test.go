package shards_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// committer has the checkpoints whose action has succeeded.
type committer struct {
	mu   sync.Mutex
	done []shards.Barrier
}

func (c *committer) config(during func(context.Context, *shards.Shard) error) shards.Config {
	action := func(ctx context.Context, s *shards.Shard, b shards.Barrier) error {
		if err := during(ctx, s); err != nil {
			return err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.done = append(c.done, b)
		return nil
	}
	return shards.Config{Group: "g", Count: 4, OnCheckpoint: action, CheckpointEvery: time.Second}
}

func (c *committer) committed() []shards.Barrier {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.done)
}

func TestCheckpointsFollowTheirIntervalAndStopNobody(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, counts, commits := shardstest.New(t), newCounters(), &committer{}
		startPair(cluster, commits.config(actionOf(500*time.Millisecond)), counts.handle)
		time.Sleep(3 * time.Second)
		before, work := len(commits.committed()), counts.add("0", 0)
		time.Sleep(20 * time.Second)
		require.InDelta(t, 20, len(commits.committed())-before, 1)
		require.GreaterOrEqual(t, counts.add("0", 0)-work, 200)

		var last shards.Barrier
		for _, b := range commits.committed()[before:] {
			require.True(t, strings.HasPrefix(b.Name, "interval-"), b.Name)
			require.Greater(t, b.Name, last.Name)
			require.Greater(t, b.Token, last.Token)
			require.Len(t, b.Arrivals, 4)
			for _, a := range b.Arrivals {
				value, err := strconv.ParseInt(a.Value, 10, 64)
				require.NoError(t, err)
				require.GreaterOrEqual(t, value, b.Watermark)
			}
			last = b
		}
		require.Positive(t, last.Watermark)
	})
}

func TestCheckpointActionThatFailsStopsNobody(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, counts, commits := shardstest.New(t), newCounters(), &committer{}
		var isDown atomic.Bool
		isDown.Store(true)
		a, b := startPair(cluster, commits.config(func(context.Context, *shards.Shard) error {
			if isDown.Load() {
				return errors.New("the store is down")
			}
			return nil
		}), counts.handle)
		counts.requireWorking(t)
		for _, to := range []*shardstest.Worker{a, b} { // one of them has the action
			for shard := range 4 {
				cluster.Move(strconv.Itoa(shard), to)
			}
		}
		counts.requireWorking(t)
		require.Empty(t, commits.committed())
		isDown.Store(false)
		time.Sleep(10 * time.Second)
		require.Greater(t, len(commits.committed()), 2)
	})
}

func TestCheckpointActionThatHangsHoldsNoMoveAndNoLaterCheckpoint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, counts, commits := shardstest.New(t), newCounters(), &committer{}
		var hangs atomic.Bool
		hangs.Store(true)
		released := make(chan struct{})
		defer close(released)
		a, b := startPair(cluster, commits.config(func(context.Context, *shards.Shard) error {
			if hangs.Load() {
				<-released
			}
			return nil
		}), counts.handle)
		counts.requireWorking(t)
		began := time.Now()
		for _, to := range []*shardstest.Worker{a, b} {
			for shard := range 4 {
				cluster.Move(strconv.Itoa(shard), to)
			}
		}
		require.Less(t, time.Since(began), 15*time.Second)

		time.Sleep(time.Minute)
		group, err := cluster.Client().Group(t.Context(), "g", nil)
		require.NoError(t, err)
		require.Len(t, group.GetConcerns(), 1)
		require.Equal(t, "CHECKPOINT_OVERDUE", group.GetConcerns()[0].GetReason())
		hangs.Store(false)
		canceled, err := cluster.Client().CancelBarrier(t.Context(), "g", group.GetBarrier().GetName(), true)
		require.NoError(t, err)
		require.Equal(t, "on_request", canceled.GetCancelCode())
		counts.requireWorking(t)
		require.Greater(t, len(commits.committed()), 2)
	})
}

// Either kind alone would keep a barrier open all the time.
func TestCheckpointsAndRequestsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, counts, commits := shardstest.New(t), newCounters(), &committer{}
		config := commits.config(actionOf(1200 * time.Millisecond))
		config.OnBarrier = counts.config(actionOf(1200 * time.Millisecond)).OnBarrier
		startPair(cluster, config, counts.handle)
		time.Sleep(5 * time.Second)
		before := len(commits.committed())
		for i := range 10 {
			_, err := requestBarrier(t, cluster, strconv.Itoa(i))()
			require.NoError(t, err)
		}
		counts.requireConsistent(t, 10)
		require.GreaterOrEqual(t, len(commits.committed())-before, 9)
	})
}

func TestCheckpointValuesCoverEachKeyOnceDuringResizes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, commits := shardstest.New(t), &committer{}
		config := commits.config(actionOf(300 * time.Millisecond))
		config.Resizable = true
		startPair(cluster, config, func(ctx context.Context, s *shards.Shard) error {
			for actionOf(time.Duration(1+s.Keys().Number%4)*300*time.Millisecond)(ctx, s) == nil {
				select {
				case name := <-s.Barriers():
					if err := s.Arrive(ctx, name, func(context.Context) (string, error) { return strings.Repeat("v", 4096), nil }); err != nil {
						return err
					}
				default:
				}
			}
			return nil
		})
		for _, count := range []int{16, 2, 8, 4} {
			cluster.Resize("g", count)
			time.Sleep(5300 * time.Millisecond)
		}
		sizes := map[int]bool{}
		for _, b := range commits.committed() {
			sizes[len(b.Arrivals)] = true
			for key := range 16 {
				owners := slices.DeleteFunc(slices.Clone(b.Arrivals), func(a shards.Arrival) bool { return a.Shard != strconv.Itoa(key%a.Count) })
				require.Len(t, owners, 1, "key %d at %s", key, b.Name)
				require.Len(t, owners[0].Value, 4096)
			}
		}
		require.GreaterOrEqual(t, len(sizes), 4)
	})
}

func TestCheckpointsWaitForAWorkerWithTheirAction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, counts, commits := shardstest.New(t), newCounters(), &committer{}
		config := commits.config(actionOf(0))
		first := cluster.Start(config, counts.handle)
		cluster.Start(shards.Config{Group: "g", Count: 4}, counts.handle)
		time.Sleep(5 * time.Second)
		require.NoError(t, first.Stop())
		counts.requireWorking(t)
		_, err := cluster.Client().RequestCheckpoint(t.Context(), "g", "mine")
		require.ErrorContains(t, err, "none of its live workers has it")

		cluster.Start(config, counts.handle)
		time.Sleep(5 * time.Second)
		mine, err := cluster.Client().RequestCheckpoint(t.Context(), "g", "mine")
		require.NoError(t, err)
		require.True(t, mine.GetCheckpoint())
		require.True(t, slices.ContainsFunc(commits.committed(), func(b shards.Barrier) bool { return b.Name == "mine" }))
	})
}

func TestCheckpointsDoNotHideABarrierThatHasTimedOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, counts, commits := shardstest.New(t), newCounters(), &committer{}
		startPair(cluster, commits.config(actionOf(0)), func(ctx context.Context, s *shards.Shard) error {
			for {
				select {
				case <-ctx.Done():
					return nil
				case name := <-s.Barriers():
					if name != "ignored" {
						_ = s.Arrive(ctx, name, counts.valueOf(s)) // it fails only at the end of the test
					}
				}
			}
		})
		_, err := cluster.Client().OpenBarrier(t.Context(), &weirv1.RequestBarrierRequest{Group: "g", Name: "ignored", TimeoutMs: 3000})
		require.NoError(t, err)
		before := len(commits.committed())
		time.Sleep(20 * time.Second)
		require.Greater(t, len(commits.committed()), before+5)
		g, err := cluster.Client().Group(t.Context(), "g", nil)
		require.NoError(t, err)
		require.Len(t, g.GetConcerns(), 1)
		require.Equal(t, "BARRIER_TIMED_OUT", g.GetConcerns()[0].GetReason())
	})
}

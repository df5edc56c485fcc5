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

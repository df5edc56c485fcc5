package shards_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// every returns a handler that takes one step per second.
func every(step func(*shards.Shard)) shards.Handler {
	return func(ctx context.Context, s *shards.Shard) error {
		for {
			step(s)
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(time.Second):
			}
		}
	}
}

func TestHandlerThatMissesItsDeadlineIsReportedAndRestarted(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var r recorder
		c.CreateGroup("g", "progress", "load", "stuck")
		c.Start(shards.Config{Group: "g", Lease: 10 * time.Second, ProgressDeadline: 3 * time.Second},
			r.record(func(ctx context.Context, s *shards.Shard) error {
				switch s.Name() {
				case "progress":
					return every((*shards.Shard).Progress)(ctx, s)
				case "load":
					return every(func(s *shards.Shard) { s.AddLoad(1) })(ctx, s)
				}
				time.Sleep(1500 * time.Millisecond)
				s.Progress()
				<-ctx.Done()
				time.Sleep(2 * time.Second)
				return shards.Fatal(errors.New("read the queue: interrupted"))
			}))
		c.Owner("g", "stuck")
		time.Sleep(time.Until(r.of("stuck")[0].began.Add(4490 * time.Millisecond)))
		require.Empty(t, progress(t, c, "stuck").GetStallReason())
		time.Sleep(20 * time.Millisecond)
		require.Equal(t, "HANDLER_STUCK", progress(t, c, "stuck").GetStallReason(), "without waiting for a periodic heartbeat")

		time.Sleep(3 * time.Second)
		require.Len(t, r.of("stuck"), 2)
		require.Equal(t, "HANDLER_RETRYING", progress(t, c, "stuck").GetStallReason(), "until the successor's first progress")
		require.ErrorIs(t, r.of("stuck")[0].cause, shards.ErrNoProgress)
		require.EqualValues(t, 1, status(t, c, "stuck").GetFailures())
		require.Equal(t, "HANDLER_STUCK", status(t, c, "stuck").GetReason())
		require.Contains(t, status(t, c, "stuck").GetDetail(), "no progress for 3s and was canceled: read the queue")
		require.Len(t, r.of("progress"), 1)
		require.Len(t, r.of("load"), 1)
	})
}

func TestProcessHandsOverAllOtherShardsBeforeItExits(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var r recorder
		exited := make(chan time.Time, 1)
		process := &shards.Process{Exit: func(error) { exited <- time.Now() }}
		c.CreateGroup("g", "hung", "0", "2")
		c.CreateGroup("other", "3")
		hanging := c.Config(shards.Config{Group: "g", Lease: 10 * time.Second, ProgressDeadline: 5 * time.Second, Process: process})
		background(t, hanging, r.record(func(ctx context.Context, s *shards.Shard) error {
			if s.Name() == "hung" {
				return idle(t.Context(), s)
			}
			_ = every((*shards.Shard).Progress)(ctx, s)
			return slowToStop(ctx, s)
		}))
		bystander := background(t, c.Config(shards.Config{Group: "other", Process: process}), r.record(slowToStop))
		time.Sleep(time.Second)
		c.Start(group(0), r.record(idle))
		c.Start(shards.Config{Group: "other"}, r.record(idle))
		hung := r.of("hung")[0].began.Add(5*time.Second + shards.DefaultStopGrace)

		time.Sleep(time.Until(hung.Add(time.Second)))
		_, err := c.Client().ChangeShards(t.Context(), &weirv1.ChangeShardsRequest{Group: "g", Add: []string{"new"}})
		require.NoError(t, err)
		late := background(t, c.Config(shards.Config{Group: "late", Count: 1, Process: process}), idle)
		exit := <-exited
		require.WithinRange(t, exit, hung.Add(3*time.Second), hung.Add(3200*time.Millisecond), "after the slowest handler")
		time.Sleep(time.Second)
		for _, name := range []string{"0", "2", "3"} {
			calls := r.of(name)
			require.Len(t, calls, 2, name)
			require.NotErrorIs(t, calls[0].cause, shards.ErrNotOwner)
			require.WithinRange(t, calls[1].began, calls[0].ended, calls[0].ended.Add(300*time.Millisecond))
		}
		require.Len(t, r.of("new"), 1)
		require.NoError(t, r.of("new")[0].Check())
		require.ErrorContains(t, <-bystander, "HANDLER_HUNG")
		require.ErrorContains(t, <-late, "HANDLER_HUNG")

		require.Len(t, r.of("hung"), 1, "the shard moves only when the lease has expired")
		time.Sleep(11 * time.Second)
		require.Len(t, r.of("hung"), 2)
		require.ErrorIs(t, r.of("hung")[0].Check(), shards.ErrNotOwner)
	})
}

func TestExitWaitsForTheLeaderToReleaseTheOtherShards(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		exited := make(chan error, 1)
		config := c.Config(shards.Config{Group: "g", Count: 300, Process: &shards.Process{Exit: func(err error) { exited <- err }}})
		config.ProgressDeadline = 2 * time.Second
		background(t, config, func(ctx context.Context, s *shards.Shard) error {
			if s.Name() == "0" {
				return idle(t.Context(), s)
			}
			return every((*shards.Shard).Progress)(ctx, s)
		})
		require.ErrorContains(t, <-exited, `shard "0"`)
		for s, err := range c.Client().Shards(t.Context(), &weirv1.ListShardsRequest{Group: "g"}) {
			require.NoError(t, err)
			require.Equal(t, s.GetName() == "0", s.GetNode() != "", s.GetName())
			require.Zero(t, s.GetFailures())
		}
	})
}

func TestOwnAbortLeavesTheOtherShardsRunning(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var r recorder
		aborted := make(chan error, 1)
		config := shards.Config{Group: "g", Count: 2, ProgressDeadline: 2 * time.Second, Abort: func(err error) { aborted <- err }}
		c.Start(config, r.record(func(ctx context.Context, s *shards.Shard) error {
			if s.Name() == "0" {
				return idle(t.Context(), s)
			}
			return every((*shards.Shard).Progress)(ctx, s)
		}))
		require.ErrorContains(t, <-aborted, `shard "0"`)
		time.Sleep(30 * time.Second)
		require.Equal(t, "HANDLER_HUNG", progress(t, c, "0").GetStallReason())
		require.Len(t, r.of("1"), 1)
		require.NoError(t, r.of("1")[0].Check())
	})
}

func TestHandlerThatKeepsFailingWithoutProgressIsStalled(t *testing.T) {
	for name, test := range map[string]struct {
		reportsProgress bool
		recovered       shards.Handler
		within          time.Duration
	}{
		"until its first progress":      {true, every((*shards.Shard).Progress), 15 * time.Second},
		"until it has run for a minute": {true, idle, 75 * time.Second},
		"unless no handler reports any": {false, idle, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
				var recovered atomic.Bool
				c.Start(shards.Config{Group: "g", Count: 2, Lease: 10 * time.Second}, func(ctx context.Context, s *shards.Shard) error {
					switch {
					case s.Name() == "1" && test.reportsProgress:
						s.AddLoad(1)
					case s.Name() == "0" && recovered.Load():
						return test.recovered(ctx, s)
					case s.Name() == "0":
						time.Sleep(4 * time.Second)
						return errors.New("connect: timeout")
					}
					return idle(ctx, s)
				})
				time.Sleep(4500 * time.Millisecond)
				for range 100 {
					c.Owner("g", "0")
					stall := progress(t, c, "0")
					require.Equal(t, test.reportsProgress, stall.GetStallReason() == "HANDLER_RETRYING")
					time.Sleep(110 * time.Millisecond)
				}
				recovered.Store(true)
				time.Sleep(test.within)
				c.Owner("g", "0")
				require.Empty(t, progress(t, c, "0").GetStallReason())
			})
		})
	}
}

// The deadline is as long as the time after which a shard's failures are forgotten, and a worker knows only of its own.
func TestAStuckShardStaysReportedWhileItMovesFromWorkerToWorker(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		var recovered atomic.Bool
		for range 5 {
			c.Start(shards.Config{Group: "g", Count: 5, Lease: 10 * time.Second, ProgressDeadline: 70 * time.Second},
				func(ctx context.Context, s *shards.Shard) error {
					if s.Name() == "0" && !recovered.Load() {
						return idle(ctx, s)
					}
					return every((*shards.Shard).Progress)(ctx, s)
				})
		}
		health := func() string {
			g, err := c.Client().Group(t.Context(), "g", nil)
			require.NoError(t, err)
			return g.GetHealth()
		}
		time.Sleep(100 * time.Second) // the workers have joined, and the first deadline has passed
		for second := 0; second < 300; second += 5 {
			time.Sleep(5 * time.Second)
			require.NotEqual(t, "ok", health(), "after %d s", second)
		}
		recovered.Store(true)
		time.Sleep(140 * time.Second)
		require.Equal(t, "ok", health())
	})
}

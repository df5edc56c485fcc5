package shards_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// counters is a pipeline whose shards each count up in a shared store, and arrive with their count.
type counters struct {
	mu     sync.Mutex
	counts map[string]int
	// actions has what each attempt of the action was given, and what it found in the store when it ended.
	actions [][2]map[string]int
	// deaf has the digits of the shards that do not arrive. A change takes effect at a shard's next step.
	deaf atomic.Value
	// committed has the names of the barriers whose action has succeeded.
	committed sync.Map
}

func newCounters() *counters { return &counters{counts: map[string]int{}} }

func (c *counters) add(shard string, n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[shard] += n
	return c.counts[shard]
}

func (c *counters) valueOf(s *shards.Shard) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return strconv.Itoa(c.add(s.Name(), 0)), nil }
}

func (c *counters) hasCommitted(_ context.Context, _ *shards.Shard, name string) (bool, error) {
	_, found := c.committed.Load(name)
	return found, nil
}

func (c *counters) handle(ctx context.Context, s *shards.Shard) error {
	defer func() { // a flush, which must not happen after an arrival
		if s.Check() == nil {
			c.add(s.Name(), 1)
		}
	}()
	for {
		s.Advance(int64(c.add(s.Name(), 1)))
		s.Progress()
		barriers := s.Barriers()
		if deaf, _ := c.deaf.Load().(string); strings.Contains(deaf, s.Name()) {
			barriers = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(100 * time.Millisecond):
		case name := <-barriers:
			if err := s.Arrive(ctx, name, c.valueOf(s)); err != nil && !errors.Is(err, shards.ErrBarrierCanceled) {
				return err
			}
		}
	}
}

// config returns a worker whose action calls during.
func (c *counters) config(during func(context.Context, *shards.Shard) error) shards.Config {
	action := func(ctx context.Context, s *shards.Shard, b shards.Barrier) error {
		err := during(ctx, s)
		if err == nil {
			c.committed.Store(b.Name, true)
		}
		given, stored := map[string]int{}, map[string]int{}
		for _, a := range b.Arrivals {
			given[a.Shard], _ = strconv.Atoi(a.Value)
			stored[a.Shard] = c.add(a.Shard, 0)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.actions = append(c.actions, [2]map[string]int{given, stored})
		return err
	}
	return shards.Config{Group: "g", Count: 4, OnBarrier: action, BarrierCommitted: c.hasCommitted}
}

func (c *counters) requireConsistent(t *testing.T, attempts int) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	require.Len(t, c.actions, attempts)
	for _, action := range c.actions {
		require.Len(t, action[0], 4)
		require.Equal(t, action[0], action[1], "the store has changed since the arrivals")
	}
}

func (c *counters) requireWorking(t *testing.T) {
	t.Helper()
	time.Sleep(5 * time.Second)
	for shard := range 4 {
		before := c.add(strconv.Itoa(shard), 0)
		time.Sleep(time.Second)
		require.Greater(t, c.add(strconv.Itoa(shard), 0), before, "shard %d", shard)
	}
}

func actionOf(d time.Duration) func(context.Context, *shards.Shard) error {
	return func(ctx context.Context, _ *shards.Shard) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// startPair puts the shards 0 and 1 on one worker, and 2 and 3 on another.
func startPair(cluster *shardstest.Cluster, config shards.Config, handler shards.Handler) (a, b *shardstest.Worker) {
	a, b = cluster.Start(config, handler), cluster.Start(config, handler)
	for shard, to := range []*shardstest.Worker{a, a, b, b} {
		cluster.Move(strconv.Itoa(shard), to)
	}
	return a, b
}

// requestBarrier returns a function that waits for the result.
func requestBarrier(t *testing.T, cluster *shardstest.Cluster, name string) func() (*weirv1.GroupBarrier, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	t.Cleanup(cancel)
	var barrier *weirv1.GroupBarrier
	var err error
	var request sync.WaitGroup
	request.Go(func() { barrier, err = cluster.Client().RequestBarrier(ctx, "g", name) })
	return func() (*weirv1.GroupBarrier, error) {
		request.Wait()
		return barrier, err
	}
}

func TestAnActionSeesEveryShardAtItsValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		config := c.config(actionOf(10 * time.Second))
		config.ProgressDeadline = time.Second
		startPair(cluster, config, c.handle)
		for _, name := range []string{"one", "two", "one"} {
			barrier, err := requestBarrier(t, cluster, name)()
			require.NoError(t, err)
			require.Len(t, barrier.GetArrivals(), 4)
		}
		c.requireConsistent(t, 2)
		c.requireWorking(t)
	})
}

func TestAShardThatMovesDuringAnActionDoesNoWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c, actor := shardstest.New(t), newCounters(), make(chan string, 1)
		a, b := startPair(cluster, c.config(func(ctx context.Context, s *shards.Shard) error {
			actor <- s.Name()
			return actionOf(time.Minute)(ctx, s)
		}), c.handle)
		wait := requestBarrier(t, cluster, "one")
		if <-actor < "2" {
			cluster.Move("3", a)
		} else {
			cluster.Move("0", b)
		}
		_, err := wait()
		require.NoError(t, err)
		c.requireConsistent(t, 1)
		c.requireWorking(t)
	})
}

func TestAHeldSuccessorRunsTheActionOfALostOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c, began := shardstest.New(t), newCounters(), make(chan struct{}, 2)
		config := c.config(func(ctx context.Context, s *shards.Shard) error {
			began <- struct{}{}
			return actionOf(time.Minute)(ctx, s)
		})
		only := cluster.Start(config, c.handle)
		cluster.Owner("g", "3")
		wait := requestBarrier(t, cluster, "one")
		<-began
		cluster.Start(config, c.handle)
		only.CutLease()
		_, err := wait()
		require.NoError(t, err)
		c.requireConsistent(t, 2)
		c.requireWorking(t)
	})
}

func TestASuccessorArrivesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		_, b := startPair(cluster, c.config(actionOf(0)), c.handle)
		c.deaf.Store("2")
		time.Sleep(time.Second)
		wait := requestBarrier(t, cluster, "one")
		time.Sleep(20 * time.Second) // after so late a shard, the others wait long enough for the move
		c.deaf.Store("23")           // or both could arrive before shard 3 has taken its next step
		time.Sleep(time.Second)
		c.deaf.Store("3")
		time.Sleep(3 * time.Second)
		first := c.add("0", 0)
		cluster.Move("0", b)
		time.Sleep(3 * time.Second)
		c.deaf.Store("")
		_, err := wait()
		require.NoError(t, err)
		c.requireConsistent(t, 1)
		require.Equal(t, first+1, c.actions[0][0]["0"], "the successor takes one step, and its predecessor has flushed nothing")
	})
}

func TestTheDeadlineReleasesTheOtherShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		c.deaf.Store("3")
		startPair(cluster, c.config(actionOf(0)), c.handle)
		_, err := requestBarrier(t, cluster, "one")()
		require.ErrorContains(t, err, "such as shard 3")
		c.requireWorking(t)
		c.deaf.Store("")
		_, err = requestBarrier(t, cluster, "one")()
		require.NoError(t, err)
		c.requireConsistent(t, 1)
	})
}

func TestAnActionIsRepeatedUntilItSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c, attempts := shardstest.New(t), newCounters(), 0
		startPair(cluster, c.config(func(context.Context, *shards.Shard) error {
			switch attempts++; attempts {
			case 1:
				panic("once")
			case 2:
				return errors.New("twice")
			}
			return nil
		}), c.handle)
		_, err := requestBarrier(t, cluster, "one")()
		require.NoError(t, err)
		c.requireConsistent(t, 2) // the panic has recorded nothing
	})
}

// startStreams starts four idle shards. The function that it returns makes each owner call read once, and waits for them.
func startStreams(cluster *shardstest.Cluster, config shards.Config, read func(context.Context, *shards.Shard)) (run func()) {
	turns := make(chan struct{})
	var readers sync.WaitGroup
	startPair(cluster, config, func(ctx context.Context, s *shards.Shard) error {
		select {
		case <-turns:
			read(ctx, s)
			readers.Done()
			<-ctx.Done()
		case <-ctx.Done():
		}
		return nil
	})
	return func() {
		readers.Add(4)
		for range 4 {
			turns <- struct{}{}
		}
		readers.Wait()
	}
}

// A client learns of a barrier's end before the workers can report their marker again.
func TestRequestsWithoutAPauseLeaveAMarkerItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		config := c.config(actionOf(300 * time.Millisecond))
		config.OnCheckpoint, config.CheckpointEvery = (&committer{}).config(actionOf(1200*time.Millisecond)).OnCheckpoint, time.Second
		var reachesMarker atomic.Bool
		var passed atomic.Int32
		startPair(cluster, config, func(ctx context.Context, s *shards.Shard) error {
			for !reachesMarker.Load() && actionOf(50*time.Millisecond)(ctx, s) == nil {
				select {
				case name := <-s.Barriers():
					if err := s.Arrive(ctx, name, nil); err != nil {
						return err
					}
				default:
				}
			}
			if s.Arrive(ctx, "marker", nil) == nil {
				passed.Add(1)
			}
			<-ctx.Done()
			return nil
		})
		for i := 0; passed.Load() == 0; i++ {
			require.Less(t, i, 6, "requests have completed while the shards waited at the marker")
			reachesMarker.Store(i >= 2)
			if _, err := requestBarrier(t, cluster, strconv.Itoa(i))(); err != nil {
				require.ErrorContains(t, err, "has barrier marker open")
				time.Sleep(time.Second)
			}
		}
		require.EqualValues(t, 4, passed.Load())
	})
}

func TestShardsMeetAtBarriersInTheirStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		startStreams(cluster, c.config(actionOf(time.Second)), func(ctx context.Context, s *shards.Shard) {
			for _, marker := range []int{1, 2, 1} { // the last is a replay
				time.Sleep(time.Duration(s.Keys().Number) * time.Second)
				assert.Empty(t, s.Barriers(), "a barrier that another shard has found is not due yet")
				c.add(s.Name(), 10)
				assert.NoError(t, s.Arrive(ctx, fmt.Sprint("ddl-", marker), c.valueOf(s)))
			}
		})()
		c.requireConsistent(t, 2)
	})
}

func TestARequestedBarrierDoesNotDeadlockWithOneInTheStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		run := startStreams(cluster, c.config(actionOf(0)), func(ctx context.Context, s *shards.Shard) {
			c.add(s.Name(), 1)
			assert.NoError(t, s.Arrive(ctx, "found", c.valueOf(s)))
		})
		wait := requestBarrier(t, cluster, "requested")
		time.Sleep(time.Second)
		began := time.Now()
		run()
		require.Less(t, time.Since(began), 100*time.Millisecond, "no step waits for a retransmission")
		_, err := wait()
		require.NoError(t, err)
		c.requireConsistent(t, 2)
	})
}

func TestAHandlerThatStopsWaitingLosesItsShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, checks := shardstest.New(t), make(chan error, 1)
		var once sync.Once
		cluster.Start(shards.Config{Group: "g", Count: 2}, func(ctx context.Context, s *shards.Shard) error {
			if s.Name() == "0" {
				once.Do(func() {
					impatient, cancel := context.WithTimeout(ctx, 5*time.Second)
					defer cancel()
					checks <- s.Arrive(impatient, "found", nil)
					checks <- s.Check()
				})
			}
			<-ctx.Done()
			return nil
		})
		require.ErrorIs(t, <-checks, context.DeadlineExceeded)
		require.ErrorIs(t, <-checks, shards.ErrNotOwner)
	})
}

func TestTheWatermarkIsTheLowestNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		var numbers [4]atomic.Int64
		_, b := startPair(cluster, shards.Config{Group: "g", Count: 4}, func(ctx context.Context, s *shards.Shard) error {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				s.Advance(numbers[s.Keys().Number].Load())
			}
			return nil
		})
		after := func(values ...int64) int64 {
			for i, v := range values {
				numbers[i].Store(v)
			}
			time.Sleep(5 * time.Second)
			watermark, err := cluster.Client().Watermark(t.Context(), "g")
			require.NoError(t, err)
			return watermark
		}
		require.Zero(t, after(5, 6, 7, 0))
		require.EqualValues(t, 5, after(5, 6, 7, 8))
		require.EqualValues(t, 6, after(50, -1, 70, 80))
		cluster.Move("1", b)
		require.EqualValues(t, 6, after(50, 2, 70, 80), "a successor with a lower number holds it")
		require.EqualValues(t, 50, after(50, 60, 70, 80))
	})
}

package shards_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

func TestEachHolderOfAnActionGetsAHigherToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c, attempts := shardstest.New(t), newCounters(), make(chan shards.Barrier, 8)
		var calls atomic.Int32
		config := shards.Config{Group: "g", Count: 4, OnBarrier: func(ctx context.Context, _ *shards.Shard, b shards.Barrier) error {
			attempts <- b
			switch calls.Add(1) {
			case 1:
				return errors.New("the store is down")
			case 2:
				<-ctx.Done()
			}
			return ctx.Err()
		}}
		lost := cluster.Start(config, c.handle)
		time.Sleep(5 * time.Second)
		wait := requestBarrier(t, cluster, "one")
		first, repeated := <-attempts, <-attempts
		cluster.Start(config, c.handle)
		lost.CutLease()
		_, err := wait()
		require.NoError(t, err)
		_, err = requestBarrier(t, cluster, "two")()
		require.NoError(t, err)
		takenOver, next := <-attempts, <-attempts

		assert.Equal(t, first, repeated)
		assert.Greater(t, takenOver.Token, first.Token)
		assert.Greater(t, next.Token, takenOver.Token)
		assert.Equal(t, []uint64{1, 1, 2}, []uint64{first.Sequence, takenOver.Sequence, next.Sequence})
		assert.Positive(t, first.Watermark)
		assert.Equal(t, first.Watermark, takenOver.Watermark)
	})
}

func TestAShardMovesToTheWorkerThatHasTheAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c, began := shardstest.New(t), newCounters(), make(chan struct{}, 2)
		config := c.config(func(ctx context.Context, s *shards.Shard) error {
			began <- struct{}{}
			return actionOf(time.Minute)(ctx, s)
		})
		lost := cluster.Start(config, c.handle)
		cluster.Owner("g", "3")
		wait := requestBarrier(t, cluster, "one")
		<-began
		old := cluster.Start(shards.Config{Group: "g", Count: 4}, c.handle)
		lost.CutLease()
		time.Sleep(30 * time.Second)
		require.Same(t, old, cluster.Owner("g", "0"))
		cluster.Start(config, c.handle)
		_, err := wait()
		require.NoError(t, err)
		c.requireConsistent(t, 2)
	})
}

func concernsOf(t *testing.T, cluster *shardstest.Cluster) map[string]*weirv1.Concern {
	t.Helper()
	group, err := cluster.Client().Group(t.Context(), "g", nil)
	require.NoError(t, err)
	concerns := map[string]*weirv1.Concern{}
	for _, c := range group.GetConcerns() {
		concerns[c.GetReason()] = c
	}
	return concerns
}

func TestHealthSaysWhatBlocksBarriersUntilThatEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		var isFixed atomic.Bool
		cluster.CreateGroup("g", "good")
		cluster.Start(shards.Config{Group: "g"}, func(ctx context.Context, s *shards.Shard) error {
			if s.Name() == "bad" && !isFixed.Load() {
				return errors.New("bad row")
			}
			return c.handle(ctx, s)
		})
		groups := weirv1.NewGroupsClient(cluster.Client())
		_, err := requestBarrier(t, cluster, "one")()
		require.NoError(t, err)
		time.Sleep(3 * time.Second)

		_, err = groups.ChangeShards(t.Context(), &weirv1.ChangeShardsRequest{Group: "g", Add: []string{"bad"}})
		require.NoError(t, err)
		barrier, err := requestBarrier(t, cluster, "two")()
		require.ErrorContains(t, err, "shard bad kept failing")
		require.Equal(t, "shard_failing", barrier.GetCancelCode())
		require.Less(t, barrier.GetOpenMs(), uint64(10_000))
		for range 100 {
			time.Sleep(300 * time.Millisecond)
			require.Contains(t, concernsOf(t, cluster)["BARRIER_BLOCKED"].GetDetail(), "shard bad keeps failing")
		}

		_, err = groups.ChangeShards(t.Context(), &weirv1.ChangeShardsRequest{Group: "g", Park: []string{"bad"}})
		require.NoError(t, err)
		time.Sleep(3 * time.Second)
		require.Contains(t, concernsOf(t, cluster)["BARRIER_BLOCKED"].GetDetail(), "shard bad is parked")
		require.Contains(t, concernsOf(t, cluster), "WATERMARK_HELD")

		isFixed.Store(true)
		_, err = groups.ResumeGroup(t.Context(), &weirv1.ResumeGroupRequest{Name: "g", Shards: []string{"bad"}})
		require.NoError(t, err)
		_, err = requestBarrier(t, cluster, "two")()
		require.NoError(t, err)
		time.Sleep(3 * time.Second)
		require.Empty(t, concernsOf(t, cluster))
	})
}

func TestAFailingShardDoesNotHoldABarrierInTheStreamSilently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		cluster.Start(shards.Config{Group: "g", Count: 4}, func(ctx context.Context, s *shards.Shard) error {
			if s.Name() == "2" {
				return errors.New("bad row")
			}
			return s.Arrive(ctx, "v2", nil)
		})
		time.Sleep(8 * time.Second)
		waiting := concernsOf(t, cluster)["BARRIER_WAITING"]
		require.Contains(t, waiting.GetDetail(), "shard 2")
		require.Equal(t, weirv1.Severity_SEVERITY_ACTION_REQUIRED, waiting.GetSeverity())
	})
}

// Each new shard needs a moment for its first number, which is the time at which it was added.
func TestTheWatermarkAdvancesWhileShardsComeAndGo(t *testing.T) {
	requireWatermarkAdvances(t, shards.Config{Group: "g"}, 200)
}

func TestTheWatermarkAdvancesWhileShardsComeAndGoDuringACheckpointsAction(t *testing.T) {
	action := func(ctx context.Context, _ *shards.Shard, _ shards.Barrier) error {
		<-ctx.Done()
		return ctx.Err()
	}
	requireWatermarkAdvances(t, shards.Config{Group: "g", OnCheckpoint: action, CheckpointEvery: time.Second}, 70)
}

func TestAShardThatWaitsForTheFirstWatermarkRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		cluster.CreateGroup("g", "quick", "silent")
		var starts atomic.Int32
		cluster.Start(shards.Config{Group: "g"}, func(ctx context.Context, s *shards.Shard) error {
			starts.Add(1)
			if s.Name() == "quick" {
				s.Advance(1)
			}
			<-ctx.Done()
			return nil
		})
		cluster.Owner("g", "silent")
		time.Sleep(1500 * time.Millisecond)
		_, err := cluster.Client().SetShards(t.Context(), "g", []string{"new"})
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		require.EqualValues(t, 2, starts.Load(), "the new shard is not held back")
		require.Empty(t, concernsOf(t, cluster))
		cluster.Owner("g", "new")
	})
}

func TestAShardThatIsAddedToAWorkingGroupRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		cluster.CreateGroup("g", "first")
		cluster.Start(shards.Config{Group: "g"}, func(ctx context.Context, _ *shards.Shard) error {
			<-ctx.Done()
			return nil
		})
		time.Sleep(10 * time.Second)
		for i := range 20 {
			change := &weirv1.ChangeShardsRequest{Group: "g", Add: []string{strconv.Itoa(i)}}
			_, err := weirv1.NewGroupsClient(cluster.Client()).ChangeShards(t.Context(), change)
			require.NoError(t, err)
			require.Empty(t, concernsOf(t, cluster))
			time.Sleep(70 * time.Millisecond)
		}
	})
}

func TestNewShardsDoNotWaitForAWatermarkThatCannotRise(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		cluster.CreateGroup("g", "idle")
		cluster.Start(shards.Config{Group: "g"}, func(ctx context.Context, s *shards.Shard) error {
			s.Advance(7)
			<-ctx.Done()
			return nil
		})
		time.Sleep(10 * time.Second)
		for i := range 5 {
			began := time.Now()
			change := &weirv1.ChangeShardsRequest{Group: "g", Add: []string{strconv.Itoa(i)}}
			_, err := weirv1.NewGroupsClient(cluster.Client()).ChangeShards(t.Context(), change)
			require.NoError(t, err)
			cluster.Owner("g", strconv.Itoa(i))
			require.Less(t, time.Since(began), 4*time.Second)
		}
	})
}

func TestHealthReportsAWatermarkThatMovesKeepFromRising(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		a, b := startPair(cluster, shards.Config{Group: "g", Count: 4}, func(ctx context.Context, s *shards.Shard) error {
			if actionOf(3*time.Second)(ctx, s) == nil {
				s.Advance(7)
			}
			<-ctx.Done()
			return nil
		})
		time.Sleep(time.Minute)
		cluster.Move("0", b)
		require.Empty(t, concernsOf(t, cluster), "a watermark that stands still is no problem by itself, nor is one move")
		for range 4 {
			for _, to := range []*shardstest.Worker{a, b} {
				time.Sleep(2 * time.Second)
				cluster.Move("0", to)
			}
		}
		require.Contains(t, concernsOf(t, cluster)["WATERMARK_HELD"].GetDetail(), "has reported no number since it started")
		time.Sleep(10 * time.Second)
		require.Empty(t, concernsOf(t, cluster))
	})
}

func requireWatermarkAdvances(t *testing.T, config shards.Config, signUps int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		groups := weirv1.NewGroupsClient(cluster.Client())
		watermark := func() int64 {
			response, _ := groups.GetWatermark(t.Context(), &weirv1.GetWatermarkRequest{Group: "g"})
			return response.GetWatermark()
		}
		var addedAt sync.Map
		handle := func(ctx context.Context, s *shards.Shard) error {
			atStart := watermark()
			time.Sleep(300 * time.Millisecond)
			if added, isNew := addedAt.LoadAndDelete(s.Name()); isNew && ctx.Err() == nil {
				assert.Equal(t, atStart, watermark(), "the watermark has risen before shard %s had a number", s.Name())
				assert.LessOrEqual(t, atStart, added)
			}
			for ctx.Err() == nil {
				s.Advance(time.Now().UnixMilli())
				select {
				case name := <-s.Barriers():
					_ = s.Arrive(ctx, name, nil)
				case <-time.After(100 * time.Millisecond):
				}
			}
			return nil
		}
		cluster.CreateGroup("g", "first")
		for range 3 {
			cluster.Start(config, handle)
		}
		time.Sleep(5 * time.Second)
		const staying = 40
		for i := range signUps {
			change := &weirv1.ChangeShardsRequest{Group: "g", Add: []string{strconv.Itoa(i)}}
			if i >= staying {
				change.Remove = []string{strconv.Itoa(i - staying)}
			}
			addedAt.Store(change.GetAdd()[0], time.Now().UnixMilli())
			_, err := groups.ChangeShards(t.Context(), change)
			require.NoError(t, err)
			time.Sleep(200 * time.Millisecond)
			require.Less(t, time.Since(time.UnixMilli(watermark())), 12*time.Second, "after sign-up %d", i)
		}
		time.Sleep(10 * time.Second) // the last handlers need the client, which ends with the test
	})
}

func TestABarrierIsCanceledAsSoonAsItsValuesAreTooLarge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const fitting = fsm.MaxArrivalBytes / fsm.MaxArrivalValue
		cluster := shardstest.New(t)
		cluster.Start(shards.Config{Group: "g", Count: fitting + 2}, func(ctx context.Context, s *shards.Shard) error {
			if s.Name() != "0" {
				_ = s.Arrive(ctx, "v2", func(context.Context) (string, error) { return strings.Repeat("x", fsm.MaxArrivalValue), nil })
			}
			<-ctx.Done()
			return nil
		})
		cluster.Owner("g", "0")
		b, _ := cluster.Client().WaitBarrier(t.Context(), "g", "v2")
		require.Equal(t, "values_too_large", b.GetCancelCode())
	})
}

func TestShardsThatKeepBeingAddedDoNotProlongABarrier(t *testing.T) {
	t.Parallel()
	for _, request := range []func(*client.Client, context.Context, string, string) (*weirv1.GroupBarrier, error){
		(*client.Client).RequestBarrier, (*client.Client).RequestCheckpoint,
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster, c := shardstest.New(t), newCounters()
			_, err := cluster.Client().CreateGroup(t.Context(), &weirv1.CreateGroupRequest{Name: "g", Shards: []string{"first"}})
			require.NoError(t, err)
			cluster.Start(shards.Config{Group: "g"}, func(ctx context.Context, s *shards.Shard) error {
				time.Sleep(time.Second)
				return c.handle(ctx, s)
			})
			cluster.Owner("g", "first")
			const signUps = 50
			var ended atomic.Bool
			go func() {
				_, err := request(cluster.Client(), t.Context(), "g", "b")
				ended.Store(err == nil)
			}()
			for i := range signUps {
				time.Sleep(200 * time.Millisecond)
				_, err := weirv1.NewGroupsClient(cluster.Client()).ChangeShards(t.Context(), &weirv1.ChangeShardsRequest{Group: "g", Add: []string{strconv.Itoa(i)}})
				require.NoError(t, err)
			}
			require.True(t, ended.Load())
			time.Sleep(10 * time.Second)
			for i := range signUps {
				require.Positive(t, c.add(strconv.Itoa(i), 0))
			}
		})
	}
}

func TestALateShardStopsNobodyAndTheBarrierCompletesAfterIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		c.deaf.Store("1")
		startPair(cluster, c.config(actionOf(time.Second)), c.handle)
		wait := requestBarrier(t, cluster, "b")
		c.requireWorking(t)
		time.Sleep(5 * time.Second)
		g, err := cluster.Client().Group(t.Context(), "g", nil)
		require.NoError(t, err)
		require.Contains(t, g.GetBarrier().GetWaitsFor(), "1 of 4 shards to arrive; the first is shard 1")
		require.Equal(t, "BARRIER_WAITING", g.GetConcerns()[0].GetReason())

		c.deaf.Store("")
		_, err = wait()
		require.NoError(t, err)
		c.requireConsistent(t, 1)
		all, err := cluster.Client().GroupBarriers(t.Context(), "g", nil)
		require.NoError(t, err)
		require.Len(t, all, 1)
	})
}

func TestShardsThatAreAllSlowMeet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster, c := shardstest.New(t), newCounters()
		startPair(cluster, c.config(actionOf(time.Second)), func(ctx context.Context, s *shards.Shard) error {
			for step := time.Duration(45+15*s.Keys().Number) * time.Second; actionOf(step)(ctx, s) == nil; c.add(s.Name(), 1) {
				select {
				case name := <-s.Barriers():
					_ = s.Arrive(ctx, name, c.valueOf(s)) // it continues after a cancellation too
				default:
				}
			}
			return nil
		})
		for _, name := range []string{"first", "second", "third"} {
			_, err := requestBarrier(t, cluster, name)()
			require.NoError(t, err)
			time.Sleep(37 * time.Second)
		}
		c.requireConsistent(t, 3)
	})
}

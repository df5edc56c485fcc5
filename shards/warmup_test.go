package shards_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// warmingGroup has one shard, and records what its workers do.
type warmingGroup struct {
	*shardstest.Cluster

	mu     sync.Mutex
	events []string
	at     map[string]time.Time
}

func inWarmingGroup(t *testing.T, test func(*testing.T, *warmingGroup)) {
	synctest.Test(t, func(t *testing.T) { test(t, &warmingGroup{Cluster: shardstest.New(t), at: map[string]time.Time{}}) })
}

func (g *warmingGroup) note(event string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.events, g.at[event] = append(g.events, event), time.Now()
}

// take returns the events since its last call.
func (g *warmingGroup) take() []string {
	synctest.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	events := g.events
	g.events = nil
	return events
}

// takeHandoff is take after a handoff from a. That worker discards its state concurrently with its successor's start.
func (g *warmingGroup) takeHandoff(t *testing.T) []string {
	events := g.take()
	discard := slices.Index(events, "a discards")
	require.Greater(t, discard, slices.Index(events, "a stops"))
	return slices.Delete(events, discard, discard+1)
}

func takes(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (g *warmingGroup) start(name string, load func(context.Context) error) *shardstest.Worker {
	config := shards.Config{Group: "g", Count: 1, Name: name, WarmUp: func(ctx context.Context, a shards.Assignment) (any, error) {
		g.note(name + " loads")
		context.AfterFunc(ctx, func() { g.note(name + " discards") })
		return name + a.Name, load(ctx)
	}}
	return g.Start(config, func(ctx context.Context, s *shards.Shard) error {
		g.note(name + " works with " + s.Warmed().(string))
		<-ctx.Done()
		g.note(name + " stops")
		return nil
	})
}

// pair returns an owner that warms up in 3 s, and a second worker.
func (g *warmingGroup) pair(load func(context.Context) error) (a, b *shardstest.Worker) {
	a = g.start("a", takes(3*time.Second))
	g.Owner("g", "0")
	b = g.start("b", load)
	g.take()
	return a, b
}

func (g *warmingGroup) between(first, second string) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.at[second].Sub(g.at[first])
}

func TestTheOldOwnerWorksWhileItsSuccessorWarmsUp(t *testing.T) {
	for name, leave := range map[string]func(*testing.T, *warmingGroup, *shardstest.Worker, *shardstest.Worker){
		"move":     func(_ *testing.T, g *warmingGroup, _, b *shardstest.Worker) { g.Move("0", b) },
		"shutdown": func(t *testing.T, _ *warmingGroup, a, _ *shardstest.Worker) { require.NoError(t, a.Stop()) },
		"drain": func(t *testing.T, g *warmingGroup, a, _ *shardstest.Worker) {
			_, err := weirv1.NewNodesClient(g.Client()).StartDrain(t.Context(), &weirv1.StartDrainRequest{Name: a.Node()})
			require.NoError(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWarmingGroup(t, func(t *testing.T, g *warmingGroup) {
				a, b := g.pair(takes(3 * time.Second))
				leave(t, g, a, b)
				time.Sleep(time.Minute)
				require.Equal(t, []string{"b loads", "a stops", "b works with b0"}, g.takeHandoff(t))
				require.GreaterOrEqual(t, g.between("b loads", "a stops"), 3*time.Second)
				require.Less(t, g.between("a stops", "b works with b0"), 100*time.Millisecond)
			})
		})
	}
}

func TestACanceledWarmUpInterruptsNothing(t *testing.T) {
	inWarmingGroup(t, func(t *testing.T, g *warmingGroup) {
		a, b := g.pair(takes(3 * time.Second))
		cancel := g.BeginMove("0", b)
		time.Sleep(time.Second)
		cancel()
		time.Sleep(time.Minute)
		require.Equal(t, []string{"b loads", "b discards"}, g.take())

		g.BeginMove("0", b)
		time.Sleep(500 * time.Millisecond)
		b.CutLease()
		b.Reconnect()
		require.Equal(t, []string{"b loads", "b discards"}, g.take(), "the destination is lost")
		require.Same(t, a, g.Owner("g", "0"))
	})
}

func TestAWarmUpContinuesWhenTheOldOwnerIsLost(t *testing.T) {
	inWarmingGroup(t, func(t *testing.T, g *warmingGroup) {
		a, b := g.pair(takes(10 * time.Second))
		g.BeginMove("0", b)
		time.Sleep(time.Second)
		a.CutLease()
		require.Same(t, b, g.Owner("g", "0"))
		synctest.Wait() // the shard runs, and its handler may not have noted that yet
		require.Equal(t, 10*time.Second, g.between("b loads", "b works with b0"))
	})
}

func TestOnlyADepartureForcesASlowWarmUpThrough(t *testing.T) {
	inWarmingGroup(t, func(t *testing.T, g *warmingGroup) {
		a, b := g.pair(takes(40 * time.Second))
		g.BeginMove("0", b)
		time.Sleep(time.Minute)
		require.Equal(t, []string{"b loads", "b discards"}, g.take())
		require.NoError(t, a.Stop())
		require.Same(t, b, g.Owner("g", "0"))
		require.Equal(t, []string{"b loads", "a stops", "b works with b0"}, g.takeHandoff(t))
		require.InDelta(t, shards.DefaultWarmUpTimeout, g.between("b loads", "a stops"), float64(3*time.Second))
	})
}

func TestAFailedWarmUpEndsOnlyItsOwnMove(t *testing.T) {
	inWarmingGroup(t, func(t *testing.T, g *warmingGroup) {
		attempts := 0
		_, b := g.pair(func(context.Context) error {
			attempts++
			if attempts == 1 {
				panic("a bug")
			}
			return map[int]error{2: errors.New("the database is down")}[attempts]
		})
		for range 2 {
			g.BeginMove("0", b)
			time.Sleep(700 * time.Millisecond)
			require.Equal(t, []string{"b loads", "b discards"}, g.take())
		}
		g.Move("0", b)
		require.Equal(t, []string{"b loads", "a stops", "b works with b0"}, g.takeHandoff(t))
	})
}

func TestAShutdownWaitsOnlyForPossibleSuccessors(t *testing.T) {
	inWarmingGroup(t, func(t *testing.T, g *warmingGroup) {
		a, b := g.pair(takes(time.Hour))
		began := time.Now()
		var both sync.WaitGroup
		both.Go(func() { _ = a.Stop() })
		time.Sleep(time.Second)
		require.NoError(t, b.Stop())
		both.Wait()
		require.Less(t, time.Since(began), 3*time.Second)
		require.NotContains(t, g.take(), "b works with b0")
	})
}

// In a rolling deploy, the destination of a move can be the next worker to leave.
func TestAMoveToAWorkerThatBeginsToLeaveIsRedirected(t *testing.T) {
	inWarmingGroup(t, func(t *testing.T, g *warmingGroup) {
		_, b := g.pair(takes(10 * time.Second))
		g.BeginMove("0", b)
		time.Sleep(time.Second)
		_, err := weirv1.NewNodesClient(g.Client()).StartDrain(t.Context(), &weirv1.StartDrainRequest{Name: b.Node()})
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.False(t, slices.Contains(g.take(), "a stops"))
	})
}

func TestAShardIsNotRoutedOrWorkingUntilItIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		config := shards.Config{Group: "g", Count: 1, ReportsReady: true}
		cluster.Start(config, func(ctx context.Context, s *shards.Shard) error {
			time.Sleep(10 * time.Second)
			s.Ready()
			<-ctx.Done()
			return nil
		})
		began := time.Now()
		time.Sleep(5 * time.Second)
		group, err := weirv1.NewGroupsClient(cluster.Client()).GetGroup(t.Context(), &weirv1.GetGroupRequest{Name: "g"})
		require.NoError(t, err)
		require.Zero(t, group.GetGroup().GetRunning())
		router, err := shards.NewRouter(cluster.Config(config))
		require.NoError(t, err)
		defer router.Close()
		_, err = router.Owner(t.Context(), "key")
		require.NoError(t, err)
		require.InDelta(t, 10*time.Second, time.Since(began), float64(time.Second))
	})
}

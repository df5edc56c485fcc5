package shards_test

import (
	"context"
	"errors"
	"slices"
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

type loader func(context.Context, shards.Assignment) error

func loadsIn(d time.Duration) loader {
	return func(ctx context.Context, _ shards.Assignment) error { return takes(d)(ctx) }
}

// loadingGroup records when its handlers start and stop.
type loadingGroup struct {
	*shardstest.Cluster

	t             *testing.T
	count         int
	mu            sync.Mutex
	starts, stops []time.Time
}

func inLoadingGroup(t *testing.T, count int, test func(*testing.T, *loadingGroup)) {
	synctest.Test(t, func(t *testing.T) { test(t, &loadingGroup{Cluster: shardstest.New(t), t: t, count: count}) })
}

func (g *loadingGroup) config(name string, load loader) shards.Config {
	return shards.Config{Group: "g", Count: g.count, Name: name, Resizable: true, WarmUp: func(ctx context.Context, a shards.Assignment) (any, error) {
		return true, load(ctx, a)
	}}
}

func (g *loadingGroup) start(name string, load loader) *shardstest.Worker {
	note := func(times *[]time.Time) {
		g.mu.Lock()
		defer g.mu.Unlock()
		*times = append(*times, time.Now())
	}
	return g.Start(g.config(name, load), func(ctx context.Context, _ *shards.Shard) error {
		note(&g.starts)
		<-ctx.Done()
		note(&g.stops)
		return nil
	})
}

// handovers requires that count shards have stopped, each just before a start, and returns the times of the stops.
func (g *loadingGroup) handovers(count int) []time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	require.Len(g.t, g.stops, count)
	require.Len(g.t, g.starts, g.count+count)
	for i, stop := range g.stops {
		require.Less(g.t, g.starts[g.count+i].Sub(stop), 100*time.Millisecond)
	}
	return slices.Clone(g.stops)
}

// concerns requires that so many shards work.
func (g *loadingGroup) concerns(running int) (text string) {
	group, err := g.Client().Group(g.t.Context(), "g", nil)
	require.NoError(g.t, err)
	require.EqualValues(g.t, running, group.GetRunning())
	for _, c := range group.GetConcerns() {
		text += c.GetReason() + " " + c.GetDetail() + "\n"
	}
	return text
}

func TestAResizeThatCannotWarmUpBacksOffAndKeepsTheOldShards(t *testing.T) {
	for cause, fail := range map[string]func(context.Context) error{
		"too many rows":     func(context.Context) error { return errors.New("too many rows") },
		"WARM_UP_TIMED_OUT": takes(time.Hour),
	} {
		inLoadingGroup(t, 2, func(t *testing.T, g *loadingGroup) {
			var attempts atomic.Int32
			g.start("a", func(ctx context.Context, a shards.Assignment) error {
				if a.Count == 1 && attempts.Add(1) <= 2 {
					return fail(ctx)
				}
				return nil
			})
			time.Sleep(time.Second)
			g.BeginResize("g", 1)
			time.Sleep(35 * time.Second)
			g.handovers(0)
			require.Regexp(t, "WARM_UP_FAILING .*shard 0/1 on g/a.*"+cause, g.concerns(2))
			time.Sleep(45 * time.Second)
			require.Empty(t, g.concerns(1))
		})
	}
}

func TestAWorkerThatCannotWarmUpInterruptsNothing(t *testing.T) {
	inLoadingGroup(t, 8, func(t *testing.T, g *loadingGroup) {
		a := g.start("a", loadsIn(time.Second))
		time.Sleep(5 * time.Second)
		var attempts atomic.Int32
		g.start("b", func(context.Context, shards.Assignment) error {
			attempts.Add(1)
			return errors.New("wrong password")
		})
		_, err := weirv1.NewNodesClient(g.Client()).StartDrain(t.Context(), &weirv1.StartDrainRequest{Name: a.Node()})
		require.NoError(t, err)
		time.Sleep(time.Minute)
		g.handovers(0)
		require.EqualValues(t, 3*8, attempts.Load(), "at once, after 10 s, and after another 30 s")
		require.Regexp(t, "WARM_UP_FAILING .*g/b.*wrong password", g.concerns(8))

		g.start("c", loadsIn(time.Second))
		require.NoError(t, a.Stop())
		time.Sleep(time.Second)
		g.handovers(8)
	})
}

func TestAShardThatCannotWarmUpIsRetriedWhileItsOwnerLeaves(t *testing.T) {
	inLoadingGroup(t, 1, func(t *testing.T, g *loadingGroup) {
		a := g.start("a", loadsIn(0))
		g.Owner("g", "0")
		var attempts atomic.Int32
		g.start("b", func(ctx context.Context, _ shards.Assignment) error {
			if attempts.Add(1) <= 8 {
				return errors.New("the database is down")
			}
			return takes(time.Second)(ctx)
		})
		began := time.Now()
		require.NoError(t, a.Stop())
		time.Sleep(time.Second)
		require.Greater(t, g.handovers(1)[0].Sub(began), 7*time.Second)
	})
}

// The group has more shards than a drain moves at once.
func TestADeployNeedsOneWarmUpAndStillProbes(t *testing.T) {
	inLoadingGroup(t, 70, func(t *testing.T, g *loadingGroup) {
		a := g.start("a", loadsIn(12*time.Second))
		time.Sleep(35 * time.Second)
		g.start("b", loadsIn(12*time.Second))
		require.NoError(t, a.Stop())
		time.Sleep(time.Second)
		stops := g.handovers(70)
		require.Greater(t, stops[1].Sub(stops[0]), 1500*time.Millisecond)
	})
}

func TestAFailedProbeRedirectsTheWarmShards(t *testing.T) {
	inLoadingGroup(t, 8, func(t *testing.T, g *loadingGroup) {
		a := g.start("a", loadsIn(time.Second))
		time.Sleep(35 * time.Second)
		var harmed sync.Map
		g.Start(g.config("b", loadsIn(time.Second)), func(_ context.Context, s *shards.Shard) error {
			harmed.Store(s.Name(), true)
			return errors.New("a bad release")
		})
		g.start("c", loadsIn(time.Second))
		require.NoError(t, a.Stop())
		time.Sleep(10 * time.Second)
		var names []any
		for name := range harmed.Range {
			names = append(names, name)
		}
		require.Len(t, names, 1)
		g.concerns(8)
	})
}

func TestAResizeCanBeUndoneWhileItsShardsFail(t *testing.T) {
	for name, fail := range map[string]func(context.Context) error{
		"error": func(context.Context) error { return errors.New("too large") },
		"fatal": func(context.Context) error { return shards.Fatal(errors.New("too large")) },
		"hang":  takes(time.Hour),
	} {
		for _, count := range []int{2, 6} {
			t.Run(name, func(t *testing.T) {
				inLoadingGroup(t, 4, func(t *testing.T, g *loadingGroup) {
					config := shards.Config{Group: "g", Count: 4, Resizable: true, ReportsReady: name == "hang"}
					g.Start(config, func(ctx context.Context, s *shards.Shard) error {
						if s.Count() != 4 && s.Name() != "0" {
							return fail(ctx)
						}
						s.Ready()
						<-ctx.Done()
						return nil
					})
					time.Sleep(time.Second)
					g.BeginResize("g", count)
					time.Sleep(12 * time.Second) // each of the two steps waits for the other's shards to start
					g.concerns(1)
					g.BeginResize("g", 1)
					time.Sleep(3 * time.Second)
					group, err := g.Client().Group(t.Context(), "g", nil)
					require.NoError(t, err)
					require.EqualValues(t, count, group.GetShards(), "no other resize joins a working shard with a broken one")
					g.BeginResize("g", 4)
					time.Sleep(3 * time.Second)
					g.concerns(4)
				})
			})
		}
	}
}

func TestReadinessRestartsTheProgressDeadline(t *testing.T) {
	inLoadingGroup(t, 1, func(t *testing.T, g *loadingGroup) {
		config := g.config("a", loadsIn(8*time.Second))
		config.ProgressDeadline = 10 * time.Second
		ran := make(chan time.Duration, 2)
		g.Start(config, func(ctx context.Context, _ *shards.Shard) error {
			began := time.Now()
			<-ctx.Done()
			ran <- time.Since(began)
			return nil
		})
		require.Equal(t, config.ProgressDeadline, <-ran)
	})
}

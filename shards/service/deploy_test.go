package service_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
)

func TestAResizeAndAShutdownInterruptFewKeysAtOnce(t *testing.T) {
	inWorld(t, 32, func(t *testing.T, w *world) {
		var mu sync.Mutex
		var starts []time.Time
		w.configure = func(c *service.Config[string]) {
			c.CatchUp = func(context.Context, *shards.Shard, string) error {
				mu.Lock()
				defer mu.Unlock()
				starts = append(starts, time.Now())
				return nil
			}
		}
		requireSpread := func(total int) {
			time.Sleep(time.Second)
			mu.Lock()
			defer mu.Unlock()
			require.Len(t, starts, total)
			last := starts[total-16:]
			require.Less(t, last[15].Sub(last[0]), 6*time.Second)
			for three := range slices.Chunk(last[1:], 3) {
				require.GreaterOrEqual(t, three[2].Sub(three[0]), 200*time.Millisecond)
			}
		}
		old := w.start("a")
		w.Owner("g", "31")
		w.Resize("g", 16)
		requireSpread(48)
		w.start("b")
		require.NoError(t, old.Stop())
		requireSpread(64)
	})
}

// No other worker has warmed the shard up, so it would otherwise have no owner for that long.
func TestADestinationThatShutsDownTakesAShardThatIsAlreadyStopping(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		stopping := make(chan struct{}, 8)
		w.configure = func(c *service.Config[string]) {
			c.Save = func(ctx context.Context, _ *service.Owned[string]) error {
				stopping <- struct{}{}
				return sleep(ctx, time.Second)
			}
		}
		origin := w.start("a")
		w.Owner("g", "0")
		destination := w.start("b")
		w.BeginMove("0", destination.Worker)
		<-stopping
		began := time.Now()
		var shutdown sync.WaitGroup
		shutdown.Go(func() { assert.NoError(t, destination.Stop()) })
		time.Sleep(1500 * time.Millisecond)
		require.Same(t, destination.Worker, w.Owner("g", "0"))
		require.Less(t, time.Since(began), 2*time.Second)
		shutdown.Wait()
		stopped := time.Now()
		require.Same(t, origin.Worker, w.Owner("g", "0"))
		require.Less(t, time.Since(stopped), time.Second)
	})
}

func TestTheWarmUpOfACanceledMoveDoesNotDelayAShutdown(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		w.start("a")
		w.Owner("g", "0")
		destination := w.start("b")
		cancel := w.BeginMove("0", destination.Worker)
		time.Sleep(warmUp - 200*time.Millisecond)
		cancel()
		time.Sleep(400 * time.Millisecond)
		began := time.Now()
		require.NoError(t, destination.Stop())
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestRunOutlastsTheRoutesOfPeers(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.start("a")
		require.Equal(t, "ok", w.via(nil)(t.Context(), "k", "routed"))
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		began := time.Now()
		_ = a.service.Run(ended)
		require.Equal(t, time.Second, time.Since(began))
	})
}

package service_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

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

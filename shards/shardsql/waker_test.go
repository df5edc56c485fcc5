package shardsql

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
	"github.com/weir-project/weir/shards/shardstest"
)

// Fake time stands still between a signal and its check, so no timer can cause these polls.
func TestWakerReachesExactlyTheOwnerAndLosesNoSignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waker Waker
		polls := make(chan string, 1000)
		during := make(chan uint64, 1)
		handler := func(ctx context.Context, s *shards.Shard) error {
			return new(Pool[any]).repeat(ctx, s, []Option{WakeOn(&waker)}, func(context.Context) (bool, error) {
				polls <- s.Name()
				select {
				case hash := <-during:
					waker.Wake(hash)
				default:
				}
				return false, nil
			}, idleBackoff((*worker.Shard)(s), nil))
		}
		drain := func() (names []string) {
			synctest.Wait()
			for len(polls) > 0 {
				names = append(names, <-polls)
			}
			return names
		}
		cluster := shardstest.New(t)
		counted := cluster.Start(shards.Config{Group: "g", Count: 2, Resizable: true}, handler)
		cluster.Owner("g", "0")
		cluster.Reshard("g", 4, "1")
		drain()
		waker.Wake(7)
		require.Equal(t, []string{"3"}, drain())
		during <- 6
		waker.Wake(6)
		require.Equal(t, []string{"0", "0"}, drain(), "a signal during a poll causes another")
		waker.WakeAll()
		require.ElementsMatch(t, []string{"0", "1", "3"}, drain())
		time.Sleep(time.Second)
		require.Subset(t, drain(), []string{"0", "1", "3"}, "polling goes on without signals")
		require.NoError(t, counted.Stop())
		require.Empty(t, waker.pollers)

		cluster.CreateGroup("named", "a", "b")
		cluster.Start(shards.Config{Group: "named"}, handler)
		cluster.Owner("named", "b")
		drain()
		waker.Wake(shards.Hash("b"))
		require.Equal(t, []string{"b"}, drain())
	})
}

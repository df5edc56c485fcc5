package service_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
)

func keyIn(shard, count int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("k", i); shards.ShardOf(key, count) == strconv.Itoa(shard) {
			return key
		}
	}
}

// traffic calls send every period, until stop is called.
func (w *world) traffic(period time.Duration, send func(i int)) (stop func()) {
	var requests sync.WaitGroup
	ctx, cancel := context.WithCancel(w.t.Context())
	requests.Go(func() {
		for i := 0; sleep(ctx, period) == nil; i++ {
			requests.Go(func() { send(i) })
		}
	})
	return func() {
		cancel()
		requests.Wait()
	}
}

func TestCallsBetweenKeysNeitherDeadlockNorStarveAStop(t *testing.T) {
	inWorldOf(t, "http", 2, func(t *testing.T, w *world) {
		call, keys := w.via(nil), []string{keyIn(0, 2), keyIn(1, 2)}
		// An id lists the shards that are still to be called.
		w.handler = func(_ *member, out http.ResponseWriter, r *http.Request) {
			id := r.Header.Get("Id")
			time.Sleep(70 * time.Millisecond)
			if id == "" || call(r.Context(), keys[id[0]-'0'], id[2:]) == "ok" {
				out.Header().Set("Id", id)
			}
		}
		a, b := w.pair()
		defer w.traffic(30*time.Millisecond, func(i int) {
			began := time.Now()
			assert.Equal(t, "ok", call(t.Context(), keys[i%2], []string{"0,", "1,0,", "0,1,"}[i%3]))
			assert.Less(t, time.Since(began), 1500*time.Millisecond)
		})()
		w.Move("0", b.Worker)
		w.BeginMove("0", a.Worker)
		w.Move("1", b.Worker)
		w.Resize("g", 1)
	})
}

func TestAnAttemptEndsSoonAfterItsOwnerIsReplaced(t *testing.T) {
	for _, kind := range []string{"http", "grpc"} {
		inWorldOf(t, kind, 1, func(t *testing.T, w *world) {
			w.mount = func(_ *member, h http.Handler) http.Handler {
				return before(h, func(_ http.ResponseWriter, r *http.Request) { _ = sleep(r.Context(), time.Hour) })
			}
			w.outer = append(w.outer, func(ctx context.Context, _ any, _ *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
				return nil, sleep(ctx, time.Hour)
			})
			owner, _ := w.pair()
			frozen := w.async(w.via(nil), "frozen")
			time.Sleep(time.Minute)
			require.Empty(t, frozen, "an owner may take long")
			owner.CutLease()
			w.Owner("g", "0")
			replaced := time.Now()
			require.Equal(t, "unknown", <-frozen)
			require.Less(t, time.Since(replaced), 2*time.Second)
		})
	}
}

func TestOneShardCannotFillTheHold(t *testing.T) {
	for _, limit := range []service.Options{{MaxHeld: 10}, {MaxHeldBytes: 10 * 101}} {
		inWorldOf(t, "http", 2, func(t *testing.T, w *world) {
			w.options.MaxHeld, w.options.MaxHeldBytes = limit.MaxHeld, limit.MaxHeldBytes
			call := w.via(w.start("a"))
			time.Sleep(time.Second)
			outcomes := make(chan string, 23)
			for i := range cap(outcomes) {
				go func() { outcomes <- fmt.Sprint(i/20, call(t.Context(), keyIn(i/20, 2), strings.Repeat("x", 101))) }()
				synctest.Wait()
			}
			counts := map[string]int{}
			for range cap(outcomes) {
				counts[<-outcomes]++
			}
			require.Equal(t, map[string]int{"0ok": 7, "0not-executed": 13, "1ok": 3}, counts)
		})
	}
}

func TestARequestFailsAtOnceIfNoOwnerIsComing(t *testing.T) {
	for reason, failure := range map[string]error{"GROUP_PAUSED": nil, "SHARD_FAILING": errors.New("no"), "SHARD_PARKED": shards.Fatal(errors.New("no"))} {
		inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
			repaired := time.Now().Add(20 * time.Second)
			w.configure = func(c *service.Config[string]) {
				c.CatchUp = func(context.Context, *shards.Shard, string) error {
					if time.Now().Before(repaired) {
						return failure
					}
					return nil
				}
			}
			a, groups := w.start("a"), weirv1.NewGroupsClient(w.Client())
			if failure == nil {
				_, err := groups.PauseGroup(t.Context(), &weirv1.PauseGroupRequest{Name: "g"})
				require.NoError(t, err)
			}
			time.Sleep(time.Until(repaired))
			require.Regexp(t, "^503 .*"+reason, w.text(a, "key=k", nil))
			require.Zero(t, time.Since(repaired))
			_, _ = groups.ResumeGroup(t.Context(), &weirv1.ResumeGroupRequest{Name: "g", Failed: failure != nil})
			if reason == "SHARD_FAILING" {
				w.Owner("g", "0")
			}
			time.Sleep(500 * time.Millisecond)
			require.Equal(t, "200 ", w.text(a, "key=k", nil), reason)
		})
	}
}

func TestAWorkerWithoutALeaseHoldsNoRequestForLong(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		a := w.start("a")
		w.Owner("g", "0")
		a.CutLease()
		began := time.Now()
		require.Regexp(t, "^503 .*has lost the cluster", w.text(a, "key=k", nil))
		require.Less(t, time.Since(began), time.Second)
		a.Reconnect()
		require.Equal(t, "200 ", w.text(a, "key=k", nil), "it waits for the warm-up again")
	})
}

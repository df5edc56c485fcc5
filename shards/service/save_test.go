package service_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardsql"
)

// longOutage is many times the stop grace, and the timeout of a warm-up.
const longOutage = 90 * time.Second

func (c *counters) storedAt(key string) any {
	value, _ := c.stored.Load(key)
	return value
}

// plannedStops begin a stop of the shard of a, and return a function that waits for its end.
var plannedStops = map[string]func(w *world, a, b *member) (await func()){
	"a move": func(w *world, _, b *member) func() {
		w.BeginMove("0", b.Worker)
		return func() { require.Same(w.t, b.Worker, w.Owner("g", "0")) }
	},
	"a split": func(w *world, _, _ *member) func() {
		w.BeginResize("g", 2)
		return func() { w.Owner("g", "1") }
	},
	"a shutdown": func(w *world, a, _ *member) func() {
		stopped := make(chan error, 1)
		go func() { stopped <- a.Stop() }()
		return func() { require.NoError(w.t, <-stopped) }
	},
	"a shutdown of the last worker": func(w *world, a, b *member) func() {
		require.NoError(w.t, b.Stop())
		stopped := make(chan error, 1)
		go func() { stopped <- a.Stop() }()
		return func() { require.NoError(w.t, <-stopped) }
	},
}

func TestAStopWaitsForTheStoreAndSaysSo(t *testing.T) {
	for name, begin := range plannedStops {
		t.Run(name, func(t *testing.T) {
			inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
				c := w.counters()
				a, b := w.pair()
				require.Equal(t, "200 1", w.text(a, "key=k", nil))
				c.broken.Store(true)
				await := begin(w, a, b)
				time.Sleep(longOutage)
				require.Contains(t, fmt.Sprint(w.group().GetConcerns()), "SHARD_SAVING")
				require.Contains(t, fmt.Sprint(w.group().GetConcerns()), "(keys left: 1): the store is down")
				c.broken.Store(false)
				time.Sleep(time.Second)
				require.Equal(t, 1, c.storedAt("k"))
				await()
				require.NotContains(t, w.concerns(), "FLUSH_FAILED")
				require.NotContains(t, w.concerns(), "SHARD_SAVING")
			})
		})
	}
}

func TestSaveIsRepeatedAndCanCommitLongAfterTheStopGrace(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		db, repaired := w.database("CREATE TABLE saved (token INT)"), time.Now().Add(longOutage)
		w.configure = func(c *service.Config[string]) {
			c.Save = func(ctx context.Context, o *service.Owned[string]) error {
				return shardsql.Do(ctx, db, o.Shard, func(ctx context.Context, tx *sql.Tx) error {
					if time.Now().Before(repaired) {
						return errors.New("the store is down")
					}
					_, err := tx.ExecContext(ctx, "INSERT INTO saved VALUES (?)", o.Token())
					return errors.Join(err, sleep(ctx, time.Until(repaired.Add(time.Minute))))
				})
			}
		}
		_, b := w.pair()
		w.BeginMove("0", b.Worker)
		time.Sleep(time.Until(repaired))
		require.Contains(t, fmt.Sprint(w.group().GetConcerns()), "SHARD_SAVING", "the older stall of the failing transactions does not hide it")
		time.Sleep(time.Minute + 2*time.Second)
		require.Equal(t, 1, w.number(db, "SELECT count(*) FROM saved"))
		require.Same(t, b.Worker, w.Owner("g", "0"))
	})
}

func TestAShardThatIsNotMeantToRunSavesTooAndSaysSo(t *testing.T) {
	for name, stop := range map[string]func(context.Context, weirv1.GroupsClient) (any, error){
		"paused": func(ctx context.Context, groups weirv1.GroupsClient) (any, error) {
			return groups.PauseGroup(ctx, &weirv1.PauseGroupRequest{Name: "g"})
		},
		"parked": func(ctx context.Context, groups weirv1.GroupsClient) (any, error) {
			return groups.ChangeShards(ctx, &weirv1.ChangeShardsRequest{Group: "g", Park: []string{"0"}})
		},
		"removed": func(ctx context.Context, groups weirv1.GroupsClient) (any, error) {
			return groups.RemoveGroup(ctx, &weirv1.RemoveGroupRequest{Name: "g"})
		},
	} {
		inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
			c := w.counters()
			require.Equal(t, "200 1", w.text(w.start("a"), "key=k", nil))
			c.broken.Store(true)
			_, err := stop(t.Context(), weirv1.NewGroupsClient(w.Client()))
			require.NoError(t, err)
			time.Sleep(10 * time.Second)
			require.Contains(t, w.concerns(), "SHARD_SAVING", name)
			c.broken.Store(false)
			time.Sleep(time.Second)
			require.Equal(t, 1, c.storedAt("k"), name)
		})
	}
}

func TestSavingEndsWithTheLeaseAndIsReportedAsALoss(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		c := w.counters()
		a, b := w.pair()
		w.text(a, "key=k", nil)
		c.broken.Store(true)
		w.BeginMove("0", b.Worker)
		time.Sleep(time.Minute)
		a.CutLease()
		require.Same(t, b.Worker, w.Owner("g", "0"))
		c.broken.Store(false)
		a.Reconnect()
		time.Sleep(time.Minute)
		require.Equal(t, 0, c.storedAt("k"), "a former owner saves nothing")
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorContains(t, a.service.Run(ended), "its ownership has ended first (keys left: 1): the store is down")
	})
}

func TestTheLastWorkerReportsEachLostSaveBeforeItsGoodbye(t *testing.T) {
	inWorldOf(t, "http", 3, func(t *testing.T, w *world) {
		w.configure = func(c *service.Config[string]) {
			c.Save = func(_ context.Context, o *service.Owned[string]) error {
				return (*worker.Shard)(o.Shard).Lose("FENCED", "the store has a higher token")
			}
		}
		a := w.start("a")
		require.Equal(t, 3, w.shardsOf(a))
		require.NoError(t, a.Stop())
		require.Contains(t, w.concerns(), "FLUSH_FAILED")
		require.Contains(t, fmt.Sprint(w.group().GetConcerns()), "in at least 3 stops")
	})
}

func TestARequestThatHangsEndsTheProcessOnlyAfterTheOtherKeysAreSaved(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		var aborted atomic.Bool
		w.adjust = func(c *shards.Config) { c.Abort = func(error) { aborted.Store(true) } }
		c := w.counters()
		a, b := w.pair()
		w.text(a, "key=k", nil)
		w.handler = func(_ *member, _ http.ResponseWriter, r *http.Request) {
			_ = c.Do(r.Context(), "hung", func(context.Context, *int) error { return sleep(t.Context(), time.Hour) })
		}
		go w.text(a, "key=hung", nil)
		c.broken.Store(true)
		w.BeginMove("0", b.Worker)
		time.Sleep(longOutage)
		require.False(t, aborted.Load())
		c.broken.Store(false)
		time.Sleep(shards.DefaultStopGrace + time.Second)
		require.Equal(t, 1, c.storedAt("k"))
		require.True(t, aborted.Load())
	})
}

func TestARequestHasTheSameGraceInAShardThatSaves(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		c := w.counters()
		a, b := w.pair()
		w.text(a, "key=k", nil)
		w.handler = nil
		c.broken.Store(true)
		hanging, began := w.async(w.via(a), "hang"), time.Now()
		w.BeginMove("0", b.Worker)
		<-hanging
		require.InDelta(t, (warmUp + 8*time.Second).Seconds(), time.Since(began).Seconds(), 0.5)
		c.broken.Store(false)
		time.Sleep(time.Second)
		require.Equal(t, 1, c.storedAt("k"))
	})
}

func TestEvictCanCallItsOwnShardAfterALongOutage(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		c, call := w.counters(), w.via(nil)
		store := c.Evict
		c.Evict = func(ctx context.Context, s *shards.Shard, key string, n *int) error {
			if key != "total" && !c.broken.Load() && call(ctx, "total", "") == "not-executed" {
				return service.ErrNotExecuted
			}
			return store(ctx, s, key, n)
		}
		a, b := w.pair()
		w.text(a, "key=k", nil)
		c.broken.Store(true)
		w.BeginMove("0", b.Worker)
		time.Sleep(longOutage)
		c.broken.Store(false)
		time.Sleep(2 * time.Second)
		require.Equal(t, 1, c.storedAt("total"))
	})
}

func TestKeysThatAreSavedLaterNeedEvict(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		c := w.counters()
		save := c.Evict
		c.Evict = nil
		w.handler = func(_ *member, out http.ResponseWriter, r *http.Request) {
			_, _ = fmt.Fprint(out, c.Do(r.Context(), "k", func(_ context.Context, n *int) error {
				*n++
				return nil
			}))
		}
		w.configure = func(config *service.Config[string]) {
			config.Background = func(ctx context.Context, _ *service.Owned[string]) error {
				for sleep(ctx, time.Second) == nil {
					for _, key := range c.Unsaved(ctx) {
						assert.NoError(t, c.Save(ctx, key, save))
					}
				}
				return nil
			}
		}
		a := w.start("a")
		require.Equal(t, "200 <nil>", w.text(a, "key=k", nil))
		time.Sleep(2 * time.Second)
		require.Contains(t, w.text(a, "key=k", nil), "EVICT_REQUIRED")
		require.Equal(t, 1, c.storedAt("k"), "what was acknowledged before the refusal is saved")
	})
}

package service_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardsql"
)

// counters are stored only when they are evicted, so every mistake loses an increment.
type counters struct {
	service.Keyed[*int]

	stored   sync.Map
	inMemory atomic.Int64
	broken   atomic.Bool
}

func (w *world) counters() *counters {
	c := &counters{}
	c.MaxKeys, c.MaxIdle = 3, time.Minute
	c.Load = func(ctx context.Context, _ *shards.Shard, key string) (*int, error) {
		value, _ := c.stored.LoadOrStore(key, 0)
		c.inMemory.Add(1)
		return new(value.(int)), sleep(ctx, perCall)
	}
	c.Evict = func(ctx context.Context, s *shards.Shard, key string, n *int) error {
		if c.broken.Load() {
			return errors.New("the store is down")
		}
		assert.NoError(w.t, errors.Join(sleep(ctx, perCall), s.Check())) //nolint:testifylint // this is not the test's goroutine
		c.stored.Store(key, *n)
		c.inMemory.Add(-1)
		return nil
	}
	w.handler = func(_ *member, out http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("watch") {
			current, _, err := c.Watch(r.Context(), keyOfRequest(r))
			assert.NoError(w.t, err)
			out.(http.Flusher).Flush()
			<-current.Done()
			return
		}
		_ = c.Do(r.Context(), keyOfRequest(r), func(_ context.Context, n *int) error {
			next := *n + 1
			time.Sleep(perCall)
			*n = next
			_, _ = fmt.Fprint(out, next)
			if r.URL.Query().Has("doubt") {
				return service.ErrReload
			}
			return nil
		})
	}
	return c
}

func TestKeyedStateIsExactThroughEvictionsMovesAndResizes(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		c := w.counters()
		a, b := w.pair()
		var sent [7]atomic.Int64
		stop := w.traffic(8*time.Millisecond, func(i int) {
			sent[i/3%7].Add(1)
			w.text(a, fmt.Sprint("key=", i/3%7), nil)
		})
		w.Move("0", b.Worker)
		c.broken.Store(true)
		time.Sleep(300 * time.Millisecond)
		c.broken.Store(false)
		time.Sleep(1500 * time.Millisecond)
		require.LessOrEqual(t, c.inMemory.Load(), int64(5))
		w.Resize("g", 2)
		stop()
		time.Sleep(80 * time.Second)
		require.Zero(t, c.inMemory.Load())
		for key := range sent {
			stored, _ := c.stored.Load(fmt.Sprint(key))
			require.EqualValues(t, sent[key].Load(), stored)
		}
	})
}

func TestAWatchKeepsItsStateUntilThatIsInDoubt(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		c, a := w.counters(), w.start("a")
		ended := make(chan string, 1)
		go func() { ended <- w.text(a, "key=k&watch", nil) }()
		time.Sleep(2 * time.Minute)
		require.EqualValues(t, 1, c.inMemory.Load())
		require.Empty(t, ended)
		require.Equal(t, "200 1", w.text(a, "key=k&doubt", nil))
		require.Equal(t, "200 1", w.text(a, "key=k", nil))
		require.Len(t, ended, 1)
	})
}

func TestConcurrentCallsShareOneLoadAndOnlyOwnKeysAreServed(t *testing.T) {
	inWorldOf(t, "http", 2, func(t *testing.T, w *world) {
		c := w.counters()
		c.Concurrent = true
		w.handler = func(_ *member, _ http.ResponseWriter, r *http.Request) {
			work := func(ctx context.Context, _ *int) error { return sleep(ctx, time.Second) }
			assert.NoError(t, c.Do(r.Context(), keyIn(0, 2), work)) //nolint:testifylint // this is not the test's goroutine
			assert.ErrorContains(t, c.Do(r.Context(), keyIn(1, 2), work), "does not belong")
		}
		a, _ := w.pair()
		began := time.Now()
		var calls sync.WaitGroup
		for range 5 {
			calls.Go(func() { w.text(a, "key="+keyIn(0, 2), nil) })
		}
		calls.Wait()
		require.Less(t, time.Since(began), 2*time.Second)
		require.EqualValues(t, 1, c.inMemory.Load())
	})
}

func TestASuccessorCatchesUpAfterTheSave(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		events := make(chan string, 20)
		w.configure = func(c *service.Config[string]) {
			c.CatchUp = func(context.Context, *shards.Shard, string) error {
				events <- "catch up"
				return nil
			}
			c.Load = func(context.Context, shards.Assignment) (string, error) {
				events <- "load"
				return "0/1", nil
			}
			c.Background = func(ctx context.Context, _ *service.Owned[string]) error {
				<-ctx.Done()
				time.Sleep(time.Second)
				events <- "background"
				return ctx.Err()
			}
			c.Save = func(ctx context.Context, o *service.Owned[string]) error {
				assert.NoError(t, errors.Join(sleep(ctx, time.Second), o.Check()))
				events <- "save"
				return nil
			}
		}
		_, b := w.pair()
		time.Sleep(time.Minute)
		require.Empty(t, w.concerns(), "background work is no request that hangs")
		w.Move("0", b.Worker)
		w.via(b)(t.Context(), "k", "fail")
		for _, want := range []string{"load", "catch up", "load", "background", "save", "catch up", "background", "load", "catch up"} {
			require.Equal(t, want, <-events)
		}
	})
}

func TestTheCallsOfOneKeyTakeTurnsByDefault(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		w.counters()
		a := w.start("a")
		var calls sync.WaitGroup
		for range 50 {
			calls.Go(func() { w.text(a, "key=k", nil) })
		}
		calls.Wait()
		require.Equal(t, "200 51", w.text(a, "key=k", nil))
	})
}

func TestFailingEvictionsAreReportedAndABackgroundErrorLosesNothing(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		w.configure = func(c *service.Config[string]) {
			c.Background = func(ctx context.Context, _ *service.Owned[string]) error {
				return errors.Join(sleep(ctx, time.Minute), errors.New("no"))
			}
		}
		c := w.counters()
		c.MaxIdle = 5 * time.Second
		c.broken.Store(true)
		a := w.start("a")
		w.text(a, "key=k", nil)
		time.Sleep(59 * time.Second)
		require.Equal(t, []string{"SHARD_STALLED"}, w.concerns())
		require.Equal(t, "200 2", w.text(a, "key=k", nil))
		c.broken.Store(false)
		time.Sleep(2 * time.Second)
		require.Equal(t, "200 3", w.text(a, "key=k", nil))
	})
}

func TestALostCommitInBackgroundDropsOnlyItsKey(t *testing.T) {
	for other, save := range map[string]func(context.Context, *int) error{
		"200 2": func(context.Context, *int) error { return shardsql.ErrCommitUnknown },
		"200 1": func(context.Context, *int) error { panic("any state may be damaged") },
	} {
		inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
			c := w.counters()
			w.configure = func(config *service.Config[string]) {
				config.Background = func(ctx context.Context, _ *service.Owned[string]) error {
					if err := sleep(ctx, 20*time.Second); err != nil {
						return err
					}
					return c.Do(ctx, "saving", save)
				}
			}
			a := w.start("a")
			w.text(a, "key=saving", nil)
			w.text(a, "key=other", nil)
			time.Sleep(25 * time.Second)
			require.Equal(t, "200 1", w.text(a, "key=saving", nil))
			require.Equal(t, other, w.text(a, "key=other", nil))
		})
	}
}

func TestPeriodicSavingKeepsEveryKeyThroughLostCommits(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		c := w.counters()
		var saves atomic.Int64
		save := func(_ context.Context, _ *shards.Shard, key string, n *int) error {
			if c.broken.Load() {
				return shardsql.ErrCommitUnknown
			}
			saves.Add(1)
			c.stored.Store(key, *n)
			return nil
		}
		w.configure = func(config *service.Config[string]) {
			config.Background = func(ctx context.Context, _ *service.Owned[string]) error {
				for sleep(ctx, time.Second) == nil {
					for _, key := range c.Unsaved(ctx) {
						_ = c.Save(ctx, key, save)
					}
				}
				return nil
			}
		}
		c.broken.Store(true)
		a := w.start("a")
		w.text(a, "key=k", nil)
		w.text(a, "key=other", nil)
		time.Sleep(40 * time.Second)
		require.Equal(t, []string{"SHARD_STALLED"}, w.concerns())
		require.Equal(t, "200 2", w.text(a, "key=k", nil))
		c.broken.Store(false)
		time.Sleep(10 * time.Second)
		stored, _ := c.stored.Load("k")
		require.Equal(t, 2, stored)
		require.EqualValues(t, 2, saves.Load(), "a key is saved again only after another call")
		require.Empty(t, w.concerns())
		time.Sleep(30 * time.Second)
		require.EqualValues(t, 1, c.inMemory.Load(), "saving does not keep the other key from being idle")
	})
}

// All shards share one connection, and each needs it for a third of the stop grace.
func TestAShutdownHandsOverShardsAsFastAsTheySave(t *testing.T) {
	inWorldOf(t, "http", 6, func(t *testing.T, w *world) {
		w.adjust = func(c *shards.Config) { c.StopGrace, c.WarmUpTimeout = 9*time.Second, 20*time.Second }
		connection := make(chan struct{}, 1)
		var saved atomic.Int64
		w.configure = func(c *service.Config[string]) {
			c.Save = func(ctx context.Context, _ *service.Owned[string]) error {
				connection <- struct{}{}
				defer func() { <-connection }()
				err := sleep(ctx, 3*time.Second)
				if err == nil {
					saved.Add(1)
				}
				return err
			}
		}
		a := w.start("a")
		w.Owner("g", "5")
		time.Sleep(10 * time.Second)
		w.configure = nil
		w.start("b")
		require.NoError(t, a.Stop())
		require.EqualValues(t, 6, saved.Load())
		require.Empty(t, w.concerns())
	})
}

func TestAKeyWhoseTurnDoesNotEndIsReported(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		c := w.counters()
		w.handler = func(_ *member, _ http.ResponseWriter, r *http.Request) {
			d, _ := time.ParseDuration(keyOfRequest(r))
			_ = c.Do(r.Context(), keyOfRequest(r), func(ctx context.Context, _ *int) error { return sleep(ctx, d) })
		}
		a, _ := w.pair()
		defer w.traffic(time.Second, func(int) { w.text(a, "key=0s", nil) })()
		go w.text(a, "key=35s", nil)
		time.Sleep(33 * time.Second)
		require.Equal(t, []string{"SHARD_STALLED"}, w.concerns())
		time.Sleep(5 * time.Second)
		require.Empty(t, w.concerns())
	})
}

// Each key adds itself to a total in every shard when it is evicted.
func TestEvictCanCallStoppingShards(t *testing.T) {
	for name, stop := range map[string]func(*world, *member){
		"a shutdown": func(w *world, a *member) { require.NoError(w.t, a.Stop()) },
		"a merge":    func(w *world, _ *member) { w.Resize("g", 1) },
	} {
		inWorldOf(t, "http", 2, func(t *testing.T, w *world) {
			counters, call, totals := w.counters(), w.via(nil), []string{keyIn(0, 2), keyIn(1, 2)}
			counters.MaxKeys = 100
			store := counters.Evict
			counters.Evict = func(ctx context.Context, s *shards.Shard, key string, n *int) error {
				for _, total := range totals {
					if !slices.Contains(totals, key) && call(ctx, total, "") == "not-executed" {
						return service.ErrNotExecuted
					}
				}
				return store(ctx, s, key, n)
			}
			a, b := w.start("a"), w.start("b")
			time.Sleep(time.Minute)
			w.Move("0", a.Worker)
			w.Move("1", a.Worker)
			for i := range 8 {
				require.Equal(t, "200 1", w.text(a, fmt.Sprint("key=cart", i), nil))
			}
			stop(w, a)
			for _, total := range totals {
				require.Equal(t, "200 9", w.text(b, "key="+total, nil), name)
			}
			require.Empty(t, w.concerns(), name)
		})
	}
}

func TestAStopSavesWhatEvictHasChangedInAnotherKeyed(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		second, first := w.counters(), w.counters()
		// Whichever is saved first, the other one changes it again.
		for from, to := range map[*counters]*counters{first: second, second: first} {
			store := from.Evict
			from.Evict = func(ctx context.Context, s *shards.Shard, key string, n *int) (err error) {
				if key != "k" {
					err = to.Do(ctx, key[1:], func(_ context.Context, next *int) error {
						*next += *n
						return nil
					})
				}
				return errors.Join(err, store(ctx, s, key, n))
			}
		}
		a, b := w.pair()
		w.text(a, "key=kkk", nil)
		w.Move("0", b.Worker)
		stored, _ := first.stored.Load("k")
		require.Equal(t, 1, stored)
	})
}

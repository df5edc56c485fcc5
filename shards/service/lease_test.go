package service_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
	"github.com/weir-project/weir/shards/service"
)

// ledger is a store with a fence, for a service that saves only when Weir tells it to.
type ledger struct {
	service.Keyed[*int]

	// connections limits the concurrent writes, each of which takes perCall.
	connections    chan struct{}
	broken         atomic.Bool
	writes         atomic.Int64
	token          atomic.Uint64
	stored         sync.Map
	outcomes       sync.Map // of the requests, by their numbers
	afterIncrement func(context.Context, http.ResponseWriter)
}

func (l *ledger) write(ctx context.Context, s *shards.Shard, key string, n *int) error {
	select {
	case l.connections <- struct{}{}:
		defer func() { <-l.connections }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if l.broken.Load() {
		return errors.New("the store is down")
	}
	if err := errors.Join(sleep(ctx, perCall), (*worker.Shard)(s).Check(), l.confirm(ctx, s)); err != nil {
		return err
	}
	l.writes.Add(1)
	l.stored.Store(key, *n)
	return nil
}

func (l *ledger) confirm(_ context.Context, s *shards.Shard) error {
	if l.token.Load() > s.Token() {
		return shards.ErrNotOwner
	}
	return nil
}

func (l *ledger) read(_ context.Context, s *shards.Shard, key string) (*int, error) {
	l.token.Store(max(l.token.Load(), s.Token()))
	value, _ := l.stored.LoadOrStore(key, 0)
	return new(value.(int)), nil
}

func (l *ledger) total() (sum int) {
	for _, n := range l.stored.Range {
		sum += n.(int)
	}
	return sum
}

func (l *ledger) count(outcome string) (n int) {
	for _, seen := range l.outcomes.Range {
		if seen == outcome {
			n++
		}
	}
	return n
}

// ledger responds as the examples do, which take every error of Do for not-executed.
func (w *world) ledger(lease time.Duration) *ledger {
	l := &ledger{connections: make(chan struct{}, 16), afterIncrement: func(context.Context, http.ResponseWriter) {}}
	l.Load, l.Evict = l.read, l.write
	w.adjust = func(c *shards.Config) { c.Lease = lease }
	w.handler = func(_ *member, out http.ResponseWriter, r *http.Request) {
		err := l.Do(r.Context(), keyOfRequest(r), func(ctx context.Context, n *int) error {
			*n++
			l.afterIncrement(ctx, out)
			return nil
		})
		if err != nil {
			out.Header().Set(service.OutcomeHeader, "not-executed")
			out.WriteHeader(http.StatusServiceUnavailable)
		}
	}
	return l
}

// savedWhole keeps one counter in the shard's own state instead of a Keyed.
func (w *world) savedWhole(l *ledger) {
	var mu sync.Mutex
	counts := map[*shards.Shard]*int{}
	counter := func(ctx context.Context, s *shards.Shard) *int {
		if counts[s] == nil {
			counts[s], _ = l.read(ctx, s, "whole")
		}
		return counts[s]
	}
	w.configure = func(c *service.Config[string]) {
		c.Load = nil
		c.Save = func(ctx context.Context, o *service.Owned[string]) error {
			mu.Lock()
			n := counter(ctx, o.Shard)
			mu.Unlock()
			return l.write(ctx, o.Shard, "whole", n)
		}
	}
	w.handler = func(m *member, _ http.ResponseWriter, r *http.Request) {
		if keyOfRequest(r) == "hang" {
			<-r.Context().Done()
			return
		}
		mu.Lock()
		defer mu.Unlock()
		*counter(r.Context(), m.service.Owned(r.Context()).Shard)++
	}
}

func (w *world) outcome(m *member, key string) string {
	response, err := w.send(m, "key="+key, nil)
	if err != nil {
		return "unknown"
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode == http.StatusOK {
		return "ok"
	}
	return response.Header.Get(service.OutcomeHeader)
}

func (w *world) increment(l *ledger, m *member, period time.Duration) (stop func()) {
	return w.traffic(period, func(i int) { l.outcomes.Store(i, w.outcome(m, fmt.Sprint(i%7))) })
}

// outage may be shorter than the lease.
func (w *world) outage(d time.Duration) {
	var begun sync.WaitGroup
	begun.Go(w.BeginOutage)
	w.t.Cleanup(begun.Wait)
	time.Sleep(d)
	w.EndOutage()
}

func (w *world) running() *member {
	m := w.start("a")
	w.Owner("g", "0")
	time.Sleep(time.Second)
	return m
}

var waysToSave = map[string]func(*world, *ledger){"Evict": func(*world, *ledger) {}, "Save": (*world).savedWhole}

func withEachWayToSave(t *testing.T, lease time.Duration, test func(*testing.T, *world, *ledger)) {
	for name, use := range waysToSave {
		t.Run(fmt.Sprint(name, " ", lease), func(t *testing.T) {
			inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
				l := w.ledger(lease)
				use(w, l)
				test(t, w, l)
			})
		})
	}
}

func TestAnOutageOfTheClusterLosesNothingThatWasAcknowledged(t *testing.T) {
	for _, lease := range []time.Duration{500 * time.Millisecond, 2 * time.Second, shards.DefaultLease} {
		withEachWayToSave(t, lease, func(t *testing.T, w *world, l *ledger) {
			a := w.running()
			stop := w.increment(l, a, lease/53)
			time.Sleep(lease)
			w.outage(lease * 3 / 2)
			stop()
			require.Greater(t, l.count("ok"), 70)
			w.Owner("g", "0")
			require.Equal(t, "ok", w.outcome(a, "after"))
			require.NotContains(t, w.concerns(), "FLUSH_FAILED")
			require.NoError(t, a.Stop())
			require.GreaterOrEqual(t, l.total()-1, l.count("ok"))
			require.LessOrEqual(t, l.total()-1, l.count("ok")+l.count("unknown"))
		})
	}
}

func TestAnElectionCostsNoRequestAndNoSave(t *testing.T) {
	withEachWayToSave(t, shards.DefaultLease, func(t *testing.T, w *world, l *ledger) {
		a := w.running()
		stop := w.traffic(100*time.Millisecond, func(int) {
			began := time.Now()
			assert.Equal(t, "ok", w.outcome(a, "k"))
			assert.Zero(t, time.Since(began))
		})
		w.outage(2 * time.Second)
		time.Sleep(shards.DefaultLease)
		stop()
		require.Zero(t, l.writes.Load())
	})
}

func TestAServiceContinuesIfRenewalsReturnInTime(t *testing.T) {
	withEachWayToSave(t, shards.DefaultLease, func(t *testing.T, w *world, l *ledger) {
		a := w.running()
		stop := w.increment(l, a, 100*time.Millisecond)
		w.outage(7 * time.Second)
		require.Positive(t, l.total())
		time.Sleep(2 * time.Second)
		writes := l.writes.Load()
		time.Sleep(5 * time.Second)
		stop()
		require.Equal(t, writes, l.writes.Load(), "it writes behind again")
		require.Zero(t, l.count("not-executed")+l.count("unknown"))
		require.Empty(t, w.concerns())
		require.NoError(t, a.Stop())
		require.Equal(t, l.count("ok"), l.total())
	})
}

func TestStateThatIsLostNeverthelessIsReportedOnceTheClusterIsBack(t *testing.T) {
	withEachWayToSave(t, shards.DefaultLease, func(t *testing.T, w *world, l *ledger) {
		a := w.running()
		require.Equal(t, "ok", w.outcome(a, "k"))
		l.broken.Store(true)
		late := make(chan string)
		go func() {
			time.Sleep(6 * time.Second)
			late <- w.outcome(a, "other")
		}()
		a.CutLease()
		require.Equal(t, "not-executed", <-late)
		time.Sleep(11 * time.Minute)
		l.broken.Store(false)
		a.Reconnect()
		time.Sleep(9 * time.Minute)
		require.Contains(t, w.concerns(), "FLUSH_FAILED")
		require.Regexp(t, "shard 0 could not save its state.*the store is down", fmt.Sprint(w.group().GetConcerns()))
		time.Sleep(2 * time.Minute)
		require.Empty(t, w.concerns())
	})
}

func TestAChangeThatCannotBeSavedInTimeHasAnUnknownOutcome(t *testing.T) {
	for name, afterIncrement := range map[string]func(context.Context, http.ResponseWriter){
		"the handler takes the error for not-executed": func(context.Context, http.ResponseWriter) {},
		"it has already written its response":          func(_ context.Context, out http.ResponseWriter) { out.WriteHeader(http.StatusOK) },
	} {
		inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
			l := w.ledger(shards.DefaultLease)
			l.afterIncrement = afterIncrement
			a := w.running()
			l.broken.Store(true)
			time.AfterFunc(6*time.Second, func() { l.outcomes.Store(0, w.outcome(a, "k")) })
			w.outage(15 * time.Second)
			require.Equal(t, 1, l.count("unknown"), name)
			time.Sleep(5 * time.Second)
			require.NotContains(t, w.concerns(), "FLUSH_FAILED", "no caller relies on that change")
		})
	}
}

func TestACallThatCannotBeSavedInTimeIsNotConfirmed(t *testing.T) {
	inWorldOf(t, "grpc", 1, func(t *testing.T, w *world) {
		l := w.ledger(shards.DefaultLease)
		w.check = func(ctx context.Context) { _ = l.Do(ctx, "k", func(context.Context, *int) error { return nil }) }
		call := w.via(w.running())
		l.broken.Store(true)
		time.AfterFunc(6*time.Second, func() { l.outcomes.Store(0, call(t.Context(), "k", "id")) })
		w.outage(15 * time.Second)
		require.Equal(t, 1, l.count("unknown"))
	})
}

func TestARequestInFlightIsSavedBeforeItsResponse(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		l := w.ledger(shards.DefaultLease)
		l.afterIncrement = func(ctx context.Context, _ http.ResponseWriter) { _ = sleep(ctx, 7*time.Second) }
		a := w.running()
		go w.BeginOutage()
		require.Equal(t, "ok", w.outcome(a, "k"))
		require.Equal(t, 1, l.total())
		time.Sleep(shards.DefaultLease)
		w.EndOutage()
	})
}

func TestTheMessagesOfAStreamAreSavedToo(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		l := w.ledger(shards.DefaultLease)
		var confirmed atomic.Int64
		w.handler = func(_ *member, _ http.ResponseWriter, r *http.Request) {
			service.LongPoll(r.Context())
			for sleep(r.Context(), 70*time.Millisecond) == nil && l.Do(r.Context(), "k", func(_ context.Context, n *int) error {
				*n++
				return nil
			}) == nil {
				confirmed.Add(1)
			}
		}
		go w.outcome(w.running(), "k")
		w.outage(15 * time.Second)
		require.Greater(t, confirmed.Load(), int64(100))
		require.EqualValues(t, confirmed.Load(), l.total())
	})
}

func TestARequestThatHangsLeavesTimeForSave(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		l := w.ledger(shards.DefaultLease)
		w.savedWhole(l)
		a := w.running()
		require.Equal(t, "ok", w.outcome(a, "k"))
		go w.outcome(a, "hang")
		w.outage(15 * time.Second)
		require.Equal(t, 1, l.total())
	})
}

// Five seconds suffice for 8,000 writes of this store, and for 500 with one connection.
func TestManyKeysAreSavedAsFarAsTheStoreKeepsUp(t *testing.T) {
	const keys = 2000
	for connections, keepsUp := range map[int]bool{16: true, 1: false} {
		inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
			l := w.ledger(shards.DefaultLease)
			l.connections = make(chan struct{}, connections)
			w.handler = func(_ *member, _ http.ResponseWriter, r *http.Request) {
				for key := range keys {
					assert.NoError(t, l.Do(r.Context(), fmt.Sprint(key), func(_ context.Context, n *int) error {
						*n++
						return nil
					}))
				}
			}
			require.Equal(t, "ok", w.outcome(w.running(), "k"))
			w.outage(15 * time.Second)
			time.Sleep(5 * time.Second)
			require.Equal(t, keepsUp, l.total() == keys)
			reported := strings.Contains(fmt.Sprint(w.group().GetConcerns()), fmt.Sprintf("(keys left: %d)", keys-l.total()))
			require.Equal(t, !keepsUp, reported)
		})
	}
}

func (w *world) inFailsafeMode(l *ledger) {
	claim := func(_ context.Context, s *shards.Shard) error {
		l.token.Store(s.Token())
		return nil
	}
	w.adjust = func(c *shards.Config) {
		c.Lease, c.Failsafe = shards.DefaultLease, shards.Failsafe{Limit: time.Hour, Claim: claim, Confirm: l.confirm}
	}
}

func TestInFailsafeModeEachChangeIsSavedBeforeItsResponse(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		l := w.ledger(0)
		w.inFailsafeMode(l)
		a := w.running()
		stop := w.increment(l, a, 200*time.Millisecond)
		w.outage(time.Minute)
		require.Zero(t, l.count("not-executed")+l.count("unknown"))

		b := w.start("b")
		a.CutLease()
		require.Same(t, b.Worker, w.Owner("g", "0"))
		stop()
		a.Reconnect()
		time.Sleep(5 * time.Second)
		require.NotContains(t, w.concerns(), "FLUSH_FAILED")
		require.NoError(t, b.Stop()) // it has served the last requests, and writes behind
		require.Equal(t, l.count("ok"), l.total())
	})
}

func TestSaveIsRefusedInFailsafeMode(t *testing.T) {
	_, err := service.New(service.Config[int]{
		Worker: shards.Config{Group: "g", Address: "a:80", Failsafe: shards.Failsafe{Limit: time.Hour}},
		Save:   func(context.Context, *service.Owned[int]) error { return nil },
	})
	require.ErrorContains(t, err, "remove Worker.Failsafe")
}

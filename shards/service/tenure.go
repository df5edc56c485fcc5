package service

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

// tenure is the time for which this worker serves one shard under one token.
type tenure struct {
	desk  *desk
	shard *shards.Shard
	owned any // the *Owned that users see

	stopping context.Context //nolint:containedctx // it marks a point in the shard's life, and belongs to no call
	stop     context.CancelCauseFunc
	failed   atomic.Bool
	// patience ends the contexts of the requests. If the shard saves state in a stop, that happens early enough to leave time for it.
	patience     context.Context //nolint:containedctx // as for stopping
	losePatience context.CancelFunc
	saves        atomic.Bool

	requests inFlight
	results  results
	tables   sync.Map // the evictor of each *Keyed
}

func (t *tenure) state() *worker.Shard { return (*worker.Shard)(t.shard) }

func (t *tenure) fail(err error) {
	t.failed.Store(true) // the handler notices only later, and no further request may see the state
	t.stop(err)
}

// isIntact reports whether the shard's state may still be saved.
func (t *tenure) isIntact() bool { return !t.failed.Load() && t.state().Check() == nil }

// admit returns nil if the shard does not take the request. Otherwise the caller must end it.
func (t *tenure) admit(ctx context.Context, key string, n nesting) *request {
	if t.failed.Load() || t.shard.CheckConfirmed() != nil {
		return nil
	}
	late := t.stopping.Err() != nil
	if late && t.patience.Err() != nil || !t.requests.begin(n, late) {
		return nil
	}
	if n != outermost {
		t.desk.nests.Store(true)
	}
	r := t.newRequest(ctx, key, n)
	r.late = late
	r.counted.Store(true)
	return r
}

// do calls f within the request of ctx if the shard waits for that, and otherwise as a request of its own.
func (t *tenure) do(ctx context.Context, f func(context.Context) error) error {
	outer := requestOf(ctx)
	if outer != nil && outer.tenure == t && outer.isAwaited() {
		return f(ctx)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	// The end of a stream must not interrupt the work on its last message.
	r := t.admit(context.WithoutCancel(ctx), "", outermost)
	if r == nil {
		return ErrStopping
	}
	defer r.end()
	defer context.AfterFunc(ctx, func() {
		if t.stopping.Err() == nil {
			r.finish()
		}
	})()
	return f(r)
}

// background runs f until the shard begins to stop. It counts as an open stream for which the shard waits.
//
// Only a panic discards the shard's unsaved state. After an error that leaves a key in doubt, [Keyed.Do] has already dropped that key,
// and the others must still be saved.
func (t *tenure) background(f func(context.Context) error) {
	if !t.requests.begin(outermost, false) {
		return
	}
	r := t.newRequest(t.stopping, "", outermost)
	r.counted.Store(true)
	t.requests.lasting.Add(1)
	go func() {
		defer r.end()
		defer t.requests.lasting.Add(-1)
		returned := false
		err := recovering(func() error {
			err := f(r)
			returned = true
			return err
		})
		switch {
		case err == nil || t.stopping.Err() != nil:
		case !returned:
			t.fail(err)
		default:
			t.stop(err)
		}
	}()
}

// The result of a merge starts only when all its predecessors have stopped. If one of them has stopped while another's request has yet to
// call it, that call can find no owner. In a service that makes such calls, a shard therefore stays open for mergeOverlap, and a later call fails.
const (
	mergeOverlap = 500 * time.Millisecond
	// routerLag is how much later than the worker its router may learn of a stop.
	routerLag = 100 * time.Millisecond
)

// drain returns when the shard has no request, and accepts no more.
func (t *tenure) drain() {
	defer clock.AfterFunc(t.state().Worker().StopGrace*2/5, func() {
		if t.saves.Load() {
			t.losePatience()
		}
	})()
	t.evictWhileOpen()
	if nests := t.desk.nests.Load() || t.desk.courier.home.hasClient(); nests && t.shard.Count() > 0 && t.isMerging() {
		_ = clock.Sleep(t.state().Lasting(), clock.SystemTimers{}, mergeOverlap)
		t.evictWhileOpen()
	}
	<-t.requests.drain()
}

func (t *tenure) isMerging() bool {
	key := anyKey(t.shard.Keys())
	for waited := time.Duration(0); waited < routerLag; waited += firstRetry {
		if route, _, _ := t.desk.courier.router.Route(key); route.Token != t.shard.Token() {
			return route.Merging
		}
		_ = clock.Sleep(t.state().Lasting(), clock.SystemTimers{}, firstRetry)
	}
	return false
}

// anyKey takes about as many attempts as the shard's count.
func anyKey(keys shards.Keys) string {
	for i := 0; ; i++ {
		if key := strconv.Itoa(i); keys.Contains(key) {
			return key
		}
	}
}

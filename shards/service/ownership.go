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

// ownership holds the state with which this worker serves one shard under one token.
type ownership struct {
	dispatch *dispatch
	shard    *shards.Shard
	owned    any // the *Owned that users see

	stopping context.Context //nolint:containedctx // it marks a point in the shard's life, and belongs to no call
	stop     context.CancelCauseFunc
	failed   atomic.Bool
	// patience ends the contexts of the requests from before the stop.
	patience     context.Context //nolint:containedctx // as for stopping
	losePatience context.CancelFunc
	// refusal is set if the shard's state was read before its claim; see catchup.go.
	refusal error

	evicts    atomic.Bool // some Keyed has an Evict function
	saveError atomic.Pointer[error]
	// short is set while only the lease's reserve is left. backlogs counts the calls of saveBacklog; see lease.go.
	short    atomic.Bool
	backlogs atomic.Int32
	// used is set by the first request or background work, before which there is nothing to save.
	used atomic.Bool

	requests inFlight
	results  results
	tables   sync.Map // the evictor of each *Keyed
}

func (o *ownership) state() *worker.Shard { return (*worker.Shard)(o.shard) }

func (o *ownership) fail(err error) {
	o.failed.Store(true) // the handler notices only later, and no further request may see the state
	o.stop(err)
}

// isIntact reports whether the shard's state may still be saved.
func (o *ownership) isIntact() bool { return !o.failed.Load() && o.state().Check() == nil }

// admit returns nil if the shard does not take the request. Otherwise the caller must end it.
func (o *ownership) admit(ctx context.Context, key string, n nesting) *request {
	if o.failed.Load() || o.shard.CheckConfirmed() != nil {
		return nil
	}
	late, limit := o.stopping.Err() != nil, o.patience
	if late { // the call may come from a shard that has been saving for longer than the stop grace
		limit = o.state().CallLimit()
	}
	if late && limit.Err() != nil || !o.requests.begin(n, late) {
		return nil
	}
	if n != outermost {
		o.dispatch.nests.Store(true)
	}
	if !o.used.Load() { // a plain read keeps the requests of a busy shard from contending
		o.used.Store(true)
	}
	r := o.newRequest(ctx, key, n)
	r.late, r.shard = late, limit
	r.counted.Store(true)
	return r
}

// do calls f within the request of ctx if the shard waits for that, and otherwise as a request of its own.
func (o *ownership) do(ctx context.Context, f func(context.Context) error) error {
	outer := requestOf(ctx)
	if outer != nil && outer.ownership == o && outer.isAwaited() {
		return f(ctx)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	// The end of a stream must not interrupt the work on its last message.
	r := o.admit(context.WithoutCancel(ctx), "", outermost)
	if r == nil {
		return ErrStopping
	}
	defer r.end()
	defer context.AfterFunc(ctx, func() {
		if o.stopping.Err() == nil {
			r.finish()
		}
	})()
	return f(r)
}

// background runs f until the shard begins to stop. It counts as an open stream for which the shard waits.
//
// Only a panic discards the shard's unsaved state. After an error that leaves a key in doubt, [Keyed.Do] has already dropped that key,
// and the others must still be saved.
func (o *ownership) background(f func(context.Context) error) {
	if !o.requests.begin(outermost, false) {
		return
	}
	o.used.Store(true)
	r := o.newRequest(o.stopping, "", outermost)
	r.counted.Store(true)
	o.requests.longLived.Add(1)
	go func() {
		defer r.end()
		defer o.requests.longLived.Add(-1)
		returned := false
		err := recovering(func() error {
			err := f(r)
			returned = true
			return err
		})
		switch {
		case err == nil || o.stopping.Err() != nil:
		case !returned:
			o.fail(err)
		default:
			o.stop(err)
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

// drain returns when the shard has no request, accepts no more, and has evicted its keys. It evicts while it still admits calls: Evict
// may call a key of this shard, or of one that is stopping too, and no next owner could take that call until Evict had returned.
func (o *ownership) drain() {
	defer clock.AfterFunc(o.state().Worker().CallGrace(), o.losePatience)()
	o.evictAfterRequests()
	if nests := o.dispatch.nests.Load() || o.dispatch.forwarder.home.hasClient(); nests && o.shard.Count() > 0 && o.isMerging() {
		_ = clock.Sleep(o.state().CallLimit(), clock.SystemTimers{}, mergeOverlap)
	}
	for {
		<-o.requests.drain()
		if o.countKeys() == 0 || !o.isIntact() {
			return
		}
		o.requests.reopen()
		o.evictKeys()
		if o.countKeys() > 0 { // a call has the key, perhaps that of a stream, for which the drain does not wait
			_ = clock.Sleep(o.state().Owned(), clock.SystemTimers{}, settlePoll)
		}
	}
}

func (o *ownership) isMerging() bool {
	key := anyKey(o.shard.Keys())
	for waited := time.Duration(0); waited < routerLag; waited += firstRetry {
		if route, _, _ := o.dispatch.forwarder.router.Route(key); route.Token != o.shard.Token() {
			return route.Merging
		}
		_ = clock.Sleep(o.state().CallLimit(), clock.SystemTimers{}, firstRetry)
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

package service

import (
	"context"
	"sync/atomic"

	"github.com/weir-project/weir/shards/internal/worker"
)

// request is one execution at a shard, and its context.
type request struct {
	requestContext

	ownership *ownership
	key       string
	nesting   nesting
	// late means that it was admitted while the shard was stopping. flushing marks the context in which a stopping shard saves its state.
	late, flushing bool
	// hasCaller is false for background work and for the messages of a stream.
	hasCaller bool
	// counted means that it is among the shard's requests in flight.
	counted atomic.Bool
	// streams counts its open streams: an upload and a response can overlap.
	streams atomic.Int64
	// cut means that this package has closed one of them.
	cut atomic.Bool
	// recorded means that its result has been counted.
	recorded atomic.Bool
	// inDoubt means that it has made a change that may be lost, so its outcome is unknown whatever its handler responds.
	inDoubt atomic.Bool
}

func (o *ownership) newRequest(parent context.Context, key string, n nesting) *request {
	return &request{parent: parent, shard: o.patience, ownership: o, key: key, nesting: n}
}

func requestOf(ctx context.Context) *request {
	r, _ := ctx.Value(worker.RequestKey{}).(*request)
	return r
}

// hasCaller reports whether ctx belongs to a request of a client, or to a message of its stream.
func hasCaller(ctx context.Context) bool {
	for r := requestOf(ctx); r != nil; r = requestOf(r.parent) {
		if r.hasCaller {
			return true
		}
	}
	return false
}

func (r *request) Value(key any) any {
	switch key {
	case worker.RequestKey{}:
		return r
	case r.ownership.dispatch:
		return r.ownership.owned
	case worker.RefusalKey{}:
		if r.hasCaller && r.ownership.refusal != nil {
			return r.ownership.refusal
		}
		return r.parent.Value(key)
	default:
		return r.requestContext.Value(key)
	}
}

// isAwaited reports whether the shard will stay with this worker until the request has finished.
func (r *request) isAwaited() bool { return r.flushing || r.counted.Load() && r.streams.Load() == 0 }

// interrupted reports whether the shard, and not the caller, has ended the request's context.
func (r *request) interrupted() bool { return r.cut.Load() || r.shardHasEnded() }

// release lets the shard stop without the request.
func (r *request) release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counted.Swap(false) {
		r.ownership.requests.longLived.Add(-min(r.streams.Load(), 1))
		r.ownership.requests.end(r.late)
	}
}

// addStreams keeps a request in flight among the long-lived ones while it has a stream.
func (r *request) addStreams(n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	open := r.streams.Add(n)
	if r.counted.Load() {
		r.ownership.requests.longLived.Add(min(open, 1) - min(open-n, 1))
	}
}

func (r *request) end() {
	r.ownership.shard.AddLoad(1)
	r.finish()
	r.release()
}

// record counts the result. A handler usually responds with an error once its caller has gone, so that error means nothing. The caller
// is not to blame, however, if the shard reports a stall, such as a database that it cannot reach.
func (r *request) record(failure string) {
	if r.recorded.Swap(true) {
		return
	}
	o := r.ownership
	meter, abandoned := &o.dispatch.forwarder.meter, r.Err() != nil
	switch {
	case abandoned && o.state().IsStalled():
		o.results.abandoned.Add(1)
		meter.Fail(o.shard.Name(), r.key, "no response before the caller gave up")
	case abandoned:
		o.results.abandoned.Add(1)
		meter.Canceled.Add(1)
	case failure != "":
		o.results.failed.Add(1)
		meter.Fail(o.shard.Name(), r.key, failure)
	default:
		o.results.succeeded.Add(1)
		meter.Succeeded.Add(1)
	}
}

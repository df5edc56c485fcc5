package service

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/weir-project/weir/internal/base/shardkey"
)

// dispatch admits requests to the shards of one service.
type dispatch struct {
	forwarder *forwarder
	// nests is set once this worker has received a call from within a request, which may be that of another group.
	nests atomic.Bool
	// writesBehind has as its keys each *Keyed without Evict in which the application has looked for keys to save.
	writesBehind sync.Map

	mu         sync.RWMutex
	ownerships shardkey.Index[*ownership]
}

func (d *dispatch) open(o *ownership) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ownerships.Put(o.shard.Name(), uint32(o.shard.Count()), o)
}

// close removes only that ownership. After a lost lease, a later one of the shard can overlap with its end.
func (d *dispatch) close(o *ownership) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ownerships.Delete(o.shard.Name(), func(other *ownership) bool { return other == o })
}

// execution runs the application's handler. It describes the failure, or returns "" if there was none or the caller is to blame.
type execution func(*request) (failure string)

// serveRouted executes a request that another process has sent here, unless it was meant for another owner.
func (d *dispatch) serveRouted(ctx context.Context, key string, t ticket, execute execution) verdict {
	if t.group != d.forwarder.group { // the address has passed to a worker of another group
		return misdirected
	}
	switch {
	case !t.isFor(key):
		return otherKey
	case d.serve(ctx, key, t, execute):
		return served
	default:
		return misdirected
	}
}

// serveOrSend executes a request from a client here, or has the forwarder deliver it.
func (d *dispatch) serveOrSend(ctx context.Context, out outgoingRequest, execute execution) error {
	out.local = func() bool { return d.serve(ctx, out.key, ticket{nesting: nestingOf(ctx)}, execute) }
	return d.forwarder.deliver(ctx, out)
}

// serve calls execute if this worker owns the key as the ticket says, and otherwise returns false.
func (d *dispatch) serve(ctx context.Context, key string, t ticket, execute execution) bool {
	r := d.admit(ctx, key, t)
	if r == nil {
		return false
	}
	if t.group != "" { // a misdirected request would not show that this worker's own address works
		d.forwarder.meter.Received.Add(1)
	}
	failure := "a panic"
	defer func() {
		r.record(failure)
		r.end()
	}()
	failure = execute(r)
	return true
}

func (d *dispatch) admit(ctx context.Context, key string, t ticket) *request {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for candidate := range d.ownerships.Find(key) {
		if !t.names(candidate.shard) || t.nesting == outermost && candidate.isBacklogged() {
			continue
		}
		if r := candidate.admit(ctx, key, t.nesting); r != nil {
			r.hasCaller = true
			return r
		}
	}
	return nil
}

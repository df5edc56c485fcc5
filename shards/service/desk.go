package service

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/weir-project/weir/internal/shardkey"
)

// desk admits requests to the shards of one service.
type desk struct {
	courier *courier
	// nests is set once this worker has received a call from within a request, which may be that of another group.
	nests atomic.Bool

	mu      sync.RWMutex
	tenures shardkey.Index[*tenure]
}

func (d *desk) open(t *tenure) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.tenures.Put(t.shard.Name(), uint32(t.shard.Count()), t)
}

// close removes only that tenure. After a lost lease, a later one of the shard can overlap with its end.
func (d *desk) close(t *tenure) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.tenures.Delete(t.shard.Name(), func(other *tenure) bool { return other == t })
}

// execution runs the application's handler. It describes the failure, or returns "" if there was none or the caller is to blame.
type execution func(*request) (failure string)

// serveRouted executes a request that another process has sent here, unless it was meant for another owner.
func (d *desk) serveRouted(ctx context.Context, key string, t ticket, execute execution) verdict {
	if t.group != d.courier.group { // the address has passed to a worker of another group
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

// serveOrSend executes a request from a client here, or has the courier deliver it.
func (d *desk) serveOrSend(ctx context.Context, key string, size func() int, execute execution, remote func(destination) error) error {
	local := func() bool { return d.serve(ctx, key, ticket{nesting: nestingOf(ctx)}, execute) }
	return d.courier.deliver(ctx, parcel{key: key, size: size, local: local, remote: remote})
}

// serve calls execute if this worker owns the key as the ticket says, and otherwise returns false.
func (d *desk) serve(ctx context.Context, key string, t ticket, execute execution) bool {
	r := d.admit(ctx, key, t)
	if r == nil {
		return false
	}
	if t.group != "" { // a misdirected request would not show that this worker's own address works
		d.courier.meter.Received.Add(1)
	}
	failure := "a panic"
	defer func() {
		r.record(failure)
		r.end()
	}()
	failure = execute(r)
	return true
}

func (d *desk) admit(ctx context.Context, key string, t ticket) *request {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for candidate := range d.tenures.Find(key) {
		if !t.names(candidate.shard) {
			continue
		}
		if r := candidate.admit(ctx, key, t.nesting); r != nil {
			r.hasCaller = true
			return r
		}
	}
	return nil
}

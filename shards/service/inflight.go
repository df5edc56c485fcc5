package service

import (
	"context"
	"sync"
	"sync/atomic"
)

// nesting says whether another request waits for this one. A stopping shard waits for its requests, so it would deadlock if it held the
// calls that they make. But if it admitted every call, those of other shards could keep it from ever stopping.
type nesting string

const (
	outermost nesting = ""
	// nested is a call from a request. It may stem from a stopping shard, through a call that was sent before the stop.
	nested nesting = "nested"
	// urgent is a call for which a stopping shard is known to wait.
	urgent nesting = "urgent"
)

// nestingOf returns the nesting of a call that is sent now.
func nestingOf(ctx context.Context) nesting {
	switch r := requestOf(ctx); {
	case r == nil || !r.isAwaited():
		return outermost
	case r.nesting == urgent || r.ownership.stopping.Err() != nil:
		return urgent
	default:
		return nested
	}
}

// inFlight counts the requests for which a stopping shard waits.
type inFlight struct {
	// longLived counts those that are not expected to finish: streams and background work.
	longLived atomic.Int64

	mu sync.Mutex
	// early counts those that were admitted before the stop, and late the others.
	early, late int64
	drained     chan struct{} // nil until drain is called
}

// begin reports whether the request is admitted. late means that the shard is stopping.
func (f *inFlight) begin(n nesting, late bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.isDrained():
		return false
	case !late:
		f.early++
	case n == urgent, n == nested && f.early > 0:
		f.late++
	default:
		return false
	}
	return true
}

func (f *inFlight) end(late bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if late {
		f.late--
	} else {
		f.early--
	}
	if f.isDrained() {
		close(f.drained)
	}
}

// drain returns a channel that is closed as soon as there is no request. None is admitted after that.
func (f *inFlight) drain() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.drained = make(chan struct{})
	if f.isDrained() {
		close(f.drained)
	}
	return f.drained
}

// reopen undoes a drain that has ended.
func (f *inFlight) reopen() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.drained = nil
}

func (f *inFlight) isDrained() bool { return f.drained != nil && f.early+f.late == 0 }

// idle reports whether no request is expected to finish.
func (f *inFlight) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.early+f.late <= f.longLived.Load()
}

// onlyLate reports whether all requests from before the stop have finished.
func (f *inFlight) onlyLate() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.early == 0
}

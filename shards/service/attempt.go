package service

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

const (
	// superviseAfter spares the usual, short attempt a goroutine.
	superviseAfter = 250 * time.Millisecond
	// responseLag is how long after the end of its shard an owner's last bytes may still arrive.
	responseLag = time.Second
)

var errOwnerReplaced = errors.New("the worker has lost the shard, and has not responded")

// supervision ends an attempt whose receiver has lost the shard. That worker may be frozen or cut off, so its connection would never
// end. It also ends a relayed stream once this worker is shutting down.
type supervision struct {
	cancel context.CancelCauseFunc
	disarm func() bool
	// grace is the time.Duration that the attempt gets as a stream, or zero if it is none.
	grace atomic.Int64

	mu        sync.Mutex
	interrupt func()
}

// supervise returns the context of an attempt. The caller must call end.
func (f *forwarder) supervise(ctx context.Context, to destination) (context.Context, *supervision) {
	s := &supervision{}
	ctx, s.cancel = context.WithCancelCause(ctx)
	s.disarm = clock.AfterFunc(superviseAfter, func() {
		lag, cause := s.awaitCause(ctx, f, to)
		_ = clock.Sleep(ctx, clock.SystemTimers{}, lag)
		_ = clock.Sleep(ctx, clock.SystemTimers{}, time.Duration(s.grace.Load()))
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.interrupt != nil && ctx.Err() == nil {
			defer s.interrupt()
		}
		s.cancel(cause)
	})
	return ctx, s
}

func (s *supervision) awaitCause(ctx context.Context, f *forwarder, to destination) (lag time.Duration, cause error) {
	for ctx.Err() == nil {
		route, changed, _ := f.router.Route(to.key) // without a route, nothing is known about the owner
		switch {
		case route.Token > to.Token || route.Obstacle != "":
			return responseLag, errOwnerReplaced
		case f.retired.Err() == nil:
			select {
			case <-changed:
			case <-f.retired.Done():
			case <-ctx.Done():
			}
		case s.grace.Load() > 0:
			return 0, ErrStopping
		default: // it may yet become a stream
			_ = clock.Sleep(ctx, clock.SystemTimers{}, superviseAfter)
		}
	}
	return 0, nil
}

func (s *supervision) streaming(grace time.Duration) { s.grace.Store(int64(grace)) }

// interruptWith sets the function that ends a wait for the attempt's client, which the context does not.
func (s *supervision) interruptWith(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.interrupt = f
}

func (s *supervision) end() {
	s.interruptWith(nil)
	s.disarm()
	s.cancel(nil)
}

// endedBySupervision returns the cause if supervise has ended the context, and otherwise nil.
func endedBySupervision(ctx context.Context) error {
	if cause := context.Cause(ctx); errors.Is(cause, errOwnerReplaced) || errors.Is(cause, ErrStopping) {
		return cause
	}
	return nil
}

package worker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
)

// A canceled handler has a stop grace in which to return. After four fifths of it, its calls are made to give up, and at its end the
// process exits. That is right for a handler that hangs, but would discard the state of one that only waits for its store.
//
// A handler therefore declares when it saves state, and the grace does not run meanwhile. It begins again when the saving has ended, or
// the ownership is lost. So neither the runner nor a shutdown gives up on a shard that is saving and can still write.

// grace is the part of a shard's stop grace that [Shard.Saving] changes.
type grace struct {
	callLimit atomic.Pointer[context.Context] // see Shard.CallLimit

	mu     sync.Mutex
	saving bool
	endsAt time.Time // zero unless the grace has begun again
}

// CallLimit returns the limit for a call that begins now. The call must give up when that ends, whatever its own context, so that a
// canceled handler can still return in time. It ends when the ownership is lost, or when only a fifth of the stop grace is left.
func (s *Shard) CallLimit() context.Context { return *s.grace.callLimit.Load() }

// renewCallLimit gives later calls a new limit. Those that are under way keep theirs.
func (s *Shard) renewCallLimit() (end context.CancelFunc) {
	callLimit, end := context.WithCancel(s.owned)
	s.grace.callLimit.Store(&callLimit)
	return end
}

// Saving calls save, which may take for as long as the worker owns the shard. Calls must not overlap.
func (s *Shard) Saving(save func()) {
	endCalls := s.renewCallLimit()
	s.grace.set(true, time.Time{})
	restart := sync.OnceFunc(func() { s.grace.set(false, clock.Wall().Add(s.worker.StopGrace)) })
	defer context.AfterFunc(s.owned, restart)()
	defer restart()
	save()
	stop := clock.AfterFunc(s.worker.CallGrace(), endCalls)
	context.AfterFunc(s.owned, func() { stop() })
}

func (g *grace) set(saving bool, endsAt time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.saving, g.endsAt = saving, endsAt
}

// overtime returns how much longer to wait for a handler whose first stop grace, and then margin, have passed. While the handler is
// saving, that is only the time until the next look.
func (r *runner) overtime(margin time.Duration) time.Duration {
	r.grace.mu.Lock()
	defer r.grace.mu.Unlock()
	if r.grace.saving {
		return r.worker.StopGrace
	}
	return max(r.grace.endsAt.Add(margin).Sub(clock.Wall()), 0)
}

// Overtime implements noderuntime.Prolonger.
func (r *runner) Overtime() time.Duration {
	return r.overtime(fence.EffectWait(r.worker.MaxWrite, clock.Monotonic))
}

// CallGrace is the part of the stop grace that a canceled handler's calls may use.
func (w *Worker) CallGrace() time.Duration { return w.StopGrace - w.StopGrace/5 }

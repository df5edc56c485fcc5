package leader

import (
	"context"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// AwaitEffects is called when the process of an incarnation is known to have exited, before its placements are reassigned. A
// write that the process has sent to an unfenced sink can still take effect, so AwaitEffects waits for the longest maximum
// write time of those sinks. The wait counts from when this leader first learned of the exit, so a retry does not restart it.
//
// The result is a lower bound on the real time since then. For a worker, it is the time for which the worker has been gone; see
// [fsm.Exit]. The error is ErrTermOver or the context's cause.
func (l *Leader) AwaitEffects(ctx context.Context, inc fsm.Incarnation) (time.Duration, error) {
	r := l.current()
	if r == nil {
		return 0, ErrTermOver
	}
	return r.awaitEffects(ctx, inc)
}

func (r *leaderTerm) awaitEffects(ctx context.Context, inc fsm.Incarnation) (time.Duration, error) {
	class := clock.ClassOf(r.cfg.Clock)
	since := r.recordExit(inc)
	for {
		longest := time.Duration(r.fresh().EffectMS(inc)) * time.Millisecond
		waited := clock.MinElapsed(since, r.cfg.Clock.Now())
		left := fence.EffectWait(longest, class) - waited
		if left <= 0 {
			return max(longest, clock.ScaleDown(waited, clock.Million, clock.Million+class.Drift()), r.workerGoneFor(inc)), nil
		}
		if err := clock.Sleep(ctx, r.cfg.Timers, left); err != nil {
			return 0, err
		}
		if r.isClosed() {
			return 0, ErrTermOver
		}
	}
}

// recordExit returns when this term first learned that the incarnation's process had exited.
func (r *leaderTerm) recordExit(inc fsm.Incarnation) clock.Reading {
	view, now := r.fresh(), r.cfg.Clock.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	since, known := r.exits[inc]
	if known {
		return since
	}
	for old := range r.exits { // evict incarnations that have ended in the state
		if n, ok := view.NodeOf(old); !ok || ended(n.Status) {
			delete(r.exits, old)
		}
	}
	r.exits[inc] = now
	return now
}

// workerGoneFor estimates how long ago a worker has exited, and returns zero for an agent. The report may come from a process that
// was restarted only seconds later. A worker that this leader has never heard may have been gone for all of its lease.
func (r *leaderTerm) workerGoneFor(inc fsm.Incarnation) time.Duration {
	n, known := r.fresh().NodeOf(inc)
	if !known || n.Group == "" {
		return 0
	}
	if c := r.peer(inc); c != nil {
		if gone, seen := c.sinceLastSeen(r.cfg.Clock.Now()); seen {
			return min(gone, leaseOf(n))
		}
	}
	return leaseOf(n)
}

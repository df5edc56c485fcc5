package leader

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// stuckAfter is how long a loop may work without finishing a round or a proposal, in addition to the timeout of one
	// proposal. It is far above the duration of a round, because a leader that is only slow must keep its term: its successor
	// would be as slow.
	stuckAfter = 10 * time.Second
	// watchEvery is the period of the watchdog's checks.
	watchEvery = time.Second
)

// StuckError reports that one of the leader's loops has stopped making progress, as in a deadlock. The server must step down.
type StuckError struct {
	// Loop names the loop, and For is how long it had made no progress.
	Loop string
	For  time.Duration
	// Ended is closed if the loop returns after all. Its term is closed, so it can no longer propose or send anything.
	Ended <-chan struct{}
}

// Error names the loop.
func (e *StuckError) Error() string {
	return fmt.Sprintf("the leader's %s loop has made no progress for %v", e.Loop, e.For)
}

// watchdog detects a stuck loop. stepDownLoop only notices when ticks stop. A leader whose ticks commit while its expiry or
// scheduling loop is blocked would look healthy forever, and never fail a node over.
//
// The watchdog shares no lock with the loops' work and does not log, so whatever blocks a loop cannot block it too.
type watchdog struct {
	cfg   *Config
	loops sync.Map // set of *watchedLoop
}

// watchedLoop is the progress of one loop. Its methods do nothing on nil, which stands for a goroutine that is not watched.
type watchedLoop struct {
	name    string
	working atomic.Bool
	// missed counts the watchdog's checks since the last progress. Measuring the elapsed time instead would mistake a pause of
	// the whole process for a stuck loop.
	missed atomic.Int64
}

type watchedLoopKey struct{}

// watch returns a function that runs the loop under the watchdog.
func (w *watchdog) watch(name string, loop func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, remove := w.add(ctx, name)
		defer remove()
		return loop(ctx)
	}
}

// add watches the calling loop until remove is called. loopOf finds the loop in the returned context.
func (w *watchdog) add(ctx context.Context, name string) (_ context.Context, remove func()) {
	l := &watchedLoop{name: name}
	w.loops.Store(l, nil)
	return context.WithValue(ctx, watchedLoopKey{}, l), func() { w.loops.Delete(l) }
}

func loopOf(ctx context.Context) *watchedLoop {
	l, _ := ctx.Value(watchedLoopKey{}).(*watchedLoop)
	return l
}

// progress records that the loop has begun a round, or has finished a step of it.
func (l *watchedLoop) progress() {
	if l != nil {
		l.missed.Store(0)
		l.working.Store(true)
	}
}

// idle records that the loop waits for its next round, which may take any length of time.
func (l *watchedLoop) idle() {
	if l != nil {
		l.working.Store(false)
	}
}

// await calls wait and returns nil once it has returned. If a loop is stuck before that, await returns a *StuckError and
// leaves wait running.
func (w *watchdog) await(wait func()) error {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		wait()
	}()
	checks := w.cfg.Timers.NewTicker(watchEvery)
	defer checks.Stop()
	limit := stuckAfter + w.cfg.Timing.StepDownAfter()
	for {
		select {
		case <-ended:
			return nil
		case <-checks.C():
		}
		if name, stalled := w.check(); stalled > limit {
			return &StuckError{Loop: name, For: stalled, Ended: ended}
		}
	}
}

// check returns the loop that has worked longest without progress.
func (w *watchdog) check() (name string, stalled time.Duration) {
	for key := range w.loops.Range {
		l, _ := key.(*watchedLoop)
		if !l.working.Load() {
			continue
		}
		if d := time.Duration(l.missed.Add(1)) * watchEvery; d > stalled {
			name, stalled = l.name, d
		}
	}
	return name, stalled
}

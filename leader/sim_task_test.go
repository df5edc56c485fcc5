package leader

import (
	"context"
	"iter"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// simTask runs a control loop, or the processing of a node's reports, as a coroutine. It yields where it would block on a
// timer or a proposal. This lets the simulation run the production loops one at a time.
type simTask struct {
	s          *simServer
	ctx        context.Context //nolint:containedctx // of its term
	activeTerm *leaderTerm
	next       func() (struct{}, bool)
	stop       func()
	yield      func(struct{}) bool
	parks      int // number of waits; each wake-up is valid for one
	waits      bool
	// kicked means that a kick woke the task before its timer fired.
	byKick, kicked bool
}

// start creates a coroutine that runs after the current event.
func (s *simServer) start(f func()) {
	t := &simTask{s: s, ctx: s.ctx, activeTerm: s.activeTerm}
	t.next, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		t.yield = yield
		f()
	})
	s.tasks = append(s.tasks, t)
	s.ready = append(s.ready, t)
}

// resume runs a task until it waits or ends.
func (s *simServer) resume(t *simTask) {
	t.waits = false
	s.running = t
	_, more := t.next()
	s.running = nil
	if !more {
		for i, other := range s.tasks {
			if other == t {
				s.tasks = append(s.tasks[:i], s.tasks[i+1:]...)
				break
			}
		}
	}
}

// halt cancels a task's context and stops it wherever it is blocked.
func (s *simServer) halt(t *simTask) {
	s.running = t
	t.stop()
	s.running = nil
}

// wait yields until wake is called. It returns false when the simulation has ended.
func (t *simTask) wait() bool {
	t.parks++
	t.waits, t.kicked = true, false
	return t.yield(struct{}{})
}

func (t *simTask) wake() {
	if t.waits {
		t.waits = false
		t.s.ready = append(t.s.ready, t)
	}
}

// wakeIn wakes the task from its nth wait, counted from 1, after d.
func (t *simTask) wakeIn(d time.Duration, parks int) {
	t.s.on(d, func() {
		if t.parks == parks {
			t.wake()
		}
	})
}

// simFired is a timer's channel when the timer has fired.
var simFired = func() <-chan time.Time {
	c := make(chan time.Time)
	close(c)
	return c
}()

// simTimers creates timers that suspend the task that reads their channel.
type simTimers struct{ s *simServer }

// NewTimer implements clock.Timers.
func (x simTimers) NewTimer(d time.Duration) clock.Timer {
	t := &simTimer{s: x.s}
	t.Reset(d)
	return t
}

// NewTicker implements clock.Timers.
func (x simTimers) NewTicker(d time.Duration) clock.Ticker {
	return &simTicker{s: x.s, period: d, due: x.s.w.now + d}
}

// simTimer is the reconcile loop's timer. A kick also wakes it.
type simTimer struct {
	s   *simServer
	due time.Duration
}

// simIdle delays the timer while the state is unchanged, which is legal and saves most reconcile rounds.
const simIdle = 250 * time.Millisecond

// C implements clock.Timer.
func (t *simTimer) C() <-chan time.Time {
	k := t.s.running
	k.byKick = true
	if k.ctx.Err() == nil && len(k.activeTerm.kicked) == 0 {
		k.wakeIn(t.due-t.s.w.now+simIdle, k.parks+1)
		if k.wait() && k.ctx.Err() == nil && !k.kicked {
			return simFired
		}
	}
	if k.ctx.Err() != nil { // only one channel may be ready, because select would choose at random
		select {
		case <-k.activeTerm.kicked:
		default:
		}
	}
	return nil
}

// Reset implements clock.Timer.
func (t *simTimer) Reset(d time.Duration) { t.due = t.s.w.now + d }

// Stop implements clock.Timer.
func (*simTimer) Stop() bool { return true }

type simTicker struct {
	s           *simServer
	period, due time.Duration
}

// C implements clock.Ticker. Missed ticks are dropped.
func (t *simTicker) C() <-chan time.Time {
	k, w := t.s.running, t.s.w
	if w.now < t.due && k.ctx.Err() == nil {
		k.wakeIn(t.due-w.now, k.parks+1)
		k.wait()
	}
	select { // an early plan only saves time, and with two ready channels the loop would choose at random
	case <-k.activeTerm.planDue:
	default:
	}
	if k.ctx.Err() != nil {
		return nil
	}
	for t.due <= w.now {
		t.due += t.period
	}
	return simFired
}

// Reset implements clock.Ticker.
func (t *simTicker) Reset(d time.Duration) { t.period, t.due = d, t.s.w.now+d }

// Stop implements clock.Ticker.
func (*simTicker) Stop() {}

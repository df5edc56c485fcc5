package serve

import (
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// A server has about twenty periodic loops, which usually find nothing to do. Waking the process costs far more than such a
// round. Their tickers therefore start on a common grid, so that one wake-up serves them all.
const tickerGrid = 100 * time.Millisecond

// alignedTimers makes tickers whose first tick comes up to tickerGrid early.
type alignedTimers struct {
	clock.SystemTimers
	origin time.Time
}

// NewTicker implements clock.Timers.
func (a alignedTimers) NewTicker(period time.Duration) clock.Ticker {
	if period < tickerGrid {
		return a.SystemTimers.NewTicker(period)
	}
	t := &alignedTicker{ticks: make(chan time.Time, 1), period: period, start: a.origin.Add(time.Since(a.origin).Truncate(tickerGrid))}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(t.untilNext(), t.fire)
	return t
}

// alignedTicker ticks at whole periods after start. The phase of a time.Ticker cannot be chosen.
type alignedTicker struct {
	ticks chan time.Time

	mu     sync.Mutex
	timer  *time.Timer
	start  time.Time
	period time.Duration // zero while stopped
}

func (t *alignedTicker) untilNext() time.Duration { return t.period - time.Since(t.start)%t.period }

func (t *alignedTicker) fire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.period == 0 {
		return
	}
	t.timer.Reset(t.untilNext())
	select {
	case t.ticks <- time.Now():
	default:
	}
}

// C implements clock.Ticker.
func (t *alignedTicker) C() <-chan time.Time { return t.ticks }

// Reset implements clock.Ticker. The ticker then leaves the grid.
func (t *alignedTicker) Reset(period time.Duration) {
	t.Stop()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.start, t.period = time.Now(), period
	t.timer.Reset(period)
}

// Stop implements clock.Ticker.
func (t *alignedTicker) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.period = 0
	t.timer.Stop()
	select {
	case <-t.ticks:
	default:
	}
}

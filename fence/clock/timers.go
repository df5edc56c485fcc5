package clock

import (
	"context"
	"time"
)

// Timer fires once each time it is armed. No stale value is delivered after Reset or Stop.
type Timer interface {
	// C receives the time of firing.
	C() <-chan time.Time
	// Reset rearms the timer to fire after d.
	Reset(d time.Duration)
	// Stop disarms the timer; it reports whether it was armed.
	Stop() bool
}

// Ticker fires periodically, and drops ticks for a slow receiver.
type Ticker interface {
	// C receives the time of each tick.
	C() <-chan time.Time
	// Reset changes the period, which must be above zero.
	Reset(d time.Duration)
	// Stop ends the ticks. The channel stays open.
	Stop()
}

// Timers creates timers. A timer may fire late and uses its own clock, so lease decisions must read a Clock after waking.
type Timers interface {
	NewTimer(d time.Duration) Timer
	NewTicker(d time.Duration) Ticker
}

// SystemTimers makes timers of package time, which follow fake time inside a testing/synctest bubble.
type SystemTimers struct{}

// NewTimer returns a timer that fires after d.
func (SystemTimers) NewTimer(d time.Duration) Timer { return systemTimer{time.NewTimer(d)} }

// NewTicker returns a ticker with period d, which must be above zero.
func (SystemTimers) NewTicker(d time.Duration) Ticker { return systemTicker{time.NewTicker(d)} }

type systemTimer struct{ t *time.Timer }

func (s systemTimer) C() <-chan time.Time   { return s.t.C }
func (s systemTimer) Reset(d time.Duration) { s.t.Reset(d) }
func (s systemTimer) Stop() bool            { return s.t.Stop() }

type systemTicker struct{ t *time.Ticker }

func (s systemTicker) C() <-chan time.Time   { return s.t.C }
func (s systemTicker) Reset(d time.Duration) { s.t.Reset(d) }
func (s systemTicker) Stop()                 { s.t.Stop() }

// Sleep waits for d. If the context ends first, it returns the context's cause.
func Sleep(ctx context.Context, timers Timers, d time.Duration) error {
	t := timers.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C():
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Wall is the wall clock. It is for display only: no decision may depend on it.
func Wall() time.Time { return time.Now() }

// AfterFunc calls f on a new goroutine after d, unless stop is called first. Unlike a [Timer], it needs no goroutine that waits.
func AfterFunc(d time.Duration, f func()) (stop func() bool) { return time.AfterFunc(d, f).Stop }

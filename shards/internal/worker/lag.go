package worker

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Only the application knows what its work is, so it measures how long that work has waited. The worker asks for all of its shards at
// once, on goroutines of its own, and compares the results with the application's limit.

const (
	// lagPause is the shortest time between two measurements. A new shard is measured early, so that a move hardly interrupts the report of
	// its lag, but a thousand new shards must not cause a thousand queries.
	lagPause = time.Second
	// maxHungMeasurements bounds the goroutines of a function that ignores its context.
	maxHungMeasurements = 8
	// maxLag leaves room for arithmetic. The age of a zero time.Time is the largest Duration.
	maxLag = 9e9 * time.Second
)

// MeasureFunc returns the lags of shards by their names. A shard that is missing has no work waiting.
type MeasureFunc func(context.Context, []*fsm.Work) (map[string]time.Duration, error)

// Lag holds the application's settings, and the state that a worker's measurements share.
type Lag struct {
	measure         MeasureFunc
	limit, interval time.Duration
	requested       chan struct{}
	running         atomic.Int64
}

// NewLag returns the value for [Worker.Lag].
func NewLag(measure MeasureFunc, limit, interval time.Duration) *Lag {
	return &Lag{measure: measure, limit: limit, interval: interval, requested: make(chan struct{}, 1)}
}

// request asks for an early measurement. It does nothing for a nil Lag.
func (l *Lag) request() {
	if l == nil {
		return
	}
	select {
	case l.requested <- struct{}{}:
	default:
	}
}

// shardLag is what the measurements have said about one shard.
type shardLag struct {
	plusOneMS atomic.Uint64 // zero while the lag is unknown

	// Only WatchLag uses these. failingSince is when the first of the current run of failed measurements began.
	failing      bool
	failingSince time.Duration

	mu   sync.Mutex
	late map[any]time.Duration // see SetLate
}

func (l *shardLag) get() (ms uint64, known bool) {
	stored := l.plusOneMS.Load()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, lag := range l.late {
		stored = max(stored, uint64(lag.Milliseconds())+1)
	}
	return max(stored, 1) - 1, stored != 0
}

// SetLate reports a lag that needs no measurement by the application, such as that of a schedule, until ClearLate is called with the same
// source. The source judges its own lag, and reports only one that is a problem: alerts compare the figure with the application's limit.
func (s *Shard) SetLate(source any, lag time.Duration, detail string, since time.Duration) {
	s.lag.mu.Lock()
	if s.lag.late == nil {
		s.lag.late = map[any]time.Duration{}
	}
	s.lag.late[source] = max(lag, 0)
	s.lag.mu.Unlock()
	s.SetStall(source, reasonLagging, detail, since)
}

// ClearLate withdraws a source's lag, if it has reported one.
func (s *Shard) ClearLate(source any) {
	s.lag.mu.Lock()
	delete(s.lag.late, source)
	s.lag.mu.Unlock()
	s.ClearStall(source)
}

// WatchLag measures the lag of the worker's shards until ctx is done.
func (w *Worker) WatchLag(ctx context.Context) {
	pause := min(lagPause, w.Lag.interval)
	for {
		w.measureLag(ctx)
		if clock.Sleep(ctx, w.Timers, pause) != nil {
			return
		}
		due := w.Timers.NewTimer(w.Lag.interval - pause)
		select {
		case <-ctx.Done():
		case <-due.C():
		case <-w.Lag.requested:
		}
		due.Stop()
	}
}

func (w *Worker) measureLag(ctx context.Context) {
	shards := w.census.running()
	if len(shards) == 0 || ctx.Err() != nil {
		return
	}
	works := make([]*fsm.Work, len(shards))
	for i, s := range shards {
		works[i] = s.Work()
	}
	began := w.Node.Elapsed()
	lags, err := w.Lag.call(ctx, w.Timers, works)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		shards[0].Log().Warn("cannot measure the lag", "error", err)
	}
	now := w.Node.Elapsed()
	for _, s := range shards {
		if err != nil {
			s.failLag(err, began, now)
		} else {
			s.setLag(min(max(lags[s.Work().Shard], 0), maxLag), now)
		}
	}
}

// call gives up on the function after the limit. By then the lag may be beyond that limit, whatever it was before.
func (l *Lag) call(ctx context.Context, timers clock.Timers, works []*fsm.Work) (map[string]time.Duration, error) {
	if l.running.Load() >= maxHungMeasurements {
		return nil, fmt.Errorf("%d calls have not returned", maxHungMeasurements)
	}
	type result struct {
		lags map[string]time.Duration
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	returned := make(chan result, 1)
	l.running.Add(1)
	go func() {
		r := result{err: errGoexit}
		defer func() {
			if value := recover(); value != nil {
				r.err = fmt.Errorf("panic: %v", value)
			}
			l.running.Add(-1)
			returned <- r
		}()
		r.lags, r.err = l.measure(ctx, works)
	}()
	timeout := timers.NewTimer(l.limit)
	defer timeout.Stop()
	select {
	case r := <-returned:
		return r.lags, r.err
	case <-timeout.C():
		return nil, fmt.Errorf("the call has not returned within %v", l.limit)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// setLag dates a stall to when the lag passed the limit. Its age, and so its severity, then survives a move of the shard.
func (s *Shard) setLag(lag, now time.Duration) {
	s.lag.failing = false
	s.storeLag(uint64(lag.Milliseconds()) + 1)
	if limit := s.worker.Lag.limit; lag > limit {
		detail := fmt.Sprintf("its work has waited for %v, and the limit is %v", (lag + time.Second - 1).Truncate(time.Second), limit)
		s.SetStall(&s.lag, reasonLagging, detail, now-(lag-limit))
		return
	}
	s.ClearStall(&s.lag)
}

// failLag leaves the last result in force until measurements have failed for as long as the limit.
func (s *Shard) failLag(err error, began, now time.Duration) {
	if !s.lag.failing {
		s.lag.failing, s.lag.failingSince = true, began
	}
	if now-s.lag.failingSince >= s.worker.Lag.limit {
		s.storeLag(0)
		s.SetStall(&s.lag, reasonLagUnknown, "its lag cannot be measured: "+err.Error(), s.lag.failingSince)
	}
}

func (s *Shard) storeLag(plusOneMS uint64) {
	if s.lag.plusOneMS.Swap(plusOneMS) != plusOneMS {
		s.placement.MarkProgress()
	}
}

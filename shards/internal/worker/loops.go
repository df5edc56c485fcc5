package worker

import (
	"context"
	"time"
)

// BeginLoop counts a loop of transactions as awake until end is called, except after [Shard.BeginSleep].
func (s *Shard) BeginLoop() (end func()) {
	s.skipSleep()
	s.progress.awakeLoops.Add(1)
	return func() { s.progress.awakeLoops.Add(-1) }
}

// BeginSleep counts a loop as asleep until end is called. The progress deadline does not run while all of the shard's loops sleep. A loop
// that is awake has to make progress itself, or a sleeping schedule would hide that a poll beside it is stuck.
func (s *Shard) BeginSleep() (end func()) {
	p := &s.progress
	p.sleepingLoops.Add(1)
	p.awakeLoops.Add(-1)
	return func() {
		s.skipSleep()
		p.awakeLoops.Add(1)
		p.sleepingLoops.Add(-1)
	}
}

// skipSleep restarts the progress deadline if the shard has loops, and all of them sleep.
func (s *Shard) skipSleep() {
	if p := &s.progress; s.worker.ProgressDeadline > 0 && p.sleepingLoops.Load() > 0 && p.awakeLoops.Load() == 0 {
		p.last.Store(int64(s.worker.Node.Elapsed()))
	}
}

// Sleep is a loop's wait until a known time. It ends early with ctx or wake.
func (s *Shard) Sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	defer s.BeginSleep()()
	timer := s.worker.Timers.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-wake:
	case <-ctx.Done():
	}
}

// Reopened returns nil unless a barrier holds back the shard's transactions. The result is closed when they may continue.
func (s *Shard) Reopened() <-chan struct{} {
	g := &s.arrival.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.reopened
}

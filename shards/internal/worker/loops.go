package worker

import (
	"context"
	"time"
)

// BeginLoop counts a loop of transactions as awake until end is called, except while it is in [Shard.Sleep].
func (s *Shard) BeginLoop() (end func()) {
	s.progress.awakeLoops.Add(1)
	return func() { s.progress.awakeLoops.Add(-1) }
}

// Sleep is a loop's wait until a known time. It ends early with ctx or wake. The progress deadline does not run while all of the shard's
// loops sleep. A loop that is awake has to make progress itself, or a sleeping schedule would hide that a poll beside it is stuck.
func (s *Shard) Sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	s.progress.awakeLoops.Add(-1)
	defer s.progress.awakeLoops.Add(1)
	slice := d
	if deadline := s.worker.ProgressDeadline; deadline > 0 {
		slice = max(deadline/4, time.Millisecond)
	}
	timer := s.worker.Timers.NewTimer(min(d, slice))
	defer timer.Stop()
	defer s.restartDeadlineIfAsleep() // the work that follows gets the whole deadline
	for {
		s.restartDeadlineIfAsleep()
		select {
		case <-timer.C():
		case <-wake:
			return
		case <-ctx.Done():
			return
		}
		if d -= slice; d <= 0 {
			return
		}
		timer.Reset(min(d, slice))
	}
}

func (s *Shard) restartDeadlineIfAsleep() {
	if s.progress.awakeLoops.Load() == 0 {
		s.progress.last.Store(int64(s.worker.Node.Elapsed()))
	}
}

// Reopened returns nil unless a barrier holds back the shard's transactions. The result is closed when they may continue.
func (s *Shard) Reopened() <-chan struct{} {
	g := &s.arrival.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.reopened
}

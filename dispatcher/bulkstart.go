package dispatcher

import (
	"sync"
	"time"
)

// A dispatcher without rows still calls its sink every few seconds, to store its position or to probe for lost commits. When a
// changefeed starts thousands of tables, each call of a starting table would queue behind one such call for every table that has
// started already, and the total time would grow with the square of their number.
//
// Idle dispatchers therefore postpone those calls while starts of their changefeed are queued on the node. That does not delay
// the watermark, which cannot pass a dispatcher that has yet to start. Rows and barriers are never postponed.

// maxYield bounds the postponement, so that lost commits are noticed even if starts keep failing.
const maxYield = time.Minute

// startCounts counts a node's dispatchers that are starting or waiting to start, by changefeed.
type startCounts struct {
	mu     sync.Mutex
	counts map[string]int
}

func (s *startCounts) add(changefeed string, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts == nil {
		s.counts = map[string]int{}
	}
	s.counts[changefeed] += n
	if s.counts[changefeed] == 0 {
		delete(s.counts, changefeed)
	}
}

func (s *startCounts) of(changefeed string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts[changefeed]
}

// yieldsToStarts reports whether the worker should postpone a probe, or a write without rows. The write that ends a copy is not
// postponed, because the table is reported as copying until then.
func (a *assignment) yieldsToStarts() bool {
	n := a.node
	now := n.elapsed()
	_, copying := a.activity.copyTime(now)
	a.yielding.start(now)
	if !copying && n.starting.of(a.work.Changefeed) > n.cfg.Limits.ConcurrentStarts && a.yielding.elapsed(now) < maxYield {
		return true
	}
	a.yielding = stopwatch{}
	return false
}

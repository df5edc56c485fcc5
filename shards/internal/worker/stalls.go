package worker

import (
	"cmp"
	"strings"
	"sync"
	"time"
)

// maxStallDetail bounds a heartbeat, which can carry the stalls of hundreds of shards.
const maxStallDetail = 512

// stalls holds what keeps a shard from working. Concurrent calls can wait for different things, so each has its own entry.
type stalls struct {
	mu       sync.Mutex
	bySource map[any]stall
}

type stall struct {
	reason, detail string
	since          time.Duration
	// rank is 1 for the action of a checkpoint. That holds no handler, and must not hide a stall that does.
	rank int
}

// SetStall reports to the leader that the shard has been unable to work since the given elapsed time of the node. The report lasts until
// ClearStall is called with the same source, which is any comparable value.
func (s *Shard) SetStall(source any, reason, detail string, since time.Duration) {
	detail = strings.ToValidUTF8(detail[:min(len(detail), maxStallDetail)], "")
	next := stall{reason: reason, detail: detail, since: since}
	if m, ok := source.(*knownBarrier); ok && m.Checkpoint {
		next.rank = 1
	}
	switch previous := s.stalls.swap(source, next); {
	case previous.reason != next.reason:
		s.placement.MarkUrgent()
	case previous != next:
		s.placement.MarkProgress()
	}
}

// ClearStall withdraws a source's report, if it has made one.
func (s *Shard) ClearStall(source any) { s.SetStall(source, "", "", 0) }

// IsStalled reports whether any source has a report.
func (s *Shard) IsStalled() bool {
	_, found := s.stalls.oldest()
	return found
}

// StalledSince returns the start of the oldest stall, or else the present. It lets a stall whose reason changes keep its start.
func (s *Shard) StalledSince() time.Duration {
	if stall, found := s.stalls.oldest(); found {
		return stall.since
	}
	return s.worker.Node.Elapsed()
}

func (s *stalls) swap(source any, next stall) (previous stall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous = s.bySource[source]
	switch {
	case next.reason == "":
		delete(s.bySource, source)
	case s.bySource == nil:
		s.bySource = map[any]stall{source: next}
	default:
		s.bySource[source] = next
	}
	return previous
}

// oldest returns the stall that is the likely cause of the others.
func (s *stalls) oldest() (oldest stall, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, next := range s.bySource {
		if !found || cmp.Or(cmp.Compare(next.rank, oldest.rank), cmp.Compare(next.since, oldest.since), cmp.Compare(next.reason, oldest.reason)) < 0 {
			oldest, found = next, true
		}
	}
	return oldest, found
}

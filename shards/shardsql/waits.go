package shardsql

import (
	"fmt"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/worker"
)

const (
	// failingAfter is how long a shard's transactions may fail before the group's health says so.
	failingAfter = 2 * time.Second
	// stallAfter is the same for a call that waits for the database.
	stallAfter = 3 * time.Second
	// slowFunction is the same for the application's function, which may be waiting for a database that has stopped responding.
	slowFunction = 30 * time.Second
	reportEvery  = time.Second
)

func (s *supervisor) reportLater() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopReport = clock.AfterFunc(reportEvery, s.report)
}

// report tells the leader what a slow call is waiting for. It lets a function run until its deadline if it has one, because the
// application has then said how long it may take. It keeps the lock, so that no report follows the end of the call.
func (s *supervisor) report() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	s.stopReport = clock.AfterFunc(s.reviewLongWrite(), s.report)
	detail := "it waits for a connection or for the shard's fence row; check the database, the size of the pool, and whether idle " +
		"transactions of a paused worker fill a pooler"
	waited, running := clock.Wall().Sub(s.since), s.running != nil
	_, bounded := s.working.Deadline()
	switch {
	case s.retried != nil && waited >= failingAfter:
		detail = "its transaction is being retried after this error: " + s.retried.Error()
	case waited < stallAfter, running && (bounded || waited < slowFunction), worker.InCheckpointAction(s.caller):
		s.shard.ClearStall(s)
		return
	case running:
		detail = fmt.Sprintf("its transaction has run for over %v; check the database for locks, or give the call a deadline if that is normal", slowFunction)
	case s.committing:
		detail = "the database has not responded to its commit; check the database and its synchronous standbys"
	}
	s.shard.SetStall(s, errDatabaseWait.Error(), detail, elapsedAt(s.shard, s.since))
}

// reviewLongWrite tells the leader of a transaction that a move should not roll back. It returns when the next report is due, and
// requires the lock.
func (s *supervisor) reviewLongWrite() time.Duration {
	if s.called.IsZero() || s.long {
		return reportEvery
	}
	if left := session.LongWriteAfter - clock.Wall().Sub(s.called); left > 0 {
		return min(left, reportEvery)
	}
	s.long = true
	s.shard.CountLongWrites(1)
	return reportEvery
}

// endLongWrite follows each attempt, and requires the lock.
func (s *supervisor) endLongWrite() {
	if s.long {
		s.shard.CountLongWrites(-1)
	}
	s.called, s.long = time.Time{}, false
}

// reportUnlessStopped calls report after a while. stop waits for a report that has begun.
func reportUnlessStopped(d time.Duration, report func()) (stop func()) {
	reported := make(chan struct{})
	stopTimer := clock.AfterFunc(d, func() {
		defer close(reported)
		report()
	})
	return func() {
		if !stopTimer() {
			<-reported
		}
	}
}

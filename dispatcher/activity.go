package dispatcher

import (
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/internal/base/advice"
)

// idleAfter is how long a source must deliver no new commit before the dispatcher counts as caught up.
const idleAfter = 2 * time.Second

// stopwatch measures how long a condition has held. The zero value is stopped.
type stopwatch struct {
	running bool
	since   time.Duration
}

// start has no effect on a running stopwatch.
func (s *stopwatch) start(now time.Duration) {
	if !s.running {
		*s = stopwatch{true, now}
	}
}

func (s *stopwatch) elapsed(now time.Duration) time.Duration {
	if !s.running {
		return 0
	}
	return max(0, now-s.since)
}

// activity records what a worker is doing, and derives its lag and the reason of a stall from that.
//
// A worker that hangs in a call cannot report that it is stalled. It therefore only starts and stops stopwatches, and the
// heartbeat reads them. All times are readings of Node.elapsed.
type activity struct {
	mu         sync.Mutex
	source     SilenceReporter      // nil if the reader does not implement it
	table      MissingTableReporter // likewise
	sourceHold HoldReporter         // likewise
	sinkHold   HoldReporter         // nil if the writer does not implement it

	streaming stopwatch // since the end of the last copy or stall
	copying   stopwatch
	writing   stopwatch // the current batch
	statement stopwatch // since the sink last began a statement or commit of that batch
	waiting   stopwatch // at a barrier
	altering  stopwatch // the current sink call that applies a schema change

	failing       stopwatch // since the first of the consecutive sink errors
	failureReason string    // of the latest of those errors
	failure       advice.Message
	// pageFailed keeps the failure until a write succeeds. A page of a copy is not retried as it is: the worker reopens the
	// source and reads the page again, which is no sign that the sink has recovered.
	pageFailed bool

	suspected    stopwatch // the sink is incomplete, or may be the wrong one
	suspicion    string
	suspicionWhy advice.Message

	quiet     stopwatch     // since the last new commit was written
	commitMS  int64         // source time of the newest commit that was read
	measured  bool          // that commit had a source time, so lag is known
	lag       time.Duration // of that commit
	unwritten bool          // that commit is in the current batch
	spread    time.Duration // by how much the oldest commit of the current batch is older

	meter copyMeter
}

// opened records that the sink is claimed and the source is open.
func (a *activity) opened(now time.Duration, r Reader) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.source, _ = r.(SilenceReporter)
	a.table, _ = r.(MissingTableReporter)
	a.sourceHold, _ = r.(HoldReporter)
	a.streaming, a.quiet = stopwatch{true, now}, stopwatch{true, now}
	a.endFailure()
}

// openedSink records the writer, before its first claim.
func (a *activity) openedSink(w SpanWriter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sinkHold, _ = w.(HoldReporter)
}

// accepted records that the sink has committed a write.
func (a *activity) accepted() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pageFailed = false
}

// endFailure forgets the latest sink error, unless it was that of a page. a.mu must be held.
func (a *activity) endFailure() {
	if !a.pageFailed {
		a.failing = stopwatch{}
	}
}

// write records the start of a batch, and measures the lag of its newest commit. It ignores a transaction without rows that has
// no new commit time: an idle source repeats the time of its last commit, and the age of that is not lag.
func (a *activity) write(now time.Duration, wallMS int64, batch []Transaction) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.writing.start(now)
	var oldest time.Duration
	for i := range batch {
		tx := &batch[i]
		if tx.rowCount() == 0 && (tx.CommitTimeMS <= 0 || tx.CommitTimeMS == a.commitMS) {
			continue
		}
		a.unwritten, a.quiet = true, stopwatch{}
		a.lag, a.measured = 0, tx.CommitTimeMS > 0
		if a.measured {
			a.commitMS = tx.CommitTimeMS
			a.lag = time.Duration(max(0, wallMS-tx.CommitTimeMS)) * time.Millisecond
			oldest = max(oldest, a.lag)
			a.spread = oldest - a.lag
		}
	}
}

// proceed records that the sink is about to send a statement or commit, and so has finished the previous one.
func (a *activity) proceed(now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.statement = stopwatch{true, now}
}

// alter records the start of a sink call that applies a schema change. The caller must call end when it returns.
func (a *activity) alter(now time.Duration) (end func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.altering = stopwatch{true, now}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.altering = stopwatch{}
	}
}

// wait records the arrival at a barrier. It stops the quiet stopwatch, because a worker that is blocked reads no commits even
// if the source has some.
func (a *activity) wait(now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.quiet.elapsed(now) >= idleAfter {
		a.lag = 0
	}
	a.waiting.start(now)
	a.quiet = stopwatch{}
}

// waitTime is how long the worker has been at its barrier.
func (a *activity) waitTime(now time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.waiting.elapsed(now)
}

// fail records a sink error that will be retried.
func (a *activity) fail(now time.Duration, reason string, parts advice.Message) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failing.start(now)
	a.failureReason, a.failure = reason, parts
	a.pageFailed = a.pageFailed || (a.copying.running && a.unwritten)
}

// suspect records that the sink cannot be relied on although calls succeed.
func (a *activity) suspect(now time.Duration, reason string, parts advice.Message) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.suspected.start(now)
	a.suspicion, a.suspicionWhy = reason, parts
}

// trust ends the suspicion, if there is one.
func (a *activity) trust(now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.suspected.running {
		a.suspected, a.streaming = stopwatch{}, stopwatch{true, now}
	}
}

// done records that the batch is written or the barrier is passed.
func (a *activity) done(now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.failing.running || a.writing.elapsed(now) >= stallAfter {
		a.streaming = stopwatch{true, now}
	}
	if a.unwritten && a.measured {
		a.lag += a.writing.elapsed(now)
	}
	a.writing, a.waiting, a.statement = stopwatch{}, stopwatch{}, stopwatch{}
	a.unwritten, a.spread = false, 0
	a.endFailure()
	a.quiet.start(now)
}

// startCopy reports whether no copy was in progress.
func (a *activity) startCopy(now time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	started := !a.copying.running
	a.copying.start(now)
	return started
}

// copyTime is how long the copy has been in progress, if one is.
func (a *activity) copyTime(now time.Duration) (time.Duration, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.copying.elapsed(now), a.copying.running
}

// finishCopy records the end of the copy. The changes that were made during the copy have yet to be read, so its duration
// becomes the lag.
func (a *activity) finishCopy(now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lag, a.measured = a.copying.elapsed(now), true
	a.copying, a.streaming, a.quiet = stopwatch{}, stopwatch{true, now}, stopwatch{true, now}
}

// report returns the lag, copy and stall fields of a progress report.
func (a *activity) report(now time.Duration) session.Progress {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.stall(now)
	p := session.Progress{Copying: a.copying.running, LagMS: a.lagMS(now), StallReason: s.reason, Stall: s.parts}
	age := s.age
	switch {
	case s.reason != "":
	case a.copying.running:
		age = a.copying.elapsed(now)
	default:
		age = a.streaming.elapsed(now)
	}
	p.StateAgeMS = age.Milliseconds()
	if a.streaming.running { // the leader takes zero for a dispatcher that has yet to open its source
		p.StateAgeMS = max(p.StateAgeMS, 1)
	}
	if p.StallReason != "" && p.StallReason != ReasonUnknownTable {
		p.LagMS = max(p.LagMS, p.StateAgeMS)
	}
	return p
}

// lagMS returns the age of the oldest commit that is being written, or else the lag of the last one plus the time for which the
// worker has been blocked since. It returns -1 if the lag is unknown. a.mu must be held.
func (a *activity) lagMS(now time.Duration) int64 {
	blocked := a.writing.elapsed(now) + a.waiting.elapsed(now)
	switch {
	case a.copying.running:
		return a.copying.elapsed(now).Milliseconds()
	case a.quiet.elapsed(now) >= idleAfter && blocked >= stallAfter: // commits may have arrived that the worker has not read
		return blocked.Milliseconds()
	case a.quiet.elapsed(now) >= idleAfter:
		return 0
	case a.measured || blocked >= stallAfter:
		return (a.lag + a.spread + blocked).Milliseconds()
	default:
		return -1
	}
}

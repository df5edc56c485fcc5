package worker

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// minRetryStall is the shortest time for which a handler without a progress deadline is doubted; see beginProgress.
const minRetryStall = time.Minute

// endedPollAfter is how long a handler has to return, or to work again, after the error of a poll.
const endedPollAfter = 30 * time.Second

// progress records whether a handler gets work done. Its times are readings of the node's elapsed time.
type progress struct {
	// These are set before the handler is called.
	began     time.Duration
	doubtedTo time.Duration // when the stall HANDLER_RETRYING ends by itself, or zero

	made    atomic.Bool
	last    atomic.Int64 // maintained only if there is a deadline
	reports atomic.Uint64

	awakeLoops, sleepingLoops atomic.Int32 // see Shard.BeginSleep
	// waitBegan is set while the shard waits at a barrier.
	waitBegan atomic.Pointer[time.Duration]

	// pollFailure is set from the error of a poll until the next progress.
	pollFailure atomic.Pointer[pollFailure]
}

// RequestKey marks the context of a request to a service, whose errors may be its caller's.
type RequestKey struct{}

// ReportProgress is NoteProgress for the handler's own report.
func (s *Shard) ReportProgress() {
	s.progress.reports.Add(1)
	s.NoteProgress()
}

// ReportedProgress returns a number that grows whenever the handler itself reports progress or load.
func (s *Shard) ReportedProgress() uint64 { return s.progress.reports.Load() + s.load.Load() }

// NoteProgress records that the handler is working.
func (s *Shard) NoteProgress() {
	if s.worker.ProgressDeadline > 0 {
		s.progress.last.Store(int64(s.worker.Node.Elapsed()))
	}
	if s.progress.pollFailure.Load() != nil { // a plain read keeps the goroutines of a busy shard from contending
		if failure := s.progress.pollFailure.Swap(nil); failure != nil {
			failure.withdraw()
		}
	}
	if !s.progress.made.Load() && !s.progress.made.Swap(true) {
		s.worker.fruitless.progressSeen.Store(true)
		s.ClearStall(&s.progress)
		s.placement.Works()
		s.placement.MarkProgress() // the leader may know of failures on other workers
	}
}

// beginWait suspends the progress deadline, since the shard waits for others. The end of the wait is no progress, or regular barriers
// would keep a stuck handler alive.
func (s *Shard) beginWait() (end func()) {
	p, began := &s.progress, s.worker.Node.Elapsed()
	p.waitBegan.Store(&began)
	return func() {
		last, now := p.last.Load(), s.worker.Node.Elapsed()
		p.last.CompareAndSwap(last, min(last+int64(now-began), int64(now))) // otherwise there was progress just now
		p.waitBegan.Store(nil)
	}
}

type pollFailure struct{ withdraw context.CancelFunc }

// FailPoll reports a stall unless the shard makes progress soon. The error of a poll in a goroutine of its own is otherwise lost.
func (s *Shard) FailPoll(err error) {
	ctx, withdraw := context.WithCancel(s.owned)
	failure, since := &pollFailure{withdraw}, s.worker.Node.Elapsed()
	if !s.progress.pollFailure.CompareAndSwap(nil, failure) { // the first error is the likely cause of the others
		withdraw()
		return
	}
	detail := fmt.Sprintf("a poll has ended with this error, and the shard has made no progress since: %v", err)
	go func() {
		if clock.Sleep(ctx, s.worker.Timers, endedPollAfter) == nil {
			s.SetStall(failure, reasonStuck, detail, since)
			<-ctx.Done()
			s.ClearStall(failure)
		}
	}()
}

// beginProgress starts the deadline, and reports a stall if the shard's previous handler has failed without any progress. A handler
// that blocks for seconds before each failure would otherwise look like one that works.
//
// Without a deadline, a healthy handler may be silent for as long as its shard is idle. The stall then also ends once the handler has
// clearly outlived its predecessor.
func (r *runner) beginProgress() {
	w, now := r.worker, r.worker.Node.Elapsed()
	r.progress.began = now
	r.progress.last.Store(int64(now))
	previous, found := w.fruitless.last(r.Work().Shard, now)
	if !found || w.ProgressDeadline == 0 && !w.fruitless.progressSeen.Load() {
		return
	}
	r.progress.doubtedTo = now + max(minRetryStall, 2*previous.took)
	r.SetStall(&r.progress, reasonRetrying, "the handler has made no progress since this failure: "+previous.detail, previous.Since)
}

// endProgress remembers for the shard's next handler how this one has ended. A handler that has worked, but fails while it is stalled,
// was fruitless since the stall began. Its restart does not end an outage, and must not look as if it did.
func (r *runner) endProgress(report noderuntime.FinalReport) {
	began, fruitless := r.progress.began, failed(report)
	worked := r.progress.made.Load()
	if worked || !fruitless {
		r.worker.fruitless.forget(r.Work().Shard)
	}
	if worked {
		stall, stalled := r.stalls.oldest()
		began, fruitless = stall.since, fruitless && stalled
	}
	if fruitless {
		r.worker.fruitless.add(r.Work().Shard, began, r.worker.Node.Elapsed(), report.Detail)
	}
}

// reviewProgress cancels a handler that has missed its deadline. It returns when to call it again, or zero for never.
func (r *runner) reviewProgress() (wait time.Duration) {
	now, deadline := r.worker.Node.Elapsed(), r.worker.ProgressDeadline
	if deadline == 0 {
		if now < r.progress.doubtedTo {
			return r.progress.doubtedTo - now
		}
		r.ClearStall(&r.progress)
		return 0
	}
	r.skipSleep()
	waitBegan := r.progress.waitBegan.Load() // before the next read, since the wait ends by moving that time
	last := time.Duration(r.progress.last.Load())
	if waitBegan != nil {
		return max(deadline-max(*waitBegan-last, 0), deadline/16, time.Millisecond)
	}
	if now-last < deadline {
		return deadline - (now - last)
	}
	if r.Check() == nil { // a process that was paused past its lease is not the handler's failure
		r.SetStall(r, reasonStuck, r.stuckDetail(), min(last, r.StalledSince()))
		r.ClearStall(&r.progress)
		r.cancel(ErrNoProgress)
	}
	return 0
}

func (r *runner) stuckDetail() string {
	return fmt.Sprintf("the handler made no progress for %v and was canceled", r.worker.ProgressDeadline)
}

// stuckReport includes the handler's error, which often names the call that was blocked. That error follows the cancellation, so it
// does not park the shard even if it is fatal.
func (r *runner) stuckReport(err error) noderuntime.FinalReport {
	m := advice.Message{Summary: r.stuckDetail()}
	if err != nil {
		cause := partsOf(err)
		m.Summary, m.Cause = m.Summary+": "+cause.Summary, cause.Cause
	}
	return failureReport(reasonStuck, m, false)
}

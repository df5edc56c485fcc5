package dispatcher

import (
	"context"
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// worker replicates one placement. It implements noderuntime.Runner.
//
// The leader starts a successor as soon as a worker is reported as stopped. Run may therefore return only when none of the
// worker's writes can still take effect, although a sink may hang in any call and ignore its context. A worker ends in these
// steps:
//
//  1. A stop cancels the soft context. The worker writes no further batch, but a call in progress gets Limits.StopGrace to
//     finish.
//  2. When that time is up, or at once if the incarnation has ended, the hard context is cancelled and writes are disabled, so
//     that every further lease check of the sink fails. The supervise goroutine closes the writer, which must interrupt the
//     call.
//  3. Run waits for the call and for Close to return, however long they take.
//  4. If the sink checks no tokens and the outcome of a write is unknown, Run also waits for the sink's maximum write time.
//  5. If the worker holds the permission to write a barrier, Run waits briefly for the leader to acknowledge the outcome.
//
// Throughout the package, hard is the context of calls that change the sink, and soft that of waits and reads. A function that
// returns an *exitStatus returns nil if the worker should go on.
type worker struct {
	*assignment
	sink   *sinkConn
	copy   *spanCopy
	batch  *batcher
	loss   *lossWatch
	source *sourceConn
	claims *claimer
	rep    *replicator

	idle chan struct{} // closed when replicate has returned
	done chan struct{} // closed when the writer and the reader are closed

	loggedStall string // guarded by the incarnation's lock; see logStall
}

// newWorker assembles the parts of a worker. Each uses only those that are created before it. Their fields belong to the goroutine of Run,
// unless a comment says otherwise.
func newWorker(inc *workload, p *noderuntime.Placement) *worker {
	a := newAssignment(inc, p)
	sink := newSinkConn(a)
	copies := &spanCopy{assignment: a, sink: sink}
	batch := &batcher{assignment: a, copy: copies, lastBarrier: a.work.Start}
	loss := &lossWatch{assignment: a, sink: sink, batch: batch}
	source := &sourceConn{
		assignment: a, sink: sink, copy: copies, batch: batch, loss: loss, sourceID: a.work.SourceID, released: make(chan fsm.Position, 1),
	}
	claims := &claimer{assignment: a, sink: sink, copy: copies, batch: batch, loss: loss, source: source}
	barriers := &barrierPassage{assignment: a, sink: sink, copy: copies, batch: batch, source: source, claims: claims}
	return &worker{
		assignment: a, sink: sink, copy: copies, batch: batch, loss: loss, source: source, claims: claims,
		rep:  &replicator{assignment: a, sink: sink, copy: copies, batch: batch, loss: loss, source: source, claims: claims, barriers: barriers},
		idle: make(chan struct{}), done: make(chan struct{}),
	}
}

// exitStatus describes why a placement ended. The reason is empty for an ordered stop.
type exitStatus struct {
	reason string
	parts  advice.Message
	// newerToken is the sink's token, if the reason is ReasonFenced.
	newerToken fsm.Epoch
	// fatal means that placing the dispatcher again would not help.
	fatal bool
	// ofTable means that the failure concerns only this table, which can then be skipped; see skip.go.
	ofTable bool
}

func stopped() *exitStatus { return &exitStatus{} }

func failed(reason string, parts advice.Message) *exitStatus {
	return &exitStatus{reason: reason, parts: parts}
}

// Run implements noderuntime.Runner. It replicates until the worker is stopped or fails, and then closes it as described above.
func (w *worker) Run(hard, soft context.Context) noderuntime.FinalReport {
	var wg sync.WaitGroup
	wg.Go(func() { w.supervise(hard, soft) })
	end := w.replicate(hard, soft)
	close(w.idle)
	if w.copy.staging.timer != nil {
		w.copy.staging.timer.Stop()
	}
	w.sink.writesDisabled.Store(true)
	w.setPhase(PhaseClosing)
	w.placement.Drop()
	w.sink.closeWriter()
	w.source.preparing.Wait()
	if w.batch.prefetch != nil {
		w.batch.prefetch.close()
	}
	close(w.done)
	wg.Wait()
	w.sink.quiesce(end)
	w.copy.logInterrupted(end)
	if end.reason != "" {
		w.log.Warn("dispatcher ended", "reason", end.reason, "detail", end.parts.Line())
	} else {
		w.log.Debug("dispatcher stopped")
	}
	w.inc.awaitWriterAck(w.pair)
	return w.finalReport(end)
}

// supervise interrupts a sink call by closing the writer: Limits.StopGrace after a stop, or immediately after a drop.
func (w *worker) supervise(hard, soft context.Context) {
	cfg := &w.node.cfg
	select {
	case <-w.idle:
		return
	case <-soft.Done():
	}
	w.setPhase(PhaseClosing)
	grace := cfg.Timers.NewTimer(cfg.Limits.StopGrace)
	defer grace.Stop()
	select {
	case <-w.idle:
		return
	case <-grace.C():
		w.sink.writesDisabled.Store(true)
		w.placement.Drop()
	case <-hard.Done():
		w.sink.writesDisabled.Store(true)
	}
	w.sink.closeWriter()
}

// Overdue implements noderuntime.Runner. Only a worker that has an open writer can still reach the sink.
func (w *worker) Overdue(since string) (message string, overdue bool) {
	if !w.writerOpen() {
		return "", false
	}
	return w.sink.overdueMessage(since), true
}

// writerOpen reports whether the worker has opened a writer and has not finished closing.
func (w *worker) writerOpen() bool {
	select {
	case <-w.done:
		return false
	default:
	}
	return w.sink.hasWriter()
}

// finalReport includes the worker's position only if a claim has succeeded. Until then the worker knows no more about the span
// than the start order said.
func (w *worker) finalReport(end *exitStatus) noderuntime.FinalReport {
	parts := end.parts.Fit()
	r := noderuntime.FinalReport{
		Reason: end.reason, Detail: parts.String(), Fatal: end.fatal, Failure: session.Failure{Parts: parts, NewerToken: end.newerToken},
	}
	if s := w.status(); s.Positioned {
		r.HasPosition, r.Position = true, s.Position
	}
	return r
}

// Progress implements noderuntime.Runner. It is called with the incarnation's lock held, which guards the barrier tracker.
func (w *worker) Progress(now time.Duration) session.Progress {
	s, p := w.status(), w.activity.report(now)
	p.Position, p.Rows, p.Idle = s.Position, s.Rows, s.Idle
	p.SplitKey = w.rep.splits.key()
	w.activity.reportGaps(now, &s, &p)
	if p.StallReason == ReasonUnknownTable {
		p.Stall.NextStep = w.missingTableStep()
	}
	p.StallDetail = p.Stall.String()
	w.logStall(&p)
	if bw := w.inc.barriers.waits[w.pair]; bw != nil && bw.rejection != 0 {
		p.StallReason, p.Stall, p.StateAgeMS = bw.rejection.String(), explainRejection(bw), w.activity.waitTime(now).Milliseconds()
		p.StallDetail = p.Stall.String()
	}
	return p
}

// replicate starts the worker and replicates batches until it is stopped or fails. After it returns, no claim or write is in
// progress and none will start.
func (w *worker) replicate(hard, soft context.Context) *exitStatus {
	if end := w.start(hard, soft); end != nil {
		return end
	}
	w.setPhase(PhaseRunning)
	w.placement.Running()
	return w.rep.loop(hard, soft)
}

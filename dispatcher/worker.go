package dispatcher

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/advice"
	"github.com/weir-project/weir/internal/noderuntime"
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
	node      *Node
	inc       *workload
	placement *noderuntime.Placement
	pair      session.Pair
	work      *fsm.Work
	log       hclog.Logger
	margin    time.Duration // maximum write time of an unfenced sink; 0 for a fenced one

	closed chan struct{} // closed when closeWriter has finished
	idle   chan struct{} // closed when replicate has returned
	done   chan struct{} // closed when the writer and the reader are closed

	// Owned by the goroutine of Run.
	prefetch     *prefetcher
	pending      []Transaction  // the current batch; never extends beyond barrier
	lookahead    *Transaction   // read, but beyond barrier
	barrier      *barrier       // reached and not yet passed
	sinkPos      fsm.Position   // the sink's resume position
	lastBarrier  fsm.Position   // the last barrier passed, initially the ordered start; barriers up to it are skipped
	sourceID     fsm.SourceID   // that of the order, unless another table has taken its place
	lastChange   fsm.Position   // the last schema change passed
	rows, bytes  int            // in pending
	claimed      uint64         // number of the latest claim
	opening      uint64         // the gate's opening at that claim (see call.go); 0 forces a new claim
	failures     int            // consecutive sink errors
	inDoubtSince *clock.Reading // return time of a call to an unfenced sink that may still take effect
	copied       int            // rows read by the copy
	tracker      CopyTracker    // the writer, if copies are tracked
	gaps         []Gap          // the span's gaps as of the time when the source was opened
	gapTimer     clock.Timer    // see gapCheckDue
	yielding     stopwatch      // see yieldsToStarts

	resumesBarriers bool // see SinkProperties.ResumesBarriers

	staging  stagedCopy
	timeline Timeline
	loss     lossWatch
	activity activity
	splits   splitFinder

	loggedStall string // guarded by the incarnation's lock; see logStall

	writesDisabled atomic.Bool // once set, every lease check of the sink fails

	released chan fsm.Position // the latest watermark, up to which the source may discard its log

	mu       sync.Mutex
	writer   SpanWriter
	closing  bool // setWriter closes any writer that arrives from now on
	closeErr error
	state    WorkerStatus
}

func newWorker(inc *workload, p *noderuntime.Placement) *worker {
	work := &p.Work
	w := &worker{
		node: inc.node, inc: inc, placement: p, pair: p.Pair, work: work, log: p.Log, sourceID: work.SourceID,
		closed: make(chan struct{}), idle: make(chan struct{}), done: make(chan struct{}), released: make(chan fsm.Position, 1),
		state: WorkerStatus{
			Dispatcher: p.Pair.Dispatcher, Epoch: p.Pair.Epoch, Changefeed: work.Changefeed,
			Table: TableName{work.Schema, work.Table}, Span: work.Span, Trigger: work.Trigger,
			Phase: PhaseStarting, Position: work.Start,
		},
		lastBarrier: work.Start,
	}
	if !work.SinkFenced {
		w.margin = time.Duration(work.SinkMaxWriteMS) * time.Millisecond
	}
	return w
}

func (w *worker) table() sinkTable { return sinkTableOf(w.work) }

// exitStatus describes why a placement ended. The reason is empty for an ordered stop.
type exitStatus struct {
	reason, detail string
	// fatal means that placing the dispatcher again would not help.
	fatal bool
	// ofTable means that the failure concerns only this table, which can then be skipped; see skip.go.
	ofTable bool
}

func stopped() *exitStatus { return &exitStatus{} }

func failed(reason, detail string) *exitStatus { return &exitStatus{reason: reason, detail: detail} }

// Run implements noderuntime.Runner. It replicates until the worker is stopped or fails, and then closes it as described above.
func (w *worker) Run(hard, soft context.Context) noderuntime.FinalReport {
	var wg sync.WaitGroup
	wg.Go(func() { w.supervise(hard, soft) })
	end := w.replicate(hard, soft)
	close(w.idle)
	if w.gapTimer != nil {
		w.gapTimer.Stop()
	}
	w.writesDisabled.Store(true)
	w.setPhase(PhaseClosing)
	w.placement.Drop()
	w.closeWriter()
	if w.prefetch != nil {
		w.prefetch.close()
	}
	close(w.done)
	wg.Wait()
	w.quiesce(end)
	w.logInterruptedCopy(end)
	if end.reason != "" {
		w.log.Warn("dispatcher ended", "reason", end.reason, "detail", end.detail)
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
		w.writesDisabled.Store(true)
		w.placement.Drop()
	case <-hard.Done():
		w.writesDisabled.Store(true)
	}
	w.closeWriter()
}

// Overdue implements noderuntime.Runner. Only a worker that has an open writer can still reach the sink.
func (w *worker) Overdue(since string) (message string, overdue bool) {
	if !w.writerOpen() {
		return "", false
	}
	return w.overdueMessage(since), true
}

// writerOpen reports whether the worker has opened a writer and has not finished closing.
func (w *worker) writerOpen() bool {
	select {
	case <-w.done:
		return false
	default:
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.writer != nil
}

func (w *worker) overdueMessage(since string) string {
	return fmt.Sprintf("CLOSE_OVERDUE: the sink %s of dispatcher %d under epoch %v has not returned %v after %s; only exiting "+
		"the process stops it", w.work.Sink, w.pair.Dispatcher, w.pair.Epoch, w.node.cfg.Limits.CloseBound, since)
}

// setWriter installs the writer. A sink's Open may return after the worker has been told to close. setWriter then closes the
// writer unused, because nothing else would, and returns false.
func (w *worker) setWriter(sw SpanWriter) bool {
	w.mu.Lock()
	late := w.closing
	if !late {
		w.writer = sw
	}
	w.mu.Unlock()
	if late {
		err := sw.Close()
		w.mu.Lock()
		w.closeErr = err
		w.mu.Unlock()
	}
	return !late
}

// closeWriter closes the writer once. Every caller blocks until Close has returned.
func (w *worker) closeWriter() {
	w.mu.Lock()
	first, sw := !w.closing, w.writer
	w.closing = true
	w.mu.Unlock()
	if !first {
		<-w.closed
		return
	}
	if sw != nil {
		err := sw.Close()
		w.mu.Lock()
		w.closeErr = err
		w.mu.Unlock()
	}
	close(w.closed)
}

// quiesce waits until no write to an unfenced sink can still take effect. If Close has failed, the sink may still be executing
// a write, so the wait counts from now.
func (w *worker) quiesce(end *exitStatus) {
	w.mu.Lock()
	err := w.closeErr
	w.mu.Unlock()
	if err != nil {
		w.log.Warn("closing the sink", "error", err)
		if end.detail == "" {
			end.detail = "closing the sink: " + err.Error()
		}
		if w.margin > 0 {
			now := w.node.cfg.Clock.Now()
			w.inDoubtSince = &now
		}
	}
	_ = w.awaitEffect(context.Background())
}

// awaitEffect waits for a call to an unfenced sink whose outcome is unknown. Such a call can take effect until the sink's
// maximum write time after it has returned, and would then overwrite later writes. The wait is lengthened by the clock's drift.
func (w *worker) awaitEffect(ctx context.Context) error {
	if w.inDoubtSince == nil {
		return nil
	}
	cfg := &w.node.cfg
	whole := clock.ScaleUp(w.margin, clock.Million+clock.ClassOf(cfg.Clock).Drift(), clock.Million)
	for {
		left := whole - clock.MinElapsed(*w.inDoubtSince, cfg.Clock.Now())
		if left <= 0 {
			w.inDoubtSince = nil
			return nil
		}
		if err := clock.Sleep(ctx, cfg.Timers, left); err != nil {
			return err
		}
	}
}

// finalReport includes the worker's position only if a claim has succeeded. Until then the worker knows no more about the span
// than the start order said.
func (w *worker) finalReport(end *exitStatus) noderuntime.FinalReport {
	r := noderuntime.FinalReport{Reason: end.reason, Detail: end.detail, Fatal: end.fatal}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.state.Positioned {
		r.HasPosition, r.Position = true, w.state.Position
	}
	return r
}

// Position returns the position up to which all rows are written and all barriers passed.
func (w *worker) Position() fsm.Position {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state.Position
}

// Progress implements noderuntime.Runner. It is called with the incarnation's lock held, which guards the barrier tracker.
func (w *worker) Progress(now time.Duration) session.Progress {
	s, p := w.status(), w.activity.report(now)
	p.Position, p.Rows, p.Idle = s.Position, s.Rows, s.Idle
	p.SplitKey = w.splits.key()
	w.activity.reportGaps(now, &s, &p)
	if p.StallReason == ReasonUnknownTable {
		p.StallDetail = advice.With(p.StallDetail, w.missingTableStep())
	}
	w.logStall(&p)
	if bw := w.inc.barriers.waits[w.pair]; bw != nil && bw.rejection != 0 {
		p.StallReason, p.StallDetail, p.StateAgeMS = bw.rejection.String(), rejectionText(bw), w.activity.waitTime(now).Milliseconds()
	}
	return p
}

func (w *worker) setPhase(p WorkerPhase) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state.Phase = p
}

// updateStatus changes the worker's status and schedules it for a heartbeat. It releases w.mu first, because the incarnation's
// lock must be taken before a worker's.
func (w *worker) updateStatus(change func(s *WorkerStatus)) {
	w.mu.Lock()
	change(&w.state)
	w.mu.Unlock()
	w.placement.MarkProgress()
}

func (w *worker) status() WorkerStatus {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

// sessionName identifies this incarnation in the sink's fence rows.
func (w *worker) sessionName() string {
	return string(w.node.cfg.Node) + "/" + strconv.FormatUint(uint64(w.inc.ID), 10)
}

package worker

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/node/failsafe"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// runner calls the handler of one placement, and turns its result into the final report.
type runner struct {
	*Shard

	parent context.Context //nolint:containedctx // the runtime's interface cannot pass the worker's context to Run
	warmUp *warmUp         // nil unless the worker has warmed up for the shard ahead of its start
}

// Run implements noderuntime.Runner. The end of the incarnation closes the gate, so the hard context adds nothing.
func (r *runner) Run(_, soft context.Context) noderuntime.FinalReport {
	r.notes.inherit(r.Work().Notes)
	report := r.run(soft)
	report.Notes = r.notes.forFinalReport()
	return report
}

func (r *runner) run(soft context.Context) noderuntime.FinalReport {
	if r.warmUp != nil {
		defer r.warmUp.discard()
	}
	r.worker.Admit(r.Work())
	if _, err := r.inc.Gate.WaitOpen(soft); err != nil || soft.Err() != nil || r.parent.Err() != nil {
		return r.plannedStop()
	}
	leased, opening, release, err := r.inc.Gate.Bind(context.WithoutCancel(soft))
	if err != nil {
		return noderuntime.FinalReport{Reason: fsm.EndedByLapse, Detail: "the worker's lease lapsed before the handler was called"}
	}
	defer release()
	ctx, cancel := context.WithCancelCause(r.parent)
	defer cancel(nil)
	r.opening, r.handler, r.cancel = opening, ctx, cancel
	r.owned, r.endOwned = context.WithCancel(context.Background())
	endCalls := r.renewCallLimit()
	lapsed := leased.Done()
	if r.inc.Failsafe > 0 {
		r.permit, lapsed = &failsafe.Permit{Lease: r.inc.Timing.Lease, Limit: r.inc.Failsafe}, nil
		go r.watchPermit()
	}

	r.beginProgress()
	r.worker.census.begin(r.Shard)
	r.worker.Lag.request()
	if r.worker.WarmUp == nil && r.worker.Store == nil && !r.worker.ReportsReady {
		r.Ready()
	}
	returned := make(chan noderuntime.FinalReport, 1)
	go r.call(ctx, returned) //nolint:contextcheck // a handler inherits the values of the worker's context
	r.watch(ctx, soft, lapsed)
	if r.Check() == nil {
		cancel(stopError(r.placement.StopCause()))
	}
	report := r.await(returned, lapsed, endCalls)
	if r.worker.OnCheckpoint != nil {
		r.awaitActions()
	}
	if empty := r.worker.census.end(r.Shard, report); empty && soft.Err() != nil {
		select {
		case r.worker.Emptied <- struct{}{}:
		default:
		}
	}
	if r.worker.MaxWrite > 0 {
		// The handler may have abandoned a write that is still on its way to a store that checks no tokens.
		_ = clock.Sleep(context.WithoutCancel(soft), r.worker.Timers, fence.EffectWait(r.worker.MaxWrite, clock.Monotonic))
	}
	return report
}

// watch returns when the handler has returned, or has to be canceled.
func (r *runner) watch(handler, soft context.Context, lapsed <-chan struct{}) {
	var timer clock.Timer
	var due <-chan time.Time
	if wait := r.reviewProgress(); wait > 0 {
		timer = r.worker.Timers.NewTimer(wait)
		defer timer.Stop()
		due = timer.C()
	}
	for {
		select {
		case <-handler.Done(): // also when the handler returns
			return
		case <-soft.Done():
			return
		case <-lapsed:
			_ = r.loseLease()
			return
		case <-due:
			if wait := r.reviewProgress(); wait > 0 {
				timer.Reset(wait)
			}
		}
	}
}

// call runs the handler. It has a goroutine of its own, so that even runtime.Goexit ends only the handler.
func (r *runner) call(ctx context.Context, returned chan<- noderuntime.FinalReport) {
	report := noderuntime.FinalReport{Reason: reasonPanicked, Detail: "the handler called runtime.Goexit"}
	defer func() {
		if value := recover(); value != nil {
			report.Detail = fmt.Sprint("panic: ", value)
			r.placement.Log.Error("the handler panicked", "shard", r.Work().Shard, "panic", value, "stack", string(debug.Stack()))
		}
		// Goroutines that the handler has left behind must fail their checks before a successor can start.
		_ = r.Lose(reasonReturned, "the shard's handler has returned, so this worker no longer owns the shard")
		r.endProgress(report)
		returned <- report
	}()
	report = r.classify(ctx, r.handle(ctx))
	if failed(report) {
		r.placement.Log.Warn("shard failed", "shard", r.Work().Shard, "reason", report.Reason, "error", report.Detail, "fatal", report.Fatal)
	}
	if r.permit != nil && r.parent.Err() == nil && errors.Is(r.inc.Gate.Allow(0), fence.ErrLapsed) {
		r.placement.Log.Warn("the shard has stopped in failsafe mode, and only the cluster can start it again", "shard", r.Work().Shard, "cause", report.Detail)
	}
}

// handle claims the shard and finishes the warm-up, as far as the worker has those steps, and calls the handler.
func (r *runner) handle(ctx context.Context) (err error) {
	if err := r.claim(ctx); err != nil {
		return err
	}
	if r.worker.WarmUp != nil {
		u := r.warmUp
		if u == nil {
			u = r.worker.beginWarmUp(r.parent, r.inc, *r.Work(), true) //nolint:contextcheck // the state outlasts the cancellation
		}
		defer u.discard()
		r.warmed, err = u.result(ctx)
		if err != nil {
			return err
		}
	}
	if !r.worker.ReportsReady {
		r.Ready()
	}
	if err := r.hold(ctx); err != nil {
		return err
	}
	return r.worker.Handler(ctx, r.Shard)
}

func failed(report noderuntime.FinalReport) bool {
	return report.Reason != "" && report.Reason != fsm.EndedByGoodbye && report.Reason != fsm.EndedByLapse
}

// classify returns the report for a handler's result. Cancellation makes libraries fail with errors of their own, so an error that
// follows it is no failure. Nor may a worker that has lost its shard park it: the loss is the likely cause of its error.
func (r *runner) classify(ctx context.Context, err error) noderuntime.FinalReport {
	if _, unflushed := errors.AsType[*FlushError](err); unflushed {
		report := failureReport(reasonFlush, partsOf(err), false)
		report.LostData = true
		return report
	}
	if errors.Is(context.Cause(ctx), ErrNoProgress) {
		return r.stuckReport(err)
	}
	if lost, ok := errors.AsType[*LostError](r.Check()); ok && lost.Reason != reasonLeftBarrier {
		return noderuntime.FinalReport{Reason: lost.Reason, Detail: lost.Detail, Fatal: lost.Parks, Failure: session.Failure{NewerToken: lost.NewerToken}}
	}
	_, fatal := errors.AsType[*FatalError](err)
	switch canceled := ctx.Err() != nil || r.parent.Err() != nil; {
	case canceled && (!fatal || errors.Is(err, context.Canceled)):
		return r.plannedStop()
	case errors.Is(err, ErrNoLease):
		return noderuntime.FinalReport{Reason: fsm.EndedByLapse, Detail: "the handler has returned the error of Check, which needs the lease"}
	case err == nil:
		return noderuntime.FinalReport{Reason: reasonReturned, Detail: "the handler returned nil before its context was canceled"}
	default:
		return failureReport(reasonFailed, partsOf(err), fatal)
	}
}

// partsOf keeps the parts of one of Weir's own errors. Any other error is reported as it is printed.
func partsOf(err error) advice.Message {
	if _, ok := errors.AsType[*advice.Error](err); ok {
		return advice.Of(err)
	}
	return advice.Message{Summary: err.Error()}
}

func failureReport(reason string, m advice.Message, fatal bool) noderuntime.FinalReport {
	m = m.Fit()
	return noderuntime.FinalReport{Reason: reason, Detail: m.String(), Fatal: fatal, Failure: session.Failure{Parts: m}}
}

// plannedStop names a shutdown itself, because a handler can return before the runtime has noticed that shutdown.
func (r *runner) plannedStop() noderuntime.FinalReport {
	if r.parent.Err() != nil {
		return noderuntime.FinalReport{Reason: fsm.EndedByGoodbye, Detail: "the worker is shutting down"}
	}
	return noderuntime.FinalReport{}
}

// await waits for a canceled handler. It never gives up, because the final report lets a successor start.
func (r *runner) await(returned <-chan noderuntime.FinalReport, lapsed <-chan struct{}, endCalls func()) noderuntime.FinalReport {
	grace := r.worker.Timers.NewTimer(r.worker.StopGrace)
	defer grace.Stop()
	late := r.worker.Timers.NewTimer(r.worker.CallGrace())
	defer late.Stop()
	lingering := r.worker.Timers.NewTimer(lingerAfter)
	defer lingering.Stop()
	for {
		select {
		case report := <-returned:
			return report
		case <-lingering.C():
			r.reportLingering()
		case <-late.C():
			endCalls()
		case <-lapsed:
			lapsed = nil
			_ = r.loseLease()
		case <-grace.C():
			if overtime := r.overtime(0); overtime > 0 {
				grace.Reset(overtime)
				continue
			}
			r.SetStall(r, reasonHung, r.hungDetail(), r.StalledSince())
			r.ClearStall(&r.progress)
			cause := reasonHung + ": " + r.hungDetail()
			if r.worker.BeforeExit != nil {
				r.worker.BeforeExit(r.Work().Shard, cause)
				r.placement.Abandon()
			}
			r.worker.Abort(errors.New(cause))
		}
	}
}

// lingerAfter is how long a handler that has lost its shard may take to return before the leader is told.
const lingerAfter = 500 * time.Millisecond

// reportLingering reports a stall if the worker itself has ended the ownership, for example after a lapse. The leader has ordered no
// stop then, so until the handler returns, nothing else would show that the shard does no work.
func (r *runner) reportLingering() {
	if lost, ok := errors.AsType[*LostError](r.Check()); ok && lost.Reason != reasonReturned {
		r.SetStall(&r.lost, reasonStopping, "the handler has not returned since it lost the shard: "+lost.Detail, r.worker.Node.Elapsed())
	}
}

func (r *runner) hungDetail() string {
	return fmt.Sprintf("the handler of shard %q has not returned %v after its context was canceled; "+
		"make it honor the context, or raise the stop grace", r.Work().Shard, r.worker.StopGrace)
}

// Progress implements noderuntime.Runner.
func (r *runner) Progress(now time.Duration) session.Progress {
	r.loadChanged.Store(false) // before the load is read, so that no later addition goes unmarked
	progress := session.Progress{LagMS: -1, Rows: r.load.Load(), Cursors: r.cursors.get(), LongWrite: r.longWrites.Load() > 0}
	progress.Notes = r.notes.forHeartbeat()
	progress.ShardLagMS, progress.HasShardLag = r.lag.get()
	progress.Idle = progress.Rows == 0 && r.progress.made.Load()
	if stall, found := r.stalls.oldest(); found {
		progress.StallReason, progress.StallDetail = stall.reason, stall.detail
		progress.StateAgeMS = max(now-stall.since, 0).Milliseconds()
	}
	return progress
}

// Position implements noderuntime.Runner. It is zero until the handler calls [Shard.Advance].
func (r *runner) Position() fsm.Position { return fsm.Position{TS: uint64(r.reached.Load())} }

// Overdue implements noderuntime.Runner. await already aborts for a hung handler, whatever has canceled it.
func (*runner) Overdue(string) (string, bool) { return "", false }

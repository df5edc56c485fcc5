package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// Reason codes of placements that failed. A *StopError supplies its own.
const (
	ReasonClosing      = noderuntime.ReasonClosing // a previous owner of the range on this node is still closing
	ReasonFenced       = "FENCED"                  // the sink rejected the token: a newer owner has claimed the range
	ReasonClaimed      = "SINK_CLAIMED_BY_OTHER"   // another cluster or changefeed holds the range
	ReasonSink         = "SINK_ERROR"              // retries of a sink call are exhausted
	ReasonSource       = "SOURCE_ERROR"            // the source failed
	ReasonNotFenced    = "SINK_NOT_FENCED"         // the changefeed expects the sink to check tokens, but it does not
	ReasonWriteTime    = "WRITE_TIME_TOO_LONG"     // an unfenced sink's maximum write time is too long
	ReasonStartTimeout = "START_TIMEOUT"           // startup exceeded Limits.StartTimeout
	ReasonForgotten    = "BARRIER_FORGOTTEN"       // the dispatcher is blocked at a barrier unknown to the state machine
)

// Reasons of a placement on a node that does not advertise the changefeed's schemes.
const (
	ReasonUnsupportedSource = "UNSUPPORTED_SOURCE"
	ReasonUnsupportedSink   = "UNSUPPORTED_SINK"
)

var errStartTimeout = errors.New("start timed out")

// start waits for the gate, opens the sink, claims the span and opens the source. The source comes last because it needs the
// resume position that the claim returns, but a [Preparer] can do part of its work earlier.
func (w *worker) start(hard, soft context.Context) *exitStatus {
	cfg := &w.node.cfg
	if end := w.checkSchemes(); end != nil {
		return end
	}
	if denied := cfg.authorize(w.work.Source, w.work.Sink); denied != nil {
		return failed(denied.Reason, denied.Parts())
	}
	if _, err := w.inc.Gate.WaitOpen(soft); err != nil {
		return stopped()
	}
	w.node.starting.add(w.work.Changefeed, 1)
	defer w.node.starting.add(w.work.Changefeed, -1)
	release, err := w.acquireStartSlot(soft)
	if err != nil {
		return stopped()
	}
	defer release()
	timed, cancel := context.WithTimeoutCause(soft, cfg.Limits.StartTimeout, errStartTimeout)
	defer cancel()
	timedHard, cancelHard := context.WithTimeoutCause(hard, cfg.Limits.StartTimeout, errStartTimeout)
	defer cancelHard()
	preparer := w.source.preparer()
	if preparer != nil {
		defer preparer.KeepConnections(w.work.Source)()
	}
	end := w.openSink(timed)
	if end == nil && preparer != nil {
		w.source.prepareRead(soft, preparer)
	}
	if end == nil {
		end = w.claims.claim(timedHard, timed)
	}
	if end == nil {
		end = w.source.open(timed, soft)
	}
	switch {
	case end == nil:
		return nil
	case soft.Err() != nil: // attribute the error to the stop
		return stopped()
	case timed.Err() != nil || timedHard.Err() != nil: // attribute the error to the timeout
		return w.startTimedOut(end)
	default:
		return end
	}
}

// startTimedOut prefers the error of an earlier claim, because the last call has only been interrupted by the timeout.
func (w *worker) startTimedOut(end *exitStatus) *exitStatus {
	if p := w.activity.report(w.node.elapsed()); w.sink.opening == 0 && p.StallReason != "" && p.StallReason != ReasonSink {
		return failed(p.StallReason, p.Stall)
	}
	parts := advice.Sayf("the source and the sink were not ready within %v", w.node.cfg.Limits.StartTimeout).Because("%s", end.parts.Problem())
	return failed(ReasonStartTimeout, parts.Next("check their load and locks, and that node %s can reach both", w.node.cfg.Node))
}

// checkSchemes rejects a placement that the node cannot run, before it claims anything. The scheduler avoids such placements,
// but an administrator can request one. The failure is not fatal,
// because another node may support the changefeed.
func (w *worker) checkSchemes() *exitStatus {
	cfg, work := &w.node.cfg, w.work
	unsupported := func(role, uri string, schemes []string) advice.Message {
		return advice.Sayf("node %s does not support %s scheme %q, only %q", cfg.Node, role, session.SchemeOf(uri), schemes).
			Next("use a node that does")
	}
	switch schemes := cfg.schemes(); {
	case !schemes.SupportsSource(work.Source):
		return failed(ReasonUnsupportedSource, unsupported("source", work.Source, cfg.SourceSchemes))
	case !schemes.SupportsSink(work.Sink):
		return failed(ReasonUnsupportedSink, unsupported("sink", work.Sink, cfg.SinkSchemes))
	default:
		return nil
	}
}

// acquireStartSlot enforces Limits.ConcurrentStarts. The slot is freed by release or after Limits.StartPatience, whichever
// comes first.
func (w *worker) acquireStartSlot(ctx context.Context) (release func(), err error) {
	n := w.node
	slots := n.starts
	var reserved chan struct{}
	if w.work.Trigger { // the tables ahead of it in the queue cannot write until it has started; see awaitIdentity
		reserved = n.triggerStart
	}
	select {
	case slots <- struct{}{}:
	case reserved <- struct{}{}:
		slots = reserved
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	started := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		timer := n.cfg.Timers.NewTimer(n.cfg.Limits.StartPatience)
		defer timer.Stop()
		select {
		case <-started:
		case <-timer.C():
		}
		<-slots
	})
	return func() {
		close(started)
		wg.Wait()
	}, nil
}

func (w *worker) openSink(ctx context.Context) *exitStatus {
	work := w.work
	sink, err := w.node.cfg.Sinks(work.Sink)
	if err != nil {
		return exitStatusOf(err, ReasonSink)
	}
	if end := w.sink.checkProperties(sink.Properties()); end != nil {
		return end
	}
	w.sink.resumesBarriers = sink.Properties().ResumesBarriers
	track, end := w.source.tracksCopies(ctx)
	if end != nil {
		return end
	}
	source, err := w.node.cfg.Sources(work.Source)
	if err != nil {
		return exitStatusOf(err, ReasonSource)
	}
	if track && !sink.Properties().TracksCopies {
		w.copy.plain, _ = source.(CopySource)
		track = false
	}
	prober, _ := source.(LockProber)
	sw, err := sink.Open(ctx, SinkSpec{
		URI: work.Sink, Cluster: w.inc.Cluster, Changefeed: work.Changefeed, Run: work.Run,
		Table: TableName{work.Schema, work.Table}, Span: work.Span, Trigger: work.Trigger, Session: w.sessionName(), TrackCopies: track,
		SyncPoints: work.SyncPointEvery != 0, Source: work.Source, Prober: prober,
	})
	if err != nil {
		return exitStatusOf(fmt.Errorf("open sink %s: %w", work.Sink, err), ReasonSink)
	}
	if sw == nil {
		return failed(ReasonSink, advice.Sayf("sink %s returned a nil writer and a nil error from Open; this is a bug in the sink", work.Sink))
	}
	if !w.sink.setWriter(sw) {
		return stopped()
	}
	w.activity.openedSink(sw)
	w.sink.replica, err = asReplica(sw, track)
	if err != nil {
		return exitStatusOf(err, ReasonSink)
	}
	if track {
		w.copy.tracker = w.sink.replica
	}
	if w.copy.plain != nil {
		w.copy.resumer, _ = sw.(CopyResumer)
	}
	w.copy.negotiateStaging(source)
	w.batch.checksReplays = w.sink.replica != nil
	return w.source.openTimeline(ctx, source)
}

// exitStatusOf maps an error to an exit status. reason is the default for errors without their own code.
func exitStatusOf(err error, reason string) *exitStatus {
	var (
		stop    *StopError
		fenced  *FencedError
		claimed *ClaimedByOtherError
	)
	switch {
	case errors.As(err, &stop):
		return &exitStatus{reason: stop.Reason, parts: stop.Parts(), fatal: !stop.MayHeal}
	case errors.As(err, &fenced):
		end := failed(ReasonFenced, advice.Of(fenced))
		if !fenced.OtherCluster { // the tokens of another cluster say nothing about this one's state
			end.newerToken = fenced.Found.Epoch
		}
		return end
	case errors.As(err, &claimed):
		return failed(ReasonClaimed, claimed.Parts())
	default:
		return failed(explain(err, reason))
	}
}

package dispatcher

import (
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/internal/base/advice"
)

// Reasons why a running dispatcher is stalled although no call has failed.
const (
	ReasonSinkStalled   = "SINK_STALLED"
	ReasonSourceStalled = "SOURCE_STALLED"
	ReasonUnknownTable  = "UNKNOWN_TABLE"
)

// ReasonSinkSlow is the reason code of a sink that cannot write a single row in time. A slow sink that makes progress only
// causes lag.
const ReasonSinkSlow = "SINK_SLOW"

const (
	// stallAfter is how long a source or sink may be unresponsive before the dispatcher counts as stalled.
	stallAfter = 5 * time.Second
	// schemaChangeStallAfter is the same for a schema change, which may have to rewrite its table.
	schemaChangeStallAfter = 10 * time.Second
	// sinkHoldStallAfter is the same for a wait that the sink can explain. It is shorter, so that the explanation is not
	// preceded by a report of an unknown cause.
	sinkHoldStallAfter = 3 * time.Second
)

// stallCause is why a worker makes no progress, and for how long. The reason is empty if it makes progress.
type stallCause struct {
	reason string
	parts  advice.Message
	age    time.Duration
}

func holdOf(r HoldReporter) (s stallCause) {
	if r != nil {
		s.reason, s.parts, s.age = r.ExplainHold()
	}
	if s.reason != "" {
		s.parts = s.parts.Fit()
	}
	return s
}

// stall returns the most specific cause that applies. a.mu must be held.
func (a *activity) stall(now time.Duration) stallCause {
	atSink, atSource := holdOf(a.sinkHold), holdOf(a.sourceHold)
	if atSink.reason == ReasonSinkSlow { // the call is queued behind others that make progress, or builds an index
		a.statement = stopwatch{true, now}
		atSink = stallCause{}
	}
	progressing := a.statement.running && a.statement.elapsed(now) < stallAfter
	blocked := max(a.writing.elapsed(now), a.altering.elapsed(now), a.failing.elapsed(now))
	switch {
	case atSink.age >= sinkHoldStallAfter:
		return stallCause{atSink.reason, atSink.parts, max(blocked, atSink.age)}
	case a.failing.running:
		return stallCause{a.failureReason, a.failure, blocked}
	case a.suspected.running:
		return stallCause{a.suspicion, a.suspicionWhy, a.suspected.elapsed(now)}
	case atSource.age >= stallAfter:
		return atSource
	case a.altering.elapsed(now) >= schemaChangeStallAfter:
		return stallCause{session.ReasonBarrierStalled, advice.With(
			"the sink is still applying a schema change, and tables with later schema changes wait for it",
			"Wait if the change rewrites a large table. Otherwise, check the sink's load and its long transactions."), blocked}
	case a.writing.elapsed(now) >= stallAfter && !progressing:
		return stallCause{ReasonSinkStalled, advice.With("the sink has not responded to a write",
			"Check the sink's load, locks and synchronous standbys, and the network between it and the agents."), blocked}
	default:
		return a.sourceStall(now)
	}
}

func (a *activity) sourceStall(now time.Duration) stallCause {
	var silence time.Duration
	if a.source != nil {
		silence = a.source.Silence()
	}
	switch {
	case silence >= stallAfter && a.writing.elapsed(now) < stallAfter: // during a long write, the worker does not read
		return stallCause{ReasonSourceStalled, advice.With(
			"the source does not respond, or lagging tables use all of the changefeed's replication connections",
			"Check the source's load and network connection, and the lag of the changefeed's other tables."), silence}
	case !a.copying.running && a.table != nil && a.table.TableMissing():
		return stallCause{ReasonUnknownTable, advice.Sayf("the source has no such table yet"), a.streaming.elapsed(now)}
	default:
		return stallCause{}
	}
}

// missingTableStep is the next step for [ReasonUnknownTable].
func (a *assignment) missingTableStep() string {
	return "Create the table at the source. If its name is misspelled, add the right table, and run: weir table drop " + a.tableArguments()
}

// logStall logs the beginning and the end of a stall. The heartbeat calls it, because a worker that is blocked in a call cannot
// log. The incarnation's lock must be held.
func (w *worker) logStall(p *session.Progress) {
	switch p.StallReason {
	case w.loggedStall:
	case "":
		w.log.Info("dispatcher is no longer stalled", "reason", w.loggedStall)
	default:
		w.log.Warn("dispatcher is stalled", "changefeed", w.work.Changefeed, "reason", p.StallReason, "detail", p.StallDetail)
	}
	w.loggedStall = p.StallReason
}

package health

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
)

// Health must not be ok while a part of a changefeed is not replicating, but a planned move must not raise an alert either.
// Evaluate works in four steps:
//
//  1. Collect a finding for each thing that is wrong: the changefeed's status, its dispatchers, uncovered key ranges,
//     stalled barriers, the objects at the source, and tables that differ.
//  2. Keep the most severe finding. One cause usually has several symptoms, and severity ranks causes above them.
//  3. Combine that with the previous result, so that a move does not look like a recovery, the start time stays fixed, and
//     the lag keeps growing while no dispatcher reports it.
//  4. Describe the findings as concerns. A problem of a table or of the source has its own, and all stalls share one.

// severity orders findings so that a cause outranks its symptoms: a barrier, for example, waits for a copy.
type severity uint8

const (
	healthy   severity = iota
	lagging            // the lag is above the threshold
	skipped            // a table's changes are discarded; the others replicate
	uncovered          // a key range has no dispatcher; the other ranges replicate
	damaged            // an object at the source needs attention or a replica differs, although the dispatchers are streaming
	missing            // a table does not exist yet; the others replicate
	blocked            // at a barrier
	copying
	notRunning
	slow // a call to the source or the sink takes long, for an unknown reason
	failing
	unschedulable
	stopped
)

func (s severity) state() State {
	return [...]State{
		healthy: OK, blocked: Retrying, copying: Copying, notRunning: Retrying, failing: Retrying, unschedulable: Retrying,
		missing: Retrying, stopped: Stopped, skipped: Degraded, damaged: Degraded, uncovered: Degraded, lagging: Degraded,
		slow: Retrying,
	}[s]
}

// stalls reports whether a finding keeps a span from making progress.
func (s severity) stalls() bool { return s.state() == Retrying && s != missing }

// finding is one reason why a changefeed is not OK.
type finding struct {
	severity       severity
	sinceMS        int64
	reason, detail string
	dispatcher     fsm.DispatcherID // zero if it concerns the whole changefeed
	barrier        barrierRef
	// parts has the parts of detail, unless that is stored text or has no next step.
	parts advice.Message
}

// explained returns a finding about the whole changefeed.
func explained(s severity, reason string, m advice.Message) finding {
	return finding{severity: s, reason: reason, detail: m.Line(), parts: m}
}

func (f *finding) message() advice.Message {
	return cmp.Or(f.parts, advice.ParseFailure(f.reason, f.detail))
}

// keepWorst replaces f if the other finding is more severe, or is as severe and older.
func (f *finding) keepWorst(other finding) {
	if other.severity > f.severity || (other.severity == f.severity && other.sinceMS < f.sinceMS) {
		*f = other
	}
}

// evaluation collects the findings about one changefeed.
type evaluation struct {
	Input
	feed   fsm.Changefeed
	meta   fsm.Meta
	noNode finding // why no dispatcher can be placed; zero if one can
	// byLabels caches excludedByRules for the dispatchers without a pin.
	byLabels *finding

	// blockedBy is the first barrier that is stalled or needs a decision.
	blockedBy finding
	inspected *Source

	worst     finding
	concerns  []concern.Concern
	tables    Tables
	spans     Spans
	differing int
	okSinceMS int64
	lagMS     int64
	slowest   slowestSpan
	// stalledTables counts the tables with a stalled span, and stalledTable is one of them.
	stalledTables int
	stalledTable  fsm.TableRef
	// handover is set while a dispatcher changes nodes as planned, and so reports nothing. lagPending lasts a little longer: until
	// the dispatcher has measured its lag.
	handover, lagPending bool
}

// newEvaluation checks what all tables of a changefeed share.
func newEvaluation(in Input, feed fsm.Changefeed) *evaluation {
	e := &evaluation{Input: in, feed: feed, meta: in.View.Meta(), lagMS: -1}
	if len(e.Differences) == 0 { // a new leader may not have found them again yet
		e.Differences, _ = inspection.SplitCursor(feed.Catalog.Cursor)
	}
	e.inspected = e.source()
	e.checkBarriers()
	if feed.Status == fsm.ChangefeedRunning {
		e.noNode = e.checkNodes()
	}
	return e
}

// Evaluate computes the health of a changefeed. It reads every dispatcher of a running changefeed. For any other
// changefeed it needs only View and NowMS. Without Progress, only the concerns of a running changefeed's result are valid.
func Evaluate(in Input, feed fsm.Changefeed) Health {
	e := newEvaluation(in, feed)
	e.checkStatus()
	for table := range in.View.Tables(feed.ID) {
		e.checkReplica(table)
		if feed.Status == fsm.ChangefeedRunning && in.Progress != nil {
			e.checkTable(table)
		}
	}
	e.checkSource()
	e.checkCatalogs(nil)
	e.checkSchedule()
	return e.result()
}

func (e *evaluation) add(f finding) { e.worst.keepWorst(f) }

// wall converts log time to Unix milliseconds.
func (e *evaluation) wall(logMS uint64) int64 { return e.View.WallMS(logMS, e.NowMS) }

// lastedMS returns the age of a problem, without the time in which the cluster had no leader.
func (e *evaluation) lastedMS(sinceMS int64) int64 { return e.View.LedMS(sinceMS, e.NowMS) }

func (e *evaluation) result() Health {
	episode := e.followLag()
	f, previous := e.worst, e.Previous
	h := Health{State: f.severity.state(), Reason: f.reason, Detail: e.describe(f), SinceMS: f.sinceMS, LagMS: e.lagMS, Tables: e.tables}
	if h.State == OK {
		h.SinceMS = cmp.Or(e.okSinceMS, e.NowMS)
	}
	// A dispatcher that is being moved reports nothing, which is no sign that its earlier problem is gone. In a large changefeed
	// something may always be moving, so the earlier result is kept only for as long as the three phases of one move may take.
	h.observedMS = e.NowMS
	unchanged := e.handover && f.severity <= skipped && e.NowMS-previous.observedMS < 3*handoverMS &&
		(previous.State == Copying || previous.State == Retrying || previous.SkippedCount > h.SkippedCount)
	if unchanged {
		h = previous
	}
	switch {
	case h.State == previous.State:
		h.SinceMS = previous.SinceMS
	case h.State == Retrying && (previous.State == OK || previous.State == Degraded): // a stall is detected some time after it began
		h.SinceMS = max(h.SinceMS, previous.SinceMS)
	default:
		h.SinceMS = max(h.SinceMS, previous.atMS)
	}
	h.Source, h.Verification, h.DifferingCount = e.inspected, e.feed.Verification, e.differing
	h.Suspects = e.Suspects[:min(len(e.Suspects), maxSuspects)]
	h.atMS = e.NowMS
	h.SinceMS = min(h.SinceMS, e.NowMS)
	if h.State != OK && h.State != Degraded && f.severity != missing {
		h.LagMS = e.stalledLagMS(h.SinceMS)
	}
	h.Spans, h.episode = e.spans, episode
	h.Lagging = episode.sinceMS != 0 || (h.State != Copying && h.LagMS > e.thresholdMS())
	if !unchanged {
		h.Concerns = e.finishConcerns(&h)
	}
	// The state machine truncates text at a byte count, and protobuf and Prometheus reject a split character.
	h.Reason = strings.ToValidUTF8(h.Reason, "")
	h.Detail = strings.ToValidUTF8(h.Detail, "")
	return h
}

func (e *evaluation) describe(f finding) string {
	row, ok := e.View.Dispatcher(f.dispatcher)
	if !ok {
		return f.detail
	}
	subject := "the trigger"
	if table, _ := e.View.Table(row.Table); !table.Trigger {
		subject = strings.TrimPrefix(table.Schema+"."+table.Name, ".")
	}
	phase := fmt.Sprintf("%s; see: weir dispatcher explain %d", row.Phase, row.ID)
	return fmt.Sprintf("dispatcher %d (%s): %s%s", row.ID, subject, e.blameNode(row), cmp.Or(f.detail, phase))
}

package health

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// Health must not be ok while a part of a changefeed is not replicating, but a planned move must not raise an alert either.
// Evaluate works in three steps:
//
//  1. Collect a finding for each thing that is wrong: the changefeed's status, its dispatchers, uncovered key ranges,
//     stalled barriers, the objects at the source, and tables that differ.
//  2. Keep the most severe finding. One cause usually has several symptoms, and severity ranks causes above them.
//  3. Combine that with the previous result, so that a move does not look like a recovery, the start time stays fixed, and
//     the lag keeps growing while no dispatcher reports it.

// barrierStallMS is how long a barrier may be open before it counts as stalled, unless its deadline is shorter.
const barrierStallMS = 10_000

// severity orders findings so that a cause outranks its symptoms: a barrier, for example, waits for a copy.
type severity uint8

const (
	healthy   severity = iota
	skipped            // a table's changes are discarded; the others replicate
	uncovered          // a key range has no dispatcher; the other ranges replicate
	damaged            // an object at the source needs attention or a replica differs, although the dispatchers are streaming
	missing            // a table does not exist yet; the others replicate
	blocked            // at a barrier
	copying
	notRunning
	failing
	unschedulable
	stopped
)

func (s severity) state() State {
	return [...]State{
		healthy: OK, blocked: Retrying, copying: Copying, notRunning: Retrying, failing: Retrying, unschedulable: Retrying,
		missing: Retrying, stopped: Stopped, skipped: Degraded, damaged: Degraded, uncovered: Degraded,
	}[s]
}

// finding is one reason why a changefeed is not OK.
type finding struct {
	severity       severity
	sinceMS        int64
	reason, detail string
	dispatcher     fsm.DispatcherID // zero if it concerns the whole changefeed
}

// evaluation collects the findings about one changefeed.
type evaluation struct {
	Input
	feed   fsm.Changefeed
	meta   fsm.Meta
	noNode finding // why no dispatcher can be placed; zero if one can
	// byLabels caches excludedByRules for the dispatchers without a pin.
	byLabels *finding

	inspected *Source

	worst     finding
	tables    Tables
	differing int
	okSinceMS int64
	lagMS     int64
	// handover is set while a dispatcher changes nodes as planned, and so reports nothing.
	handover bool
}

// Evaluate computes the health of a changefeed. It reads every dispatcher of a running changefeed. For any other
// changefeed it needs only View and NowMS.
func Evaluate(in Input, feed fsm.Changefeed) Health {
	e := &evaluation{Input: in, feed: feed, meta: in.View.Meta(), lagMS: -1}
	e.inspected = e.source()
	e.checkReplicas()
	if feed.Status != fsm.ChangefeedRunning {
		e.checkStatus()
		return e.result()
	}
	e.noNode = e.checkNodes()
	for table := range in.View.Tables(feed.ID) {
		var tally tableTally
		for row := range in.View.DispatchersOfTable(table.ID) {
			if !row.Leaving {
				e.checkDispatcher(table, row, &tally)
			}
		}
		e.tables.add(table, &tally)
		e.checkCoverage(table)
	}
	e.checkBarriers()
	e.checkSource(e.inspected)
	return e.result()
}

// add keeps the most severe finding, and the oldest among equals.
func (e *evaluation) add(f finding) {
	if f.severity > e.worst.severity || (f.severity == e.worst.severity && f.sinceMS < e.worst.sinceMS) {
		e.worst = f
	}
}

// wall converts log time to Unix milliseconds.
func (e *evaluation) wall(logMS uint64) int64 { return e.NowMS - int64(e.meta.TimeMS-logMS) }

func (e *evaluation) checkStatus() {
	f := finding{severity: stopped, sinceMS: e.NowMS}
	// The state has no time for the status change, but the change stops the trigger.
	if trigger, ok := e.View.Dispatcher(e.feed.Trigger); ok && trigger.Phase != fsm.Running {
		f.sinceMS = e.wall(trigger.PhaseMS)
	}
	switch e.feed.Status {
	case fsm.ChangefeedIsFailed:
		f.reason, f.detail = cmp.Or(e.feed.Reason, fsm.ChangefeedFailed.String()), e.feed.Detail
	case fsm.ChangefeedIsPaused:
		f.reason, f.detail = ReasonPaused, "continue with: weir changefeed resume "+e.feed.Name
		if loss := e.inspected.Loss(); loss != nil {
			f.detail = "the changefeed cannot be resumed without --recopy, because of " + loss.Reason
		}
	case fsm.ChangefeedIsRemoving:
		f.reason, f.detail = ReasonRemoving, "the changefeed is being removed"
		if e.View.AwaitsCleanup(e.feed) {
			f.detail = "an agent is dropping the replication slot"
			if e.feed.Reason != "" {
				f.severity, f.reason = failing, ReasonCleanupFailed
				f.detail = fmt.Sprintf("the replication slot could not be dropped: %s: %s; if the source is gone for good, run: "+
					"weir changefeed remove %s --keep-slot", e.feed.Reason, e.feed.Detail, e.feed.Name)
			}
		}
	case fsm.ChangefeedIsCreating:
		f.severity, f.reason = notRunning, ReasonCreating
		f.detail = "an agent is creating the replication slot, which waits for the transactions that are open at the source"
	case fsm.ChangefeedRunning:
		return
	}
	e.add(f)
}

func (e *evaluation) checkBarriers() {
	for b := range e.View.Barriers(e.feed.ID) {
		f := finding{severity: blocked, reason: ReasonBarrierStalled, sinceMS: e.wall(b.OpenedMS)}
		if b.Status == fsm.BarrierUndecided {
			f.severity, f.reason = stopped, ReasonBarrierUndecided
		} else if b.StuckAt == 0 && e.meta.TimeMS-b.OpenedMS < barrierStallMS {
			continue
		}
		f.detail = fmt.Sprintf("the barrier at %s is %s; see: weir barrier get %s %s", b.Key.At, b.Status, e.feed.Name, b.Key.At)
		e.add(f)
	}
}

func (e *evaluation) result() Health {
	f, previous := e.worst, e.Previous
	h := Health{State: f.severity.state(), Reason: f.reason, Detail: e.describe(f), SinceMS: f.sinceMS, LagMS: e.lagMS, Tables: e.tables}
	if h.State == OK {
		h.SinceMS = cmp.Or(e.okSinceMS, e.NowMS)
	}
	// A dispatcher that is being moved reports nothing, which is no sign that its earlier problem is gone.
	if e.handover && f.severity <= skipped {
		if previous.State == Copying || previous.State == Retrying {
			h = previous
		} else if previous.SkippedCount > h.SkippedCount {
			h.State, h.Reason, h.Detail, h.Tables = previous.State, previous.Reason, previous.Detail, previous.Tables
		}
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
	// Some span is stalled, so it falls further behind even if no report says so.
	if h.State != OK && h.State != Degraded && f.severity != missing {
		h.LagMS = max(h.LagMS, e.NowMS-h.SinceMS)
		if previous.State != 0 {
			h.LagMS = max(h.LagMS, previous.LagMS+e.NowMS-previous.atMS)
		}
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
	advice := fmt.Sprintf("%s; see: weir dispatcher explain %d", row.Phase, row.ID)
	return fmt.Sprintf("dispatcher %d (%s): %s%s", row.ID, subject, e.blameNode(row), cmp.Or(f.detail, advice))
}

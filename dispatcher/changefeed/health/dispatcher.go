package health

import (
	"fmt"
	"math"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/clip"
)

// handoverMS is how long each phase of a planned move, split or merge may take before it counts as a stall.
const handoverMS = 5_000

// checkNodes returns why no node can take a dispatcher of the changefeed, or the zero finding if one can.
func (e *evaluation) checkNodes() finding {
	live, excluded := false, ""
	for n := range e.View.Nodes() {
		if n.Status != fsm.NodeStatusLive || n.Draining || !n.Serves(&e.feed) {
			continue
		}
		live = true
		if !e.Nodes[n.Incarnation].Schemes.Supports(e.feed.Source, e.feed.Sink) {
			continue
		}
		why := ""
		if e.Ineligible != nil {
			why = e.Ineligible(n.Incarnation, e.feed)
		}
		if why == "" {
			return finding{}
		}
		excluded = fmt.Sprintf("no available node may run the changefeed; node %s may not, because %s", n.Name, why)
	}
	if excluded != "" {
		return finding{severity: unschedulable, reason: ReasonNoCapableNode, detail: excluded}
	}
	if !live {
		return explained(unschedulable, ReasonNoLiveNode, advice.With("no node can take work", "start an agent or clear a drain"))
	}
	return explained(unschedulable, ReasonNoCapableNode, advice.Sayf("no available node supports both source scheme %q and sink scheme %q",
		session.SchemeOf(e.feed.Source), session.SchemeOf(e.feed.Sink)).Next("start one that does"))
}

// checkDispatcher returns the most severe finding about a dispatcher, and adds its report to the totals.
func (e *evaluation) checkDispatcher(table fsm.Table, row fsm.Dispatcher, tally *tableTally) finding {
	progress, reported := e.Progress(row)
	startsCopy := progress.StateAgeMS == 0 && progress.SkipReason == "" && !table.Trigger &&
		AwaitsCopy(row.Position.Max(e.feed.Watermark).Max(progress.Position))
	tally.add(&progress, progress.Copying || startsCopy)
	worst, _ := e.unresolvedFailure(row, progress)
	worst.keepWorst(e.currentProblem(table, row, &progress, startsCopy))
	if row.Waits {
		worst.keepWorst(e.blockedBy)
	}
	if !reported || progress.LagMS < 0 {
		e.lagPending = e.lagPending || e.meta.TimeMS-row.PhaseMS < handoverMS
		return worst
	}
	e.lagMS = max(e.lagMS, progress.LagMS)
	// The lag of a copy is only its duration.
	if progress.Copying || progress.LagMS <= e.thresholdMS() {
		return worst
	}
	if progress.LagMS > e.slowest.lagMS {
		e.slowest = slowestSpan{progress.LagMS, row.ID}
	}
	// followLag replaces this finding with an older one that has the details.
	worst.keepWorst(finding{severity: lagging, reason: ReasonLagging, sinceMS: math.MaxInt64})
	return worst
}

// currentProblem returns what the state and the latest report say about a dispatcher, or the zero finding if it is streaming.
func (e *evaluation) currentProblem(table fsm.Table, row fsm.Dispatcher, progress *session.Progress, startsCopy bool) finding {
	f := finding{sinceMS: e.wall(row.PhaseMS), dispatcher: row.ID}
	reportedSinceMS := e.NowMS - progress.StateAgeMS
	rule, excluded := e.excludedByRules(row)
	switch {
	case row.Phase == fsm.Absent && e.noNode.severity != healthy:
		f.severity, f.reason, f.detail, f.parts, f.dispatcher = e.noNode.severity, e.noNode.reason, e.noNode.detail, e.noNode.parts, 0
	case excluded:
		f.severity, f.reason, f.detail, f.parts, f.dispatcher = rule.severity, rule.reason, rule.detail, rule.parts, 0
	case row.Phase != fsm.Absent && !e.Nodes[row.Incarnation].Reachable:
		n, _ := e.View.NodeOf(row.Incarnation)
		f.severity, f.reason, f.sinceMS = notRunning, ReasonNodeUnreachable, e.NowMS
		f.detail = "node " + string(n.Name) + " sends no heartbeats"
	case progress.StallReason == fsm.UnknownTable.String():
		f.severity, f.reason, f.detail, f.sinceMS = missing, progress.StallReason, progress.StallDetail, reportedSinceMS
		f.parts = progress.Stall
	case progress.StallReason != "":
		f.severity, f.reason, f.detail, f.sinceMS = stallSeverity(progress.StallReason), progress.StallReason, progress.StallDetail, reportedSinceMS
		f.parts = progress.Stall
	case row.Phase == fsm.Absent && e.View.HoldLeftMS() > 0:
		f.severity, f.reason, f.detail, f.dispatcher = notRunning, ReasonRestoreHold, e.restoreHold(), 0
	case row.Phase != fsm.Running && !e.inHandover(table, row):
		f.severity, f.reason = notRunning, ReasonNotRunning
	case progress.Copying:
		f.severity, f.reason, f.detail, f.sinceMS = copying, ReasonInitialCopy, copyDetail(progress.StaleSinceMS), reportedSinceMS
	case startsCopy:
		f.severity, f.reason, f.detail = copying, ReasonInitialCopy, copyDetail(0)
	case progress.SkipReason != "":
		f.severity, f.reason, f.sinceMS = skipped, ReasonTableSkipped, reportedSinceMS
		f.detail = "the table is skipped: " + clip.Text(progress.SkipReason, maxReason) + "; see: weir changefeed get " + e.feed.Name
	case progress.StateAgeMS == 0:
		e.handover = e.handover || e.meta.TimeMS-row.PhaseMS < handoverMS
		e.okSinceMS = max(e.okSinceMS, f.sinceMS)
		return finding{}
	default:
		e.handover = e.handover || row.Phase != fsm.Running
		e.okSinceMS = max(e.okSinceMS, reportedSinceMS)
		return finding{}
	}
	return f
}

func copyDetail(staleSinceMS int64) string {
	if staleSinceMS == 0 {
		return "the initial copy is in progress"
	}
	return "the table has been stale since " + time.UnixMilli(staleSinceMS).UTC().Format(time.RFC3339) +
		"; readers see its old rows until a new copy is complete"
}

// AwaitsCopy reports whether a position is the start of a table's initial copy. Health relies on it until the node's first
// report arrives.
func AwaitsCopy(at fsm.Position) bool { return at.Stage == fsm.StageNone && at.TS > 0 }

// inHandover reports whether a dispatcher that is not running was stopped as planned a moment ago.
func (e *evaluation) inHandover(table fsm.Table, row fsm.Dispatcher) bool {
	if e.meta.TimeMS-row.PhaseMS >= handoverMS {
		return false
	}
	// Without a history the dispatcher is new. If its table has replicated before, a split or merge created it. If it starts at a schema
	// change, that has added its table, as for each new partition.
	planned := e.feed.WatermarkAt > e.feed.StatusAt && (e.feed.WatermarkAt > table.CreatedAt || row.Position.Stage == fsm.StageDDL)
	for r := range e.View.History(row.ID) {
		planned = r.HasRun && r.EndedAt > e.feed.StatusAt && (r.Reason == fsm.EndedByOperator || r.Reason == fsm.EndedByGoodbye)
	}
	return planned || row.HasRun
}

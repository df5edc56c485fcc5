package health

import (
	"cmp"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// startProbationMS is how long a dispatcher that had failed to start must run to count as recovered.
const startProbationMS = 3_000

// unresolvedFailure returns the dispatcher's latest failure, dated at the first of its streak, unless the dispatcher
// has recovered since. The history is replicated, so the result outlasts a leader change.
func (e *evaluation) unresolvedFailure(row fsm.Dispatcher, progress session.Progress) (finding, bool) {
	if row.Failures == 0 {
		return finding{}, false
	}
	if f, ok := e.crashLoop(row, &progress); ok {
		return f, true
	}
	streak := e.failureStreak(row)
	if len(streak) == 0 {
		return finding{}, false
	}
	first, last := streak[0], streak[len(streak)-1]
	if e.recovered(row, progress, last) {
		return finding{}, false
	}
	return finding{
		severity: failing, reason: last.Reason, detail: fsm.DisplayText(last.Detail), dispatcher: row.ID,
		sinceMS: cmp.Or(first.WallMS, e.wall(first.EndedMS)),
	}, true
}

// recovered reports whether a dispatcher has overcome a failure. That it is running again is not enough, because a retry
// also runs until it reaches the row that fails. It must have passed the failure's position, be idle, or have run for a
// probation period.
func (e *evaluation) recovered(row fsm.Dispatcher, progress session.Progress, failure fsm.PlacementRecord) bool {
	if !row.HasRun {
		return false
	}
	ranMS, probationMS := e.meta.TimeMS-row.PhaseMS, e.meta.Policy.HealthyMS
	if row.Phase == fsm.Stopping { // PhaseMS is the time of the stop order
		ranMS = e.meta.TimeMS - failure.EndedMS
	}
	if !failure.HasRun {
		probationMS = startProbationMS
	}
	return ranMS >= probationMS || progress.Idle || failure.Position.Less(progress.Position.Max(e.feed.Watermark))
}

// failureStreak returns the placements that failed since the dispatcher last made progress, oldest first.
func (e *evaluation) failureStreak(row fsm.Dispatcher) []fsm.PlacementRecord {
	var streak []fsm.PlacementRecord
	recorded := false
	for r := range e.View.History(row.ID) {
		recorded = true
		advanced := len(streak) > 0 && streak[len(streak)-1].Position.Less(r.Position)
		if r.HasRun && (advanced || !isFailure(r)) {
			streak = nil
		}
		if isFailure(r) && r.EndedAt > e.feed.StatusAt {
			streak = append(streak, r)
		}
	}
	if !recorded && e.meta.TimeMS-row.FailedMS < e.meta.Policy.HealthyMS { // the policy keeps too little history
		return []fsm.PlacementRecord{{Reason: ReasonNotRunning, HasRun: true, EndedMS: row.FailedMS, Position: row.Position}}
	}
	return streak[max(0, len(streak)-int(row.Failures)):]
}

func isFailure(r fsm.PlacementRecord) bool {
	switch r.Reason {
	case fsm.EndedByOperator, fsm.EndedByGoodbye, fsm.EndedByExpiry, fsm.EndedByExit, fsm.EndedByGeneration:
		return false
	default:
		return true
	}
}

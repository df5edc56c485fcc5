package grouphealth

import (
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/crashpolicy"
)

// A handler that hangs, or waits minutes for a timeout, looks like a working one for most of each attempt. A worker remembers only its own
// attempts, and forgets those when it exits. The leader therefore reports a retry until it has made progress, or has outlasted the last.

// longestAttemptMS is the longest run that is taken for one attempt. A handler that reports no progress has probably worked in a longer one.
const longestAttemptMS = 600_000

// awaitsProgress reports whether a running shard's handler has yet to report any progress. Only the leader can know that.
func (e *Evaluator) awaitsProgress(row fsm.Dispatcher) bool {
	if e.Progress == nil || row.Phase != fsm.Running {
		return false
	}
	p, _ := e.Progress(row.ID)
	return p.Epoch != row.Epoch || (p.Rows == 0 && !p.Idle)
}

// lacksProgress reports whether a shard's handler has been silent for long, although that of another shard reports progress. Without
// that comparison, a rare error would raise an alarm for every program that reports none.
func (e *Evaluator) lacksProgress(row fsm.Dispatcher) bool {
	return e.awaitsProgress(row) && e.meta.TimeMS-row.PhaseMS >= recoveryMS && e.reportsProgress()
}

func (e *Evaluator) anyShardHasProgress() bool {
	for _, row := range e.View.Shards(e.group.ID) {
		if row.Phase == fsm.Running && !e.awaitsProgress(row) {
			return true
		}
	}
	return false
}

// mayRepeatFailure reports whether a shard's retry has neither made progress nor outlasted its failed run.
func (e *Evaluator) mayRepeatFailure(row fsm.Dispatcher) bool {
	if row.Failures == 0 || e.meta.TimeMS-row.FailedMS > 2*longestAttemptMS || !e.awaitsProgress(row) {
		return false
	}
	last := lastRun(e.View, row)
	oneAttempt := last.RanMS <= longestAttemptMS || last.Reason == "HANDLER_STUCK"
	return last.Failed() && oneAttempt && e.meta.TimeMS-row.PhaseMS < 2*last.RanMS
}

// retriesSlowly reports whether a shard is likely to fail again. Its count of failures does not show that, because a run of healthy_ms
// resets it.
func (e *Evaluator) retriesSlowly(row fsm.Dispatcher) bool {
	if !e.mayRepeatFailure(row) {
		return false
	}
	var before, last fsm.PlacementRecord
	for r := range e.View.History(row.ID) {
		before, last = last, r
	}
	repeated := before.Epoch != 0 && before.Failed()
	return repeated || last.Reason == "HANDLER_STUCK" || e.lacksProgress(row)
}

// isStruck reports whether a shard that is not isolated has been in crashes that are no chance, and may be about to cause the next.
func (e *Evaluator) isStruck(row fsm.Dispatcher, crashes crashpolicy.Shard) bool {
	switch repeated := crashes.Strikes >= crashpolicy.Repeated; {
	case crashes.Isolated():
		return false
	case repeated && e.meta.TimeMS-crashes.LastMS < maxCrashingMS:
		return true
	case repeated || crashes.Named:
		return e.awaitsProgress(row)
	default:
		return crashes.Strikes > 1 && e.lacksProgress(row)
	}
}

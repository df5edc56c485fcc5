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

// retriesSlowly reports whether a shard was stuck, or has failed twice in a row, and may be about to do so again. Its count of failures
// does not show that, because a run of healthy_ms resets it.
func (e *Evaluator) retriesSlowly(row fsm.Dispatcher) bool {
	if row.Failures == 0 || e.meta.TimeMS-row.FailedMS > 2*longestAttemptMS || !e.awaitsProgress(row) {
		return false
	}
	var before, last fsm.PlacementRecord
	for r := range e.View.History(row.ID) {
		before, last = last, r
	}
	repeated := before.Epoch != 0 && before.Failed() && last.Failed() && last.RanMS <= longestAttemptMS
	return (repeated || last.Reason == "HANDLER_STUCK") && e.meta.TimeMS-row.PhaseMS < 2*last.RanMS
}

// isStruck reports whether a shard that is not isolated has been in crashes that are no chance, and may be about to cause the next.
func (e *Evaluator) isStruck(row fsm.Dispatcher, crashes crashpolicy.Shard) bool {
	switch repeated := crashes.Strikes >= crashpolicy.Repeated; {
	case crashes.Isolated():
		return false
	case repeated && e.meta.TimeMS-crashes.LastMS < maxCrashingMS:
		return true
	default:
		return (repeated || crashes.Named) && e.awaitsProgress(row)
	}
}

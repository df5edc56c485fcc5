package grouphealth

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// ReasonFlushFailed is both a concern and the reason with which a service reports the end of such a shard.
const ReasonFlushFailed = "FLUSH_FAILED"

// reasonSaving is the stall of a service's shard that stops only once it has saved its state.
const reasonSaving = "SHARD_SAVING"

// flushRecords limits the ended placements that are searched.
const flushRecords = 1_024

// failedFlush reports the shards whose ownership has ended while they were saving state. Their successors work, so nothing else would show that. In a
// shutdown several usually fail together, and the numbers in the latest one's message must not pass for the whole loss.
func (e *Evaluator) failedFlush() (Finding, bool) {
	var failed []fsm.PlacementRecord // the latest first
	read := 0
	for r := range e.View.RecentPlacementsOf(e.group.ID) {
		read++
		if read > flushRecords || e.meta.TimeMS-r.EndedMS >= longPatienceMS {
			break
		}
		if r.Reason == ReasonFlushFailed {
			failed = append(failed, r)
		}
	}
	if len(failed) == 0 {
		return Finding{}, false
	}
	why := fmt.Sprintf("worker %s: %s", failed[0].Node, fsm.DisplayText(failed[0].Detail))
	f := Finding{
		Reason: ReasonFlushFailed, NeedsAction: true, SinceMS: failed[len(failed)-1].EndedMS,
		Summary: fmt.Sprintf("Group %s has lost state that a shard held only in memory.", e.group.Name),
		Detail:  "state was lost on " + why, Cause: "On " + why + ".", Command: "weir group get " + e.group.Name,
		NextStep: "Check the data of the shards that the workers' logs name. This report ends ten minutes after the last loss.",
	}
	if len(failed) > 1 {
		f.Summary = fmt.Sprintf("Group %s has lost state that its shards held only in memory, in at least %d stops.", e.group.Name, len(failed))
		f.Detail = fmt.Sprintf("state was lost in at least %d stops; the latest was on %s", len(failed), why)
		f.Cause = "The latest was on " + why + "."
	}
	return f, true
}

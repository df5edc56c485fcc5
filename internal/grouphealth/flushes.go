package grouphealth

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// ReasonFlushFailed is both a concern and the reason with which a service reports the end of such a shard.
const ReasonFlushFailed = "FLUSH_FAILED"

// flushRecords limits the ended placements that are searched.
const flushRecords = 1_024

// failedFlush reports the latest shard that has lost state in a planned stop. Its successor works, so nothing else would show that.
func (e *Evaluator) failedFlush() (Finding, bool) {
	read := 0
	for r := range e.View.RecentPlacementsOf(e.group.ID) {
		read++
		if read > flushRecords || e.meta.TimeMS-r.EndedMS >= longPatienceMS {
			break
		}
		if r.Reason == ReasonFlushFailed {
			why := fmt.Sprintf("worker %s: %s", r.Node, fsm.DisplayText(r.Detail))
			return Finding{
				Reason: ReasonFlushFailed, NeedsAction: true, SinceMS: r.EndedMS, Detail: "state was lost on " + why, Cause: "On " + why + ".",
				Summary:  fmt.Sprintf("Group %s has lost state that a shard held only in memory.", e.group.Name),
				NextStep: "Read that worker's log, and repair the data. If the time ran out, raise StopGrace, or keep less unsaved state.",
				Command:  "weir group get " + e.group.Name,
			}, true
		}
	}
	return Finding{}, false
}

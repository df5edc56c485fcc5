package health

import (
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// excludedByRules returns a finding if a pin or the required labels leave no node for an absent dispatcher.
func (e *evaluation) excludedByRules(row fsm.Dispatcher) (finding, bool) {
	if row.Phase != fsm.Absent {
		return finding{}, false
	}
	// Without a pin, the answer is the same for the whole changefeed, and finding it reads every node.
	_, pinned := e.View.Pin(row.ID)
	if !pinned && e.byLabels != nil {
		return *e.byLabels, e.byLabels.severity != healthy
	}
	var f finding
	reason, summary, nextStep := e.View.ExplainObstacle(row)
	found := reason != 0
	if found {
		f = explained(unschedulable, reason.String(), advice.With(summary, nextStep))
	}
	if !pinned {
		e.byLabels = new(f)
	}
	return f, found
}

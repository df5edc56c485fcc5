package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

const (
	// failureMemoryMS is how far back the scheduler reads the placement history. recordsPerPlan limits the records that one plan reads.
	failureMemoryMS = 600_000
	recordsPerPlan  = 1_024
)

// past is what the recent placement history says about a fleet's nodes. That history is replicated, so it survives a change of leader.
type past struct {
	suspects map[suspicion]Suspect
	// interruptedMS is when a dispatcher that had been running elsewhere last failed to start on each node.
	interruptedMS map[fsm.NodeName]uint64
	// failedAt is the log index of the latest failure that counts against each node.
	failedAt  map[fsm.NodeName]uint64
	shutdowns shutdowns
	// quickFailureMS is when a placement last failed right after its start.
	quickFailureMS uint64
}

// readPast reads the history of one group. The zero group selects the history of everything else.
func readPast(view *fsm.View, group *fsm.Group) *past {
	h := &past{
		suspects: make(map[suspicion]Suspect), interruptedMS: make(map[fsm.NodeName]uint64), failedAt: make(map[fsm.NodeName]uint64),
		shutdowns: make(shutdowns),
	}
	nowMS := view.Meta().TimeMS
	var runs []run
	for r := range view.RecentPlacementsOf(group.ID) {
		if nowMS-r.EndedMS >= failureMemoryMS || len(runs) == recordsPerPlan {
			break
		}
		if r.Reason == fsm.EndedByGoodbye {
			h.shutdowns.record(r.Node, nowMS-r.EndedMS)
		}
		if r.FailedQuickly() {
			h.quickFailureMS = max(h.quickFailureMS, r.EndedMS)
		}
		runs = append(runs, run{PlacementRecord: r})
	}
	if slices.ContainsFunc(runs, func(r run) bool { return r.Failed() }) {
		slices.Reverse(runs)
		h.attribute(view, runs)
		h.findSuspects(view, group, runs)
	}
	return h
}

package crashpolicy

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Assessment is what a group's losses show in one view.
type Assessment struct {
	Workers Workers

	view    *fsm.View
	records map[fsm.DispatcherID]*record
	// isolated is sorted, and includes shards that have been cleared since their last crash.
	isolated []fsm.DispatcherID
}

// Assess reads the group's losses. Its cost depends only on those, and not on the size of the group.
func Assess(view *fsm.View, group *fsm.Group) *Assessment {
	a := &Assessment{view: view}
	losses := readLosses(view, group.ID)
	if len(losses) == 0 {
		return a
	}
	a.records = make(map[fsm.DispatcherID]*record)
	for i := range losses {
		if explained := a.addStrikes(losses, &losses[i]); !explained {
			a.Workers.add(&losses[i])
		}
	}
	for id, r := range a.records { // sorted below
		if r.Isolated() {
			a.isolated = append(a.isolated, id)
		}
	}
	slices.Sort(a.isolated)
	return a
}

// Of returns the evidence against a shard, or the zero value if it has been cleared or has been in only one crash. Time on a
// worker that may be dead clears nothing, so the caller says whether the shard's worker is known to be alive.
func (a *Assessment) Of(row fsm.Dispatcher, workerAlive bool) Shard {
	r := a.records[row.ID]
	if r == nil {
		return Shard{}
	}
	last := a.view.LossOfShard(row.ID)
	ranMS := r.ranMS + last.RanMS
	if workerAlive && row.Phase == fsm.Running {
		ranMS += a.view.Meta().TimeMS - row.PhaseMS
	}
	if last.Seq != r.seq || ranMS >= r.ClearMS { // the numbers differ once a user has resumed the shard
		return Shard{}
	}
	return r.Shard
}

// MayBeIsolated lists the only shards that Of can report as isolated.
func (a *Assessment) MayBeIsolated() []fsm.DispatcherID { return a.isolated }

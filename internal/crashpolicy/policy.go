// Package crashpolicy concludes from a group's lost workers whether a shard or a release is killing them. It is a pure function of the
// facts in the state (fsm.WorkerLoss), so changing it changes no state hash. The scheduler acts on the conclusions, and health reports them.
//
// docs/shards/scheduling.md states the rules for users, and dispatcher/scheduler/crashes_test.go has the situation that needs each.
package crashpolicy

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Assessment is what a group's losses show in one view.
type Assessment struct {
	Workers Workers
	// MayBeTied is false unless some shard was [Shard.Tied] at its last crash.
	MayBeTied bool

	view    *fsm.View
	records map[fsm.DispatcherID]*record
	// isolated is sorted, and includes shards that have been cleared since their last crash.
	isolated []fsm.DispatcherID
	// unexplained is the latest loss so far that had no isolated shard.
	unexplained fsm.WorkerLoss
	// isolationMS is when a shard was last isolated.
	isolationMS uint64
	level5      bool
}

// Assess reads the group's losses. Its cost depends only on those, and not on the size of the group.
func Assess(view *fsm.View, group *fsm.Changefeed) *Assessment {
	a := &Assessment{view: view}
	if group.IsGroup() && view.Meta().Level == fsm.Level5 {
		a.readLevel5(group)
		return a
	}
	losses := readLosses(view, group.ID)
	if len(losses) == 0 {
		return a
	}
	a.records = make(map[fsm.DispatcherID]*record)
	for i := range losses {
		if explained := a.addStrikes(losses, &losses[i]); !explained {
			a.Workers.add(&losses[i])
			a.unexplained = losses[i].WorkerLoss
		}
	}
	for id, r := range a.records { // sorted below
		a.MayBeTied = a.MayBeTied || r.Tied()
		if r.Isolated() {
			a.isolated = append(a.isolated, id)
		}
	}
	slices.Sort(a.isolated)
	return a
}

// Of returns the evidence against a shard, or the zero value if it has been cleared, or in one crash that named no shard. Time on a
// worker that may be dead clears nothing, so the caller says whether the shard's worker is known to be alive.
func (a *Assessment) Of(row fsm.Dispatcher, workerAlive bool) Shard {
	if a.level5 {
		return a.ofLevel5(row, workerAlive)
	}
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
	s := r.Shard
	s.doubted = s.doubted || (s.Isolated() && s.slow && a.Workers.LastMS > s.LastMS) // a crash during its wait
	return s
}

// MayBeIsolated lists the only shards that Of can report as isolated.
func (a *Assessment) MayBeIsolated() []fsm.DispatcherID { return a.isolated }

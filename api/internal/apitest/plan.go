package apitest

import (
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// schedulerInput returns what a leader without load reports would schedule from, and whether this server is the leader.
func (r *Replica) schedulerInput() (scheduler.Input, bool) {
	_, leader := r.hooksAndLeader()
	return scheduler.Input{
		View: r.Log.View(), Limits: scheduler.DefaultLimits(), Usable: func(fsm.Node) bool { return true }, DryRun: true,
	}, leader == r.Self.ID
}

// ExplainPlacement runs the real scheduler.
func (l *idleLeader) ExplainPlacement(id fsm.DispatcherID) (scheduler.Explanation, bool) {
	in, leads := l.replica.schedulerInput()
	e, exists := scheduler.Explain(in, id)
	return e, leads && exists
}

// DryRun runs the real scheduler.
func (l *idleLeader) DryRun() (scheduler.Plan, bool) {
	in, leads := l.replica.schedulerInput()
	return scheduler.Make(in), leads
}

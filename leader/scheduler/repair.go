package scheduler

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
)

const cancelsPerPlan = 16

// repair handles operators past their deadline, if the replicated policy enables it. It cancels each one once, and after a
// second deadline fences the node that the operator is waiting for. Only one node of a fleet is fenced at a time, because the
// cause of the hang may affect all of them.
func (p *planner) repair() {
	cancels, fenced := 0, p.fenced
	for _, op := range p.ops.stuck {
		if p.left == 0 || (p.in.SkipOperator != nil && p.in.SkipOperator(op)) {
			continue
		}
		switch {
		case p.meta.Policy.CancelStuck && cancellable(op):
			if cancels < cancelsPerPlan {
				p.propose(&fsm.CancelOperator{Op: op.ID}, "the operator is past its deadline, and cancel_stuck is on")
				cancels++
			}
		case !fenced && p.meta.Policy.FenceStuck && p.nowMS >= op.DeadlineMS && p.nowMS-op.DeadlineMS >= p.meta.Policy.FenceStuckMS:
			fenced = p.fence(op)
		}
	}
}

// cancellable reports whether CancelOperator would have an effect.
func cancellable(op fsm.Operator) bool {
	return !op.Aborting && op.Kind != fsm.OpRemove && op.Kind != fsm.OpStop
}

// fence proposes to fence the node that the operator waits for.
func (p *planner) fence(op fsm.Operator) bool {
	row, waits := p.in.View.WaitsFor(op)
	n, known := p.in.View.NodeOf(row.Incarnation)
	if !waits || row.Phase == fsm.Absent || !known || n.Status != fsm.NodeStatusLive {
		return false
	}
	why := fmt.Sprintf("STUCK: %v %v waits for dispatcher %d, which has been %v here for %d ms",
		op.Kind, op.ID, row.ID, row.Phase, p.nowMS-row.PhaseMS)
	p.propose(&fsm.FenceNode{Node: n.Name, Incarnation: n.Incarnation, Why: why}, "a stuck operator waits for the node, and fence_stuck is on")
	return true
}

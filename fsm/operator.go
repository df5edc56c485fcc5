package fsm

import (
	"github.com/weir-project/weir/fsm/internal/tree"
)

// newOperator assigns an operator its id, admission time and deadline. The caller stores it and fills the dispatcher's slot.
func (s *State) newOperator(op Operator, x entryContext) Operator {
	op.ID = OpID(s.nextEpoch())
	op.Since, op.SinceMS, op.By = x.index, s.meta.TimeMS, x.by
	op.DeadlineMS = s.deadlineAfter(s.meta.Policy.OperatorDeadlineMS)
	return op
}

// describe copies the dispatcher's names and current owner into the operator, whose record may outlive the dispatcher.
func (s *State) describe(op Operator, row Dispatcher) Operator {
	t, _ := s.Table(row.Table)
	feed, _ := s.ChangefeedByID(t.Changefeed)
	op.Dispatcher, op.Changefeed = row.ID, feed.Name
	op.Table, _ = tree.Get(&s.tableNames, row.Table)
	if n, ok := s.NodeOf(row.Incarnation); ok && row.Phase != Absent {
		op.From, op.FromIncarnation = n.Name, n.Incarnation
	}
	return op
}

// finish records an operator's result. The caller has already released the dispatcher's slot.
func (s *State) finish(id OpID, result OpResult, why endCause, x entryContext) {
	if op, ok := s.operators.get(id); ok {
		s.end(op, result, why, x)
	}
}

func (s *State) end(op Operator, result OpResult, why endCause, x entryContext) {
	op.Result, op.Reason, op.Detail = result, why.reason, why.detail
	op.Ended, op.EndedMS = x.index, s.meta.TimeMS
	op.Warming, op.Warm = false, false
	s.setFinished(op)
}

// abort stops the operator's placements. The operator finishes, leaving its dispatchers absent, only once the stops are
// confirmed. A move that is warming has stopped nothing yet, and ends at once.
func (s *State) abort(op Operator, result OpResult, why endCause, x entryContext) {
	if op.Warming {
		s.abandonWarmUp(op, result, why, x)
		return
	}
	op.Aborting, op.AbortResult, op.Reason, op.Detail = true, result, why.reason, why.detail
	s.setOperator(op)
	if op.Kind == OpMerge {
		s.leaveMerge(op, x)
		return
	}
	if row, _ := s.Dispatcher(op.Dispatcher); row.Phase == Starting {
		s.setPhase(row, Stopping, x)
	}
}

// replaceWithRemoval atomically puts a removal in place of the slot's operator, if any, so the dispatcher never appears
// free.
func (s *State) replaceWithRemoval(row Dispatcher, drop bool, x entryContext) Operator {
	old := row.Slot
	if row.Phase == Absent { // only a stopped source of a Merge is both absent and in an operator
		op := s.removeAbsent(row, drop, x)
		s.finishReplaced(old, op.ID, x)
		return op
	}
	op := s.newOperator(s.describe(Operator{Kind: OpRemove, Drop: drop}, row), x)
	op.Epoch = row.Epoch
	row.Slot, row.Leaving = op.ID, true
	s.setOperator(op)
	s.removals.add(s.heldRange(row))
	if row.Phase == Stopping {
		s.setDispatcher(row)
	} else {
		s.setPhase(row, Stopping, x)
	}
	s.finishReplaced(old, op.ID, x)
	return op
}

// finishReplaced ends an operator that a removal has displaced. A Merge is aborted instead, and finishes once its other
// sources have stopped; they stay unmerged.
func (s *State) finishReplaced(old, by OpID, x entryContext) {
	prev, ok := s.operators.get(old)
	if !ok || old == 0 {
		return
	}
	why := endCause{reason: "REPLACED", detail: "by removal " + by.String()}
	prev.ReplacedBy = by
	switch {
	case prev.Kind != OpMerge:
		s.setOperator(prev)
		s.finish(old, OpReplaced, why, x)
	case prev.Aborting:
		s.setOperator(prev)
		s.leaveMerge(prev, x)
	default:
		s.abort(prev, OpReplaced, why, x)
	}
}

// removeAbsent deletes an absent dispatcher and records a removal that finishes immediately.
func (s *State) removeAbsent(row Dispatcher, drop bool, x entryContext) Operator {
	op := s.newOperator(s.describe(Operator{Kind: OpRemove, Drop: drop}, row), x)
	s.deleteDispatcher(row, x)
	s.end(op, OpDone, endCause{}, x)
	return op
}

// deleteDispatcher deletes a dispatcher. Deleting the last one completes a pending table drop, which may in turn advance a
// changefeed removal.
func (s *State) deleteDispatcher(row Dispatcher, x entryContext) {
	s.dropDispatcher(row)
	t, _ := s.Table(row.Table)
	if t.Dropping {
		s.dropTableIfEmpty(t, x)
	}
}

func operatorFacts(op Operator) Facts {
	f := Facts{
		Operator: op.ID, OperatorKind: op.Kind, Result: op.Result, Dispatcher: op.Dispatcher, Epoch: op.Epoch,
		Node: op.To, Incarnation: op.ToIncarnation, Changefeed: op.Changefeed, Table: op.Table, Detail: op.Reason,
	}
	if op.To == "" {
		f.Node, f.Incarnation = op.From, op.FromIncarnation
	}
	return f
}

package fsm

import "github.com/weir-project/weir/fsm/internal/tree"

// A worker that keeps state for its shards needs time to load it. If a move stopped the origin first, the shard would do no work for that
// long. A worker can therefore ask to warm up, and a move to it then begins with one more phase:
//
//	warming --"warm", or the deadline--> origin stopping --"stopped"--> destination starting
//
// While a move is warming, the origin's placement is untouched, and the destination has none. It thus has no epoch to write with, and
// the phase needs no proof of its own that owners do not overlap. For the same reason, a move that is aborted in this phase just ends,
// and the shard keeps running where it is.
//
// The destination's order is derived from the operator, and lasts until the start order replaces it. No order ends a warm-up: a worker
// discards its state when the order is no longer repeated.

// MaxWarmUpMS limits how long a move waits for its destination to warm up.
const MaxWarmUpMS = 600_000

func (m *RegisterNode) checkWarmUp(s *State) Verdict {
	switch {
	case m.WarmUpMS == 0:
		return accepted(Facts{})
	case m.Group == "" || m.WarmUpMS > MaxWarmUpMS:
		return malformed("only a group's worker can warm up, and for at most 10 minutes")
	default:
		return s.RequireLevel(Level5)
	}
}

// beginWarmUp stores a move that has just been admitted. Until the phase ends, the operator's deadline is that of the warm-up.
func (s *State) beginWarmUp(op Operator, row Dispatcher, to *Node) {
	op.Warming, op.DeadlineMS = true, s.deadlineAfter(uint64(to.WarmUpMS))
	s.setOperator(op)
	s.setDispatcher(row)
}

// answerWarm returns the answer to a report of the kind ReportWarm, whose epoch is the id of a move.
func (d *data) answerWarm(inc Incarnation, r *PlacementReport) Reason {
	if op, _ := d.operators.get(OpID(r.Epoch)); op.Warming && op.ToIncarnation == inc && op.Dispatcher == r.Dispatcher {
		return ReportCounted
	}
	return ReportInert
}

// endWarmUp orders the origin to stop, unless the destination has been fenced and so could not take over.
func (s *State) endWarmUp(op Operator, x entryContext) {
	if to, _ := s.NodeOf(op.ToIncarnation); to.Status != NodeStatusLive {
		s.abandonWarmUp(op, OpFailed, destinationUnfit(op), x)
		return
	}
	s.leaveWarmUp(&op)
	row, _ := s.Dispatcher(op.Dispatcher)
	s.setPhase(row, Stopping, x)
}

func (s *State) leaveWarmUp(op *Operator) {
	op.Warming, op.DeadlineMS = false, s.deadlineAfter(s.meta.Policy.OperatorDeadlineMS)
	s.setOperator(*op)
}

// abandonWarmUp ends a warming move, and leaves the shard running at its origin.
func (s *State) abandonWarmUp(op Operator, result OpResult, why endCause, x entryContext) {
	row, _ := s.Dispatcher(op.Dispatcher)
	row.Slot = 0
	s.setDispatcher(row)
	s.end(op, result, why, x)
}

// originEndedEarly continues a warming move whose origin has failed or been lost. No other worker is closer to being ready, so the
// destination starts at once.
func (s *State) originEndedEarly(row Dispatcher, op Operator, x entryContext) {
	if t, _ := s.Table(row.Table); t.IsParked() {
		s.makeAbsent(row, 0, x)
		s.end(op, OpCanceled, endCause{reason: ShardParked.String()}, x)
		return
	}
	s.leaveWarmUp(&op)
	s.startDestination(row, op, x)
}

// hasWarmUps reports whether warmUpOrders yields anything.
func (d *data) hasWarmUps(inc Incarnation) bool {
	if coming, _ := tree.Get(&d.incoming, inc); coming == 0 {
		return false
	}
	n, _ := d.NodeOf(inc)
	return n.WarmUpMS > 0
}

func (d *data) warmUpOrders(inc Incarnation, yield func(Order) bool) {
	if !d.hasWarmUps(inc) {
		return
	}
	for id := range d.operatorsByDest.of(uint64(inc)) {
		op, _ := d.operators.get(OpID(id))
		if !op.isIncoming() {
			continue
		}
		row, _ := d.Dispatcher(op.Dispatcher)
		if !yield(Order{Kind: OrderWarmUp, Dispatcher: row.ID, Operator: op.ID, Work: d.workOf(row)}) {
			return
		}
	}
}

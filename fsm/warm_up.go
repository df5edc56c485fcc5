package fsm

import (
	"slices"

	"github.com/weir-project/weir/fsm/internal/tree"
)

// A worker that keeps state for its shards needs time to load it. If a move stopped the origin first, the shard would do no work for that
// long. A worker can therefore ask to warm up, and a move to it then begins with one more phase:
//
//	warming --"warm", then HandOver--> origin stopping --"stopped"--> destination starting
//
// While a move is warming, the origin's placement is untouched, and the destination has none. It thus has no epoch to write with, and
// the phase needs no proof of its own that owners do not overlap. For the same reason, a move that is aborted in this phase just ends,
// and the shard keeps running where it is.
//
// A split or a merge of shards has the same phase. It lasts until the destinations of all its new shards are warm, and needs no
// HandOver. For a warm-up that fails or misses its deadline, see warm_up_failures.go.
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

// beginWarmUpOfChildren stores a split or a merge that has a reason to warm up, and otherwise returns false. It has none if a source is
// absent, because those keys are already waiting.
func (s *State) beginWarmUpOfChildren(op *Operator, sources []Dispatcher) bool {
	if slices.ContainsFunc(sources, func(row Dispatcher) bool { return row.Phase != Running }) {
		return false
	}
	longest := uint32(0)
	for i, target := range op.Targets {
		n, _ := s.NodeOf(target.Incarnation)
		op.Children[i].Warming = n.WarmUpMS > 0
		longest = max(longest, n.WarmUpMS)
	}
	if longest > 0 {
		op.Warming, op.DeadlineMS = true, s.deadlineAfter(uint64(longest))
		s.setOperator(*op)
	}
	return op.Warming
}

// isAboutWarmUp reports whether the report's epoch is the id of an operator. The two come from one sequence, so they cannot be confused.
func (d *data) isAboutWarmUp(r *PlacementReport) bool {
	if r.What == ReportStartFailed && d.guardsWarmUps() {
		_, found := d.operators.get(OpID(r.Epoch))
		return found
	}
	return r.What == ReportWarm
}

// answerWarm returns the answer to a report about a warm-up.
func (d *data) answerWarm(inc Incarnation, r *PlacementReport) Reason {
	op, _ := d.operators.get(OpID(r.Epoch))
	i := op.childIndex(r.Dispatcher)
	awaitsMove := op.ToIncarnation == inc && op.Dispatcher == r.Dispatcher && !op.Warm
	awaitsChild := i >= 0 && op.Children[i].Warming && op.Targets[i].Incarnation == inc
	if op.Warming && (awaitsMove || awaitsChild) {
		return ReportCounted
	}
	return ReportInert
}

func (o *Operator) childIndex(id DispatcherID) int {
	return slices.IndexFunc(o.Children, func(c Child) bool { return c.Dispatcher == id })
}

// warmingChild returns the index of the first child that the operator waits for, or -1.
func (o *Operator) warmingChild() int {
	return slices.IndexFunc(o.Children, func(c Child) bool { return c.Warming })
}

// noteWarm applies a report that counts.
func (s *State) noteWarm(r *PlacementReport, x entryContext) {
	op, _ := s.operators.get(OpID(r.Epoch))
	switch {
	case r.What == ReportStartFailed:
		why := endCause{reason: WarmUpFailed, detail: truncateUTF8(r.Detail)}
		s.failWarmUp(op, func(w awaitedWarmUp) bool { return w.dispatcher == r.Dispatcher }, why, x)
		return
	case op.Kind == OpMove && s.guardsWarmUps():
		op.Warm, op.DeadlineMS = true, s.deadlineAfter(s.meta.Policy.OperatorDeadlineMS)
		s.setOperator(op)
		return
	case op.IsReshard():
		op.Children = slices.Clone(op.Children) // earlier views share the array
		op.Children[op.childIndex(r.Dispatcher)].Warming = false
		s.setOperator(op)
	}
	if op.warmingChild() < 0 {
		s.endWarmUp(op, x)
	}
}

// HandOver stops the origin of a move whose destination is warm, and has no effect on any other running operator. The scheduler can thus
// let many shards warm up on a worker, and still try that worker with one.
type HandOver struct{ Op OpID }

func (m *HandOver) apply(s *State, x entryContext) Verdict {
	op, running := s.operators.get(m.Op)
	if !running {
		return s.notRunning(m.Op)
	}
	if op.Warm {
		s.endWarmUp(op, x)
	}
	return accepted(operatorFacts(op))
}

// endWarmUp orders the origins to stop, unless a destination has been fenced and so could not take over.
func (s *State) endWarmUp(op Operator, x entryContext) {
	for inc := range op.Destinations {
		if to, _ := s.NodeOf(inc); to.Status != NodeStatusLive {
			s.abandonWarmUp(op, OpFailed, destinationUnfit(to.Name), x)
			return
		}
	}
	s.leaveWarmUp(&op)
	s.stopSubjects(op, x)
}

func (s *State) leaveWarmUp(op *Operator) {
	op.Warming, op.Warm, op.DeadlineMS = false, false, s.deadlineAfter(s.meta.Policy.OperatorDeadlineMS)
	s.setOperator(*op)
}

// abandonWarmUp ends a warming operator, and leaves its shards running where they are.
func (s *State) abandonWarmUp(op Operator, result OpResult, why endCause, x entryContext) {
	for _, id := range op.Subjects() {
		if row, _ := s.Dispatcher(id); row.Slot == op.ID { // a removal may have taken one of a merge's slots
			row.Slot = 0
			s.setDispatcher(row)
		}
	}
	s.end(op, result, why, x)
}

// originEndedEarly continues a warming move whose origin has failed or been lost. No other worker is closer to being ready, so the
// destination starts at once. A split or a merge fails instead: its other shards work, and the failure stays with the shard that had it.
func (s *State) originEndedEarly(row Dispatcher, op Operator, why endCause, x entryContext) {
	if op.IsReshard() {
		s.makeAbsent(row, 0, x)
		s.abandonWarmUp(op, OpFailed, why, x)
		return
	}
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
		if op.IsReshard() {
			if !d.warmUpOrdersOfChildren(&op, inc, yield) {
				return
			}
			continue
		}
		row, _ := d.Dispatcher(op.Dispatcher)
		if !yield(Order{Kind: OrderWarmUp, Dispatcher: row.ID, Operator: op.ID, Work: d.workOf(row)}) {
			return
		}
	}
}

func (d *data) warmUpOrdersOfChildren(op *Operator, inc Incarnation, yield func(Order) bool) bool {
	var rows []Dispatcher
	for _, id := range op.Subjects() {
		row, _ := d.Dispatcher(id)
		rows = append(rows, row)
	}
	group, _ := d.ChangefeedByID(ChangefeedID(d.feedOf(rows[0])))
	heirs := newSuccession(d.keysOf(&group, rows), op.Count)
	for i, child := range op.Children {
		if op.Targets[i].Incarnation != inc {
			continue
		}
		work := shardWork(&group, &Table{Name: decimal(child.Number), Descent: heirs.descentOf(child.Number)})
		if !yield(Order{Kind: OrderWarmUp, Dispatcher: child.Dispatcher, Operator: op.ID, Work: work}) {
			return false
		}
	}
	return true
}

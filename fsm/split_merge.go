package fsm

// A Split replaces one dispatcher by several that cover its span, and a Merge replaces adjacent dispatchers by one. The spans of
// a table must never overlap, and no change may be skipped. Both operators therefore work in two steps:
//
//  1. At admission, the operator takes the slots of the old dispatchers and orders them to stop.
//  2. When the last stop is confirmed, one command deletes the old dispatchers and creates the new ones.
//
// The children of a Split start at the parent's final position. A merged dispatcher starts at the lowest position of its sources,
// so it may read changes that some of them have written. Until the second step nothing has been replaced, so a cancelled operator
// simply leaves the old dispatchers absent. Starting the new dispatchers before the old ones stop would shorten the pause, but
// would give their keys two writers.

// maxSpans bounds the children of a Split and the sources of a Merge.
const maxSpans = 256

// startSplit stops the parent. completeSplit creates the children.
func (s *State) startSplit(row Dispatcher, a admissionArgs, x entryContext) Verdict {
	if a.reshard != nil {
		return s.startReshard([]Dispatcher{row}, a, x)
	}
	if !Tile(row.Span, a.spans) || len(a.spans) < 2 {
		return rejected(SpansDoNotTile, Facts{Dispatcher: row.ID, Detail: row.Span.String()})
	}
	if v := s.checkSplitRules(row, a); !v.OK() {
		return v
	}
	if b, holds := s.permissionOf(row); holds {
		return rejected(BarrierWriting, s.barrierFacts(b))
	}
	if v := s.roomFor(len(a.spans) - 1); !v.OK() {
		return v
	}
	op := s.newOperator(s.describe(Operator{Kind: OpSplit, Spans: a.spans, Targets: a.targets, Epoch: row.Epoch}, row), x)
	s.setOperator(op)
	row.Slot = op.ID
	s.setPhase(row, Stopping, x)
	return accepted(operatorFacts(op))
}

// roomFor checks the limits on dispatchers and on running operators.
func (s *State) roomFor(more int) Verdict {
	if v := s.roomForDispatchers(more); !v.OK() {
		return v
	}
	return s.roomForOperator()
}

func (s *State) roomForOperator() Verdict {
	if limit := s.meta.Policy.MaxOperators; s.operators.len() >= int(limit) {
		return rejected(LimitReached, limitFacts("running operators", uint64(s.operators.len()), uint64(limit)))
	}
	return accepted(Facts{})
}

// completeSplit replaces the stopped parent with its children. A child whose target can take work gets its own Add, so its
// start has a deadline and can be cancelled. The other children stay absent.
func (s *State) completeSplit(row Dispatcher, op Operator, x entryContext) {
	if op.IsReshard() {
		s.completeReshard([]Dispatcher{row}, op, x)
		return
	}
	inherited, _ := s.pins.get(row.ID)
	at := s.startOf(row)
	s.dropDispatcher(row)
	for i, span := range op.Spans {
		child := s.newDispatcher(row.Table, span, at, x)
		op.Made = append(op.Made, child.ID)
		s.inheritPin(inherited, child.ID)
		if len(op.Targets) == 0 || op.Targets[i].Incarnation == 0 {
			continue
		}
		if n, ok := s.NodeOf(op.Targets[i].Incarnation); ok {
			_ = s.startAdd(child, admissionArgs{kind: OpAdd, to: n}, x)
		}
	}
	s.setOperator(op)
	s.finish(op.ID, OpDone, endCause{}, x)
}

// newDispatcher creates an absent dispatcher.
func (s *State) newDispatcher(t TableID, span Span, at Position, x entryContext) Dispatcher {
	s.meta.LastDispatcher++
	row := Dispatcher{ID: s.meta.LastDispatcher, Table: t, Span: span, Position: at}
	row.Phase, row.PhaseAt, row.PhaseMS = Absent, x.index, s.meta.TimeMS
	s.setDispatcher(row)
	return row
}

// admitMerge takes the slots of all sources, or of none.
func (s *State) admitMerge(m *AdmitOperator, x entryContext) Verdict {
	rows, v := s.mergeSources(m)
	if !v.OK() {
		return v
	}
	first := rows[0]
	if m.ExpectEpoch != 0 && m.ExpectEpoch != first.Epoch {
		return rejected(EpochMismatch, s.ownerFacts(first))
	}
	for _, row := range rows {
		if v := s.checkFeedOf(row, RequestMerge); !v.OK() {
			return v
		}
	}
	for _, row := range rows {
		if v := s.admit(row, RequestMerge, admissionArgs{}, x); !v.OK() {
			return v
		}
	}
	if v := s.checkMerge(rows); !v.OK() {
		return v
	}
	if v := s.checkMergePins(rows); !v.OK() {
		return v
	}
	return s.startMerge(rows, x)
}

// mergeSources finds the sources and puts them into key order.
func (s *State) mergeSources(m *AdmitOperator) ([]Dispatcher, Verdict) {
	if len(m.Sources) < 2 || len(m.Sources) > maxSpans {
		return nil, malformed("a merge needs between 2 and 256 dispatchers")
	}
	return s.distinctDispatchers(m.Sources)
}

// checkMerge requires the sources to be adjacent in one table and to hold no write permission.
func (s *State) checkMerge(rows []Dispatcher) Verdict {
	for i, row := range rows {
		prev := rows[max(i-1, 0)]
		switch {
		case s.feedOf(row) != s.feedOf(prev):
			return rejected(OtherChangefeed, Facts{Dispatcher: row.ID})
		case i > 0 && (row.Table != prev.Table || prev.Span.End == "" || prev.Span.End != row.Span.Start):
			return rejected(NotAdjacent, notAdjacentFacts(prev.ID, row.ID))
		}
		if b, holds := s.permissionOf(row); holds {
			return rejected(BarrierWriting, s.barrierFacts(b))
		}
	}
	return s.roomFor(0)
}

func (s *State) startMerge(rows []Dispatcher, x entryContext) Verdict {
	op := s.newOperator(s.describe(Operator{Kind: OpMerge, Epoch: rows[0].Epoch}, rows[0]), x)
	for _, row := range rows {
		op.Sources = append(op.Sources, row.ID)
	}
	s.setOperator(op)
	for _, row := range rows {
		row.Slot = op.ID
		s.setDispatcher(row)
	}
	s.stopSubjects(op, x)
	return accepted(operatorFacts(op))
}

// stopSubjects orders the running dispatchers in an operator's slots to stop.
func (s *State) stopSubjects(op Operator, x entryContext) {
	for _, id := range op.Subjects() {
		if row, _ := s.Dispatcher(id); row.Phase == Running {
			s.setPhase(row, Stopping, x)
		}
	}
	if op.Kind == OpMerge {
		s.mergeIfStopped(op, x)
	}
}

// sourcesIn lists the sources that are still in the Merge's slot.
func (d *data) sourcesIn(op Operator) []Dispatcher {
	var rows []Dispatcher
	for _, id := range op.Sources {
		if row, ok := d.Dispatcher(id); ok && row.Slot == op.ID {
			rows = append(rows, row)
		}
	}
	return rows
}

// sourceStopped keeps a source in its slot, absent, until the others have stopped as well.
func (s *State) sourceStopped(row Dispatcher, op Operator, x entryContext) {
	s.makeAbsent(row, op.ID, x)
	s.mergeIfStopped(op, x)
}

// mergeIfStopped replaces the sources by one dispatcher when the last of them has stopped.
func (s *State) mergeIfStopped(op Operator, x entryContext) {
	rows := s.sourcesIn(op)
	at := noBound()
	for _, row := range rows {
		if row.Phase != Absent {
			return
		}
		if from := s.startOf(row); from.Less(at) {
			at = from
		}
	}
	if op.IsReshard() {
		s.completeReshard(rows, op, x)
		return
	}
	span := Span{Start: rows[0].Span.Start, End: rows[len(rows)-1].Span.End}
	inherited, _ := s.pins.get(rows[0].ID)
	for _, row := range rows {
		s.dropDispatcher(row)
	}
	op.Made = append(op.Made, s.newDispatcher(rows[0].Table, span, at, x).ID)
	s.inheritPin(inherited, op.Made[0])
	s.setOperator(op)
	s.finish(op.ID, OpDone, endCause{}, x)
}

// leaveMerge releases the slots of an aborting Merge's stopped sources, and finishes the Merge when no source remains.
func (s *State) leaveMerge(op Operator, x entryContext) {
	left := 0
	for _, row := range s.sourcesIn(op) {
		if row.Phase == Absent {
			row.Slot = 0
			s.setDispatcher(row)
			continue
		}
		left++
	}
	if left == 0 {
		s.finish(op.ID, op.AbortResult, endCause{reason: op.Reason, detail: op.Detail}, x)
	}
}

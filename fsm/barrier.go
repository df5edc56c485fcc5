package fsm

import "slices"

// The spans of a table are replicated by different dispatchers, each at its own pace. A schema change must nevertheless reach the
// sink after all rows that precede it in the source's log, and before all rows that follow it. The dispatchers therefore meet at
// a barrier, and any of them may be moved, split, merged or lost while it waits there.
//
// The invariants are:
//
//   - A write permission is granted only when every participant has written all its earlier rows.
//   - At most one placement holds a barrier's write permission. The permission ends only with a "written" report or with that
//     placement, so two nodes never write a barrier at the same time.
//   - No participant passes a barrier before it has been written or skipped.
//
// The first valid "waiting" report opens a barrier. When every participant has reached it, one of them is granted the write
// permission. That dispatcher's "written" report applies the barrier's effects on the set of tables, and releases the other
// participants. Once all of them have reported "passed", only a record of the barrier remains. A skipped sync point ends earlier;
// see endsWithoutLatecomers.
//
//	collecting --all arrived--> writing --written--> passing --all passed--> ended
//	   ^  ^                      |   |                  ^
//	   |  +-----holder ended-----+   | holder ended,    | decided: written, or skip
//	   |                             v outcome unknown  |
//	   +---decided: write again--- needs-decision ------+
//
// No decision rests on a list of the dispatchers that have reported, because every move, split and merge would have to repair that
// list. A report instead advances the dispatcher's stored position: "waiting" to just before the barrier, and "written" or
// "passed" to just after it. The position outlives the placement, so a successor starts there, and the barrier's progress follows
// from the positions of its participants (see tally).

// openBarrier creates a barrier. The same key may have been open before and ended void, because all its participants were
// removed. The barrier then continues that record's permission numbers, so that a delayed report about an old permission cannot
// match a new one.
func (s *State) openBarrier(row Dispatcher, r *BarrierReport, x entryContext) Barrier {
	void, _ := s.BarrierRecord(r.Key)
	if void.Seq != 0 {
		s.dropBarrierRecord(void.Key, void.Seq)
	}
	spec := r.Spec
	spec.Traces = nil // only the trigger's count
	return Barrier{
		Key: r.Key, Spec: spec, Status: BarrierCollecting, OpenedAt: x.index, OpenedMS: s.meta.TimeMS, OpenedBy: row.ID,
		DeadlineMS: s.deadlineAfter(s.meta.Policy.BarrierDeadlineMS), Permission: void.Permission, Record: ReportRecord{Started: s.recordsReports()},
	}
}

// heldBy reports whether the dispatcher's current placement holds the write permission.
func (b *Barrier) heldBy(row Dispatcher) bool {
	return b.Status == BarrierInWriting && b.Writer == row.ID && b.WriterEpoch == row.Epoch
}

// permissionOf returns the barrier whose write permission the dispatcher's current placement holds.
func (s *State) permissionOf(row Dispatcher) (Barrier, bool) {
	if s.barriers.len() == 0 {
		return Barrier{}, false
	}
	t, _ := s.Table(row.Table)
	for _, key := range s.barriersConcerning(t) {
		if b, _ := s.Barrier(key); b.heldBy(row) {
			return b, true
		}
	}
	return Barrier{}, false
}

// revokePermission takes the write permission from a placement that ended without reporting "written".
func (s *State) revokePermission(row Dispatcher) {
	b, holds := s.permissionOf(row)
	if !holds {
		return
	}
	b.Status = BarrierCollecting
	if b.Unknown {
		b.Status = BarrierUndecided
	}
	s.setBarrier(b)
}

// markWritten releases the participants of a barrier that was written or skipped. A written barrier also adds, drops and renames
// its tables, in the same command.
func (s *State) markWritten(b Barrier, result BarrierResult, x entryContext) {
	b.Status, b.Result, b.WrittenAt = BarrierPassing, result, x.index
	if result == BarrierWritten {
		b.Notes = s.applyEffects(b, x)
	}
	b.Spec.Traces = nil // the record does not need them
	s.setBarrier(b)
}

// markDirty queues a barrier for settleBarriers.
func (s *State) markDirty(key BarrierKey) {
	if s.isDirty[key] {
		return
	}
	if s.isDirty == nil {
		s.isDirty = map[BarrierKey]bool{}
	}
	s.isDirty[key] = true
	s.dirty = append(s.dirty, key)
}

// settleBarriers advances the dirty barriers until none can make progress.
func (s *State) settleBarriers(x entryContext) {
	var granted []BarrierKey
	for len(s.dirty) > 0 {
		key := s.dirty[0]
		s.dirty = s.dirty[1:]
		delete(s.isDirty, key)
		if b, open := s.Barrier(key); open && s.settle(b, x) {
			granted = append(granted, key)
		}
	}
	// Storing a changefeed hashes its whole scope, which can name every table. Taking the newest barrier first stores it only once.
	slices.SortFunc(granted, compareBarrierKeys)
	for _, key := range slices.Backward(granted) {
		if feed, _ := s.ChangefeedByID(key.Changefeed); feed.Granted.Less(key.At) {
			feed.Granted = key.At
			s.setChangefeed(feed)
		}
	}
}

// settle takes the step that a barrier's tally allows, if any: it grants the write permission, or ends the barrier.
func (s *State) settle(b Barrier, x entryContext) (granted bool) {
	sum := s.tallies.get(b.Key)
	switch {
	case b.Status == BarrierInWriting: // only the holder's report or the end of its placement can advance it
	case b.OfGroup():
		s.settleGroupBarrier(b, sum, x)
	case b.Status == BarrierPassing:
		if sum.unpassed == 0 {
			s.endBarrier(b, b.Result, x)
		} else if s.endsWithoutLatecomers(b, sum) {
			b.Notes = "it was skipped before all dispatchers had reached it"
			s.endBarrier(b, b.Result, x)
		}
	case sum.members == 0:
		b.Notes = "everybody whom it concerned has gone"
		s.endBarrier(b, BarrierVoid, x)
	case b.Status == BarrierCollecting && sum.behind == 0:
		return s.grantPermission(b, x)
	}
	return false
}

func (s *State) endBarrier(b Barrier, result BarrierResult, x entryContext) {
	b.Status, b.Result, b.EndedAt = BarrierEnded, result, x.index
	s.setBarrierRecord(b)
}

// grantPermission issues a write permission to the trigger if it participates, otherwise to the eligible dispatcher with the
// lowest id. It does nothing while no dispatcher is eligible; see canWrite.
func (s *State) grantPermission(b Barrier, x entryContext) (granted bool) {
	feed, _ := s.ChangefeedByID(b.Key.Changefeed)
	if feed.Status != ChangefeedRunning || (b.Spec.TriggerTakesPart() && !b.TriggerSaid) {
		return false
	}
	row, ok := s.writerOf(feed, b)
	if !ok {
		return false
	}
	s.issuePermission(b, row, x)
	return true
}

func (s *State) issuePermission(b Barrier, row Dispatcher, x entryContext) {
	b.Status, b.GrantedAt, b.NotBegun, b.Unknown = BarrierInWriting, x.index, false, false
	b.Permission++
	b.Writer, b.WriterEpoch, b.WriterIncarnation = row.ID, row.Epoch, row.Incarnation
	if n, _ := s.NodeOf(row.Incarnation); s.recordsReports() {
		b.Record.WriterNode = n.Name
	}
	s.setBarrier(b)
}

func (s *State) writerOf(feed Changefeed, b Barrier) (Dispatcher, bool) {
	if b.Spec.TriggerTakesPart() {
		row, _ := s.Dispatcher(feed.Trigger)
		return row, row.canWrite(b.Key)
	}
	var found Dispatcher
	for _, ref := range b.Spec.Tables {
		t, ok := s.tableAt(feed, ref, b.Key)
		if !ok {
			continue
		}
		for row := range s.DispatchersOfTable(t.ID) {
			if row.canWrite(b.Key) && (found.ID == 0 || row.ID < found.ID) {
				found = row
			}
		}
	}
	return found, found.ID != 0
}

// canWrite reports whether the dispatcher can be given the write permission. Its current placement must itself have reported that
// it is blocked at the barrier: a position that it inherited from a predecessor is not enough.
func (d *Dispatcher) canWrite(key BarrierKey) bool {
	return d.Phase == Running && d.Waits && !d.Leaving && d.Position == key.Before()
}

// If a holder ends without knowing whether its write reached the sink, the state machine cannot know either, and an administrator
// must decide. A decision is rejected while a placement holds the permission, because that placement may still be writing.
func (m *DecideBarrier) apply(s *State, x entryContext) Verdict {
	b, open := s.Barrier(m.Key)
	feed, _ := s.ChangefeedByID(m.Key.Changefeed)
	f := Facts{Changefeed: feed.Name, ChangefeedID: m.Key.Changefeed, Run: m.Key.Run, At: m.Key.At}
	if !open || b.OfGroup() {
		return rejected(UnknownBarrier, f)
	}
	f = s.barrierFacts(b)
	skip := m.Decision == DecideSkip
	switch {
	case m.Decision < DecideWritten || m.Decision > DecideSkip:
		return malformed("a decision is written, write again, or skip")
	case skip && m.Key.At.Stage != StageSyncPoint:
		return malformed("only a sync point can be skipped; a schema change is written, or written again")
	case b.Status == BarrierInWriting:
		return rejected(BarrierWriting, f)
	case m.Permission != b.Permission:
		return rejected(StalePermission, f)
	case b.Status != BarrierUndecided && (!skip || b.Status != BarrierCollecting):
		return rejected(NotUndecided, f)
	}
	switch m.Decision {
	case DecideWritten:
		s.markWritten(b, BarrierWritten, x)
	case DecideSkip:
		s.markWritten(b, BarrierSkipped, x)
	case DecideWriteAgain:
		b.Status, b.Unknown = BarrierCollecting, false
		s.setBarrier(b)
	}
	return accepted(f)
}

// barrierFacts describes a barrier and the holder of its last permission.
func (d *data) barrierFacts(b Barrier) Facts {
	feed, _ := d.ChangefeedByID(b.Key.Changefeed)
	f := Facts{
		Changefeed: feed.Name, ChangefeedID: b.Key.Changefeed, Run: b.Key.Run, At: b.Key.At, Permission: b.Permission,
		Dispatcher: b.Writer, Epoch: b.WriterEpoch, Incarnation: b.WriterIncarnation, Detail: b.Status.String(),
	}
	if n, ok := d.NodeOf(b.WriterIncarnation); ok {
		f.Node = n.Name
	}
	return f.withBarrierName(b.Name)
}

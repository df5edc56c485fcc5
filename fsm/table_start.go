package fsm

import "slices"

// A table that is added to a changefeed starts at the end of the source's log, while the trigger may still be far behind. The
// trigger then reaches barriers that carry the table's name but precede its start. The table's copy already reflects them, or
// they belong to an earlier table of that name, so they must change neither the table nor its replica.
//
// Below level 4, Table.Start is zero, and every barrier follows it.

// startsAfter reports whether the table's replication begins beyond the barrier.
func (t *Table) startsAfter(key BarrierKey) bool { return !t.Start.Less(key.At) }

// concerns reports whether the table's dispatchers participate in the barrier.
func (b *Barrier) concerns(t Table) bool { return b.Spec.Concerns(t) && !t.startsAfter(b.Key) }

// tableAt returns the table that a name in a barrier stands for, if the changefeed replicates it.
func (d *data) tableAt(feed Changefeed, ref TableRef, key BarrierKey) (Table, bool) {
	t, ok := d.TableNamed(feed, ref.Schema, ref.Name)
	return t, ok && !t.startsAfter(key)
}

// mayChange reports whether writing the barrier can change the sink's table of this name.
func (b *Barrier) mayChange(ref TableRef) bool {
	if b.Key.At.Stage != StageDDL {
		return false
	}
	return b.Spec.Concerns(Table{Schema: ref.Schema, Name: ref.Name}) ||
		slices.ContainsFunc(b.Spec.Add, func(t TableSpec) bool { return t.Schema == ref.Schema && t.Name == ref.Name }) ||
		slices.ContainsFunc(b.Spec.Rename, func(r TableRename) bool { return r.To == ref })
}

// laterTables lists the tables that the barrier names but that start after it, oldest first.
func (d *data) laterTables(b Barrier) []TableRef {
	var refs []TableRef
	for t := range d.Tables(b.Key.Changefeed) {
		ref := TableRef{t.Schema, t.Name}
		if !t.Trigger && !t.Dropping && t.startsAfter(b.Key) && b.mayChange(ref) {
			refs = append(refs, ref)
		}
	}
	return refs
}

// mayBeInFlight reports whether a write order for the barrier may have been carried out, or still may be, with no result
// recorded.
func (b *Barrier) mayBeInFlight() bool {
	if b.Status == BarrierCollecting {
		return b.Permission > 0 && !b.NotBegun
	}
	return b.Status != BarrierPassing
}

// checkNoWriteInFlight rejects new tables whose replicas a barrier's writer may be changing. Its order was sent before the
// tables existed and cannot be recalled, so the write could empty a replica after its copy. New patterns are
// rejected too if they could bring in a table that the order has left out.
func (s *State) checkNoWriteInFlight(feed Changefeed, m *AddTables) Verdict {
	if !s.atLevel(Level4) {
		return accepted(Facts{})
	}
	for b := range s.Barriers(feed.ID) {
		if !b.mayBeInFlight() {
			continue
		}
		f := s.barrierFacts(b)
		if m.Scope != (Scope{}) && b.Spec.HasEffects() {
			return rejected(BarrierWriting, f)
		}
		for i := range m.Tables {
			if ref := (TableRef{m.Tables[i].Schema, m.Tables[i].Name}); b.mayChange(ref) {
				f.Table = ref.String()
				return rejected(BarrierWriting, f)
			}
		}
	}
	return accepted(Facts{})
}

// rewindTable moves a table and its dispatchers back to from.
//
// A table whose start the changefeed has not reached yet goes back only to that start. The barriers before it have never been
// written, so the sink would apply them as new, and the log may lack the table's rows between them. That does not matter if
// the rewind copies every table again.
func (s *State) rewindTable(feed Changefeed, t Table, from Position) {
	to := from
	if from.Stage != StageNone && feed.Watermark.Max(feed.Granted).Less(t.Start) {
		to = t.Start
	}
	if to.Less(t.Start) {
		t.Start = to
		s.setTable(t)
	}
	for _, row := range s.dispatchersOfTable(t.ID) {
		row.Position = to
		s.setDispatcher(row)
	}
}

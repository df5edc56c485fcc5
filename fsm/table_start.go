package fsm

import "slices"

// A table that is added to a changefeed starts at the end of the source's log, while the trigger may still be far behind. The
// trigger then reaches barriers that carry the table's name but precede its start. The table's copy already reflects them, or
// they belong to an earlier table of that name, so they must change neither the table nor its replica.
//
// Below level 4, Table.Start is zero, and every barrier follows it.

// startsAfter reports whether the table's replication begins beyond the barrier.
func (t *Table) startsAfter(key BarrierKey) bool { return !t.Start.Less(key.At) }

// tableAt returns the table that a name in a barrier stands for, if the changefeed replicates it.
func (d *data) tableAt(feed Changefeed, ref TableRef, key BarrierKey) (Table, bool) {
	t, ok := d.TableNamed(feed, ref.Schema, ref.Name)
	return t, ok && !t.startsAfter(key)
}

// mayChange lists the groups of the sink's tables that writing the barrier can change.
func (b *Barrier) mayChange() []audience {
	if b.Key.At.Stage != StageDDL {
		return nil
	}
	all := b.audiences()
	for _, t := range b.Spec.Add {
		all = append(all, audience{b.Key.Changefeed, InfluenceTables, TableRef{t.Schema, t.Name}})
	}
	for _, r := range b.Spec.Rename {
		all = append(all, audience{b.Key.Changefeed, InfluenceTables, r.To})
	}
	return all
}

// laterTables lists the tables that the barrier names but that start after it, oldest first.
func (d *data) laterTables(b Barrier) []TableRef {
	var refs []TableRef
	changed := setOf(b.mayChange())
	isChanged := func(a audience) bool { return changed[a] }
	for t := range d.Tables(b.Key.Changefeed) {
		if !t.Trigger && !t.Dropping && t.startsAfter(b.Key) && slices.ContainsFunc(t.audiences(), isChanged) {
			refs = append(refs, TableRef{t.Schema, t.Name})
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
	added := firstOfEachAudience(feed, m.Tables)
	for b := range s.Barriers(feed.ID) {
		if !b.mayBeInFlight() {
			continue
		}
		f := s.barrierFacts(b)
		if m.Scope != (Scope{}) && b.Spec.HasEffects() {
			return rejected(BarrierWriting, f)
		}
		first := len(m.Tables)
		for _, a := range b.mayChange() {
			if i, ok := added[a]; ok {
				first = min(first, i)
			}
		}
		if first < len(m.Tables) {
			f.Table = TableRef{m.Tables[first].Schema, m.Tables[first].Name}.String()
			return rejected(BarrierWriting, f)
		}
	}
	return accepted(Facts{})
}

// firstOfEachAudience maps each group that the tables belong to to the index of its first table.
func firstOfEachAudience(feed Changefeed, specs []TableSpec) map[audience]int {
	first := make(map[audience]int, len(specs))
	for i, spec := range slices.Backward(specs) {
		t := Table{Changefeed: feed.ID, Schema: spec.Schema, Name: spec.Name}
		for _, a := range t.audiences() {
			first[a] = i
		}
	}
	return first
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

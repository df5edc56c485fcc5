package fsm

import "slices"

// A table that is added to a changefeed starts at the end of the source's log, while the trigger may still be far behind. The
// trigger then reaches barriers that carry the table's name but precede its start. The table's copy already reflects them, or
// they belong to an earlier table of that name, so they must change neither the table nor its replica.
//
// The table's start position decides: a barrier at or before it does not concern the table. The table does not participate in
// such a barrier, is neither dropped nor renamed by it, and is listed as spared in the write order.

// startsAfter reports whether the table's replication begins beyond the barrier.
func (t *Table) startsAfter(key BarrierKey) bool { return !t.Start.Less(key.At) }

// tableAt returns the table that a name in a barrier stands for, if the changefeed replicates it.
func (d *data) tableAt(feed Changefeed, ref TableRef, key BarrierKey) (Table, bool) {
	t, ok := d.TableNamed(feed, ref.Schema, ref.Name)
	return t, ok && !t.startsAfter(key)
}

// mayChange lists the groups of the sink's tables that writing the barrier can change.
func (b *Barrier) mayChange() []tableGroup {
	if b.Key.At.Stage != StageDDL {
		return nil
	}
	all := b.tableGroups()
	for _, t := range b.Spec.Add {
		all = append(all, tableGroup{b.Key.Changefeed, InfluenceTables, TableRef{t.Schema, t.Name}})
	}
	for _, r := range b.Spec.Rename {
		all = append(all, tableGroup{b.Key.Changefeed, InfluenceTables, r.To})
	}
	return all
}

// laterTables lists the tables that the barrier names but that start after it, oldest first.
func (d *data) laterTables(b Barrier) []TableRef {
	var refs []TableRef
	changed := setOf(b.mayChange())
	isChanged := func(a tableGroup) bool { return changed[a] }
	for t := range d.Tables(b.Key.Changefeed) {
		if t.isLive() && t.startsAfter(b.Key) && slices.ContainsFunc(t.tableGroups(), isChanged) {
			refs = append(refs, TableRef{t.Schema, t.Name})
		}
	}
	return refs
}

// mayBeInFlight reports whether a node may have written the barrier, or may still be writing it, although no result is recorded.
// That includes a barrier that is collecting again because its holder was lost.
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
	if !s.recordsTableStarts() {
		return accepted(Facts{})
	}
	added := firstOfEachGroup(feed, m.Tables)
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

// firstOfEachGroup maps each group that the tables belong to to the index of its first table.
func firstOfEachGroup(feed Changefeed, specs []TableSpec) map[tableGroup]int {
	first := make(map[tableGroup]int, len(specs))
	for i, spec := range slices.Backward(specs) {
		t := Table{Changefeed: feed.ID, Schema: spec.Schema, Name: spec.Name}
		for _, a := range t.tableGroups() {
			first[a] = i
		}
	}
	return first
}

// rewindTable moves a table and its dispatchers back to from.
//
// There is one exception. If the changefeed has not yet reached the table's start, the table goes back only to that start. The
// barriers before it have never been written, so the sink would apply them to a replica that already reflects them, and the log
// may lack the table's rows between them. The exception does not apply if from has the stage StageNone, because such a rewind
// copies every table again.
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

package fsm

import (
	"github.com/weir-project/weir/fsm/internal/tree"
)

func (m *AddTables) apply(s *State, x entryContext) Verdict {
	addsPatterns := m.Scope != Scope{} && s.takesOnlyNamedTables() // for later tables, if the changefeed has all that match now
	addsNothing := len(m.Tables) == 0 && !addsPatterns
	if addsNothing || !m.Start.Valid() {
		return malformed("no table is named, or the start position has no such stage")
	}
	feed, v := s.feedNamed(m.Changefeed)
	if !v.OK() {
		return v
	}
	if v := s.checkTables(feed.Sink, m.Tables, 0); !v.OK() {
		return v
	}
	if v := s.checkScope(m.Scope); !v.OK() {
		return v
	}
	// The watermark promises that all earlier changes are at the sink, and a barrier with a write permission has stopped waiting
	// for earlier rows. A new table must therefore start at or after both.
	earliest := feed.Watermark.Max(feed.Granted)
	if m.Start != (Position{}) && m.Start.Less(earliest) {
		f := feedFacts(feed)
		f.At = earliest
		return rejected(StartTooOld, f)
	}
	if v := s.checkNoWriteInFlight(feed, m); !v.OK() {
		return v
	}
	before := feed.Scope
	feed.Scope = s.extendedScope(feed, m.Scope, m.Tables)
	if m.Scope != (Scope{}) && feed.Scope != before { // the new patterns may match old tables that the command has left out
		feed.Catalog.Surveyed = false
	}
	s.setChangefeed(feed)
	v.Facts.At = earliest.Max(m.Start)
	v.Facts.TableID = s.addSelectedTables(feed, m.Tables, m.Scope, v.Facts.At, x)
	outsiders := feed.Catalog.Outsiders.set()
	for i := range m.Tables {
		outsiders.remove(0, TableRef{m.Tables[i].Schema, m.Tables[i].Name})
	}
	s.setOutsiders(feed.ID, outsiders)
	return v
}

// checkTables rejects names that are malformed, duplicated, or already replicated to the same sink by any changefeed. It
// also checks that the new dispatchers and triggers fit the limit.
func (s *State) checkTables(sink string, specs []TableSpec, triggers int) Verdict {
	more := 0
	if s.limitsAllDispatchers() {
		more = triggers
	}
	seen := make(map[TableRef]bool, len(specs))
	for i := range specs {
		if v := specs[i].checkShape(seen); !v.OK() {
			return v
		}
		if v := s.checkTargetFree(sink, TableRef{specs[i].Schema, specs[i].Name}); !v.OK() {
			return v
		}
		more += len(specs[i].SplitKeys) + 1
	}
	return s.roomForDispatchers(more)
}

// checkTargetFree rejects a table of a sink that a changefeed already writes.
func (s *State) checkTargetFree(sink string, ref TableRef) Verdict {
	if id, taken := tree.Get(&s.tableByTarget, target{sink, ref.Schema, ref.Name}); taken {
		t, _ := s.Table(id)
		feed, _ := s.ChangefeedByID(t.Changefeed)
		return rejected(TableExists, Facts{Table: ref.String(), TableID: id, Changefeed: feed.Name})
	}
	return accepted(Facts{})
}

// checkShape runs the checks that do not depend on the state. seen holds the command's earlier tables, and gains this one.
func (t *TableSpec) checkShape(seen map[TableRef]bool) Verdict {
	ref := TableRef{t.Schema, t.Name}
	if t.Name == "" || len(t.Name) > maxName || len(t.Schema) > maxName {
		return malformed("a table name is empty, or a name is longer than 128 bytes")
	}
	last := ""
	for _, key := range t.SplitKeys {
		if key <= last {
			return malformed("split keys of " + ref.String() + " are not strictly ascending")
		}
		last = key
	}
	if seen[ref] {
		return malformed("table " + ref.String() + " is named twice")
	}
	seen[ref] = true
	return accepted(Facts{})
}

// addTrigger creates the changefeed's trigger dispatcher and its pseudo-table.
func (s *State) addTrigger(feed Changefeed, x entryContext) DispatcherID {
	s.meta.LastTable++
	t := Table{ID: s.meta.LastTable, Changefeed: feed.ID, Trigger: true, CreatedAt: x.index}
	s.setTable(t)
	return s.newDispatcher(t.ID, WholeTable(), feed.Start, x).ID
}

// tableLayout is a table to create and its spans, which need not cover every key.
type tableLayout struct {
	TableRef
	spans []Span
}

func (t *TableSpec) layout() tableLayout {
	return tableLayout{TableRef{t.Schema, t.Name}, WholeTable().Cut(t.SplitKeys)}
}

// addTable creates a table and an absent dispatcher for each span. A dispatcher that overlaps a running removal cannot be
// placed until the removal finishes; see HeldBy.
func (s *State) addTable(feed Changefeed, spec tableLayout, start Position, x entryContext) TableID {
	s.meta.LastTable++
	t := Table{ID: s.meta.LastTable, Changefeed: feed.ID, Schema: spec.Schema, Name: spec.Name, CreatedAt: x.index}
	// A changefeed's first tables are created before its trigger. Every barrier concerns them, so they need no start position.
	if s.recordsTableStarts() && feed.Trigger != 0 {
		t.Start = start
	}
	s.setTable(t)
	s.setOrigin(feed, t, start)
	for _, span := range spec.spans {
		s.newDispatcher(t.ID, span, start, x)
	}
	return t.ID
}

func (m *DropTables) apply(s *State, x entryContext) Verdict {
	if len(m.Tables) == 0 {
		return malformed("no table is named")
	}
	feed, v := s.feedNamed(m.Changefeed)
	if !v.OK() {
		return v
	}
	tables, outsiders := make([]Table, 0, len(m.Tables)), feed.Catalog.Outsiders.set()
	for _, ref := range m.Tables {
		t, replicated := s.TableNamed(feed, ref.Schema, ref.Name)
		id, undecided := outsiders.awaitingUser(ref)
		switch {
		case replicated:
			tables, id = append(tables, t), t.Identity.ID
		case !undecided:
			return rejected(UnknownTable, Facts{Changefeed: feed.Name, Table: ref.String()})
		}
		outsiders.put(Outsider{id, LeftOut, ref})
	}
	s.setOutsiders(feed.ID, outsiders)
	// The watermark will advance without these tables, so report the position up to which they are complete.
	v.Facts.At = feed.Watermark
	for _, t := range tables {
		if now, ok := s.Table(t.ID); ok && !now.Dropping {
			s.startDrop(t, x)
		}
		v.Facts.TableID = t.ID
	}
	s.forgetNames(feed.ID, m.Tables)
	return v
}

// startDrop removes every dispatcher of the table. The table's name is released immediately, and each range when its removal
// finishes.
func (s *State) startDrop(t Table, x entryContext) {
	t.Dropping = true
	s.setTable(t)
	for _, row := range s.dispatchersOfTable(t.ID) {
		if now, ok := s.Dispatcher(row.ID); ok {
			s.admit(now, RequestDrop, admissionArgs{drop: true}, x)
		}
	}
	s.dropTableIfEmpty(t, x)
}

// dropTableIfEmpty deletes a table that is being dropped once its last dispatcher is gone.
func (s *State) dropTableIfEmpty(t Table, x entryContext) {
	if s.spans.has(t.ID) {
		return
	}
	if _, found := s.Table(t.ID); !found {
		return
	}
	s.dropTable(t)
	if feed, _ := s.ChangefeedByID(t.Changefeed); feed.Status == ChangefeedIsRemoving {
		s.continueRemoval(feed, x)
	}
}

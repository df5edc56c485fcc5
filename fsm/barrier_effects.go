package fsm

import (
	"slices"
	"strings"
)

// Concerns reports whether the table is within the barrier's influence. Its dispatchers then participate, unless the table
// starts after the barrier.
func (b *BarrierSpec) Concerns(t Table) bool {
	switch {
	case t.Trigger:
		return b.TriggerTakesPart()
	case b.Influence == InfluenceAll:
		return true
	case b.Influence == InfluenceSchema:
		return t.Schema == b.Schema
	default:
		return slices.Contains(b.Tables, TableRef{t.Schema, t.Name})
	}
}

// maxStatement bounds the size of a stored DDL statement, in bytes.
const maxStatement = 64 << 10

// checkSpec validates the spec of a new barrier. It returns the problem, or "" if there is none.
func checkSpec(r *BarrierReport) string {
	spec := &r.Spec
	sync := SyncPointSpec()
	switch {
	case r.Key.At.Stage == StageSyncPoint && !spec.Equal(&sync):
		return "a sync point concerns everything and changes nothing"
	case spec.Influence < InfluenceTables || spec.Influence > InfluenceAll:
		return "the influence is not known"
	case len(spec.Statement) > maxStatement:
		return "the statement is longer than 64 KiB"
	}
	leaving := slices.Clone(spec.Drop)
	for _, r := range spec.Rename {
		leaving = append(leaving, r.From)
	}
	for _, t := range spec.Traces {
		if int(max(t.From, t.To)) > len(spec.Tables) {
			return "a trace names a table that is not in the influence"
		}
	}
	influence := influenceSet{spec: spec}
	for _, ref := range leaving {
		if !influence.concerns(Table{Schema: ref.Schema, Name: ref.Name}) {
			return "table " + ref.String() + " would leave, and is not in the influence"
		}
	}
	seen := make(map[TableRef]bool, len(spec.Add))
	for i := range spec.Add {
		if v := spec.Add[i].checkShape(seen); !v.OK() {
			return v.Facts.Detail
		}
	}
	return ""
}

// applyEffects drops, renames and adds the tables of a written barrier, and returns notes for users. New tables start at the
// barrier.
//
// The schema change is already at the sink, so it can no longer be rejected. A new table that another changefeed replicates is
// therefore left out, with a note. An effect that is already in place, as it may be after a rewind, is skipped without one.
func (s *State) applyEffects(b Barrier, x entryContext) string {
	feed, _ := s.ChangefeedByID(b.Key.Changefeed)
	if feed.Status == ChangefeedIsRemoving { // a table added now would block the removal forever
		return "the changefeed is being removed: nothing was changed"
	}
	var notes []string
	if len(b.Spec.Traces) > 0 {
		notes = s.applyMoves(b, x)
	} else {
		notes = s.applyByName(feed, b, x)
	}
	// A table that the source has created is added even beyond max_dispatchers, because leaving it out would lose its rows.
	addsBeyondLimit := len(b.Spec.Add) > 0 && uint64(s.DispatchersReserved()) > s.meta.Policy.MaxDispatchers
	if addsBeyondLimit && s.limitsAllDispatchers() {
		notes = append(notes, "the cluster now exceeds max_dispatchers: raise the limit, merge spans or drop tables")
	}
	return strings.Join(notes, "; ")
}

// applyByName is applyEffects for a barrier without traces. Those come from wal2json, from custom sources and from old logs.
func (s *State) applyByName(feed Changefeed, b Barrier, x entryContext) (notes []string) {
	var adds []tableLayout
	outside, entering := setOf(s.outOfScope(b)), s.entering(feed, b)
	renamed := s.renamedTables(feed, b)
	for _, ref := range b.Spec.Tables { // the name may have passed to another table, so it has to be bound again
		if t, ok := s.tableAt(feed, ref, b.Key); ok {
			s.setIdentity(t.ID, Identity{Named: t.Identity.Named, Stamp: t.Identity.Stamp})
		}
	}
	for _, ref := range b.Spec.Drop {
		if t, ok := s.tableAt(feed, ref, b.Key); ok {
			s.startDrop(t, x)
		}
	}
	for _, r := range b.Spec.Rename {
		if t, ok := s.tableAt(feed, r.From, b.Key); ok {
			adds = append(adds, tableLayout{r.To, s.spansAfterRename(t)})
			s.startDrop(t, x)
		}
	}
	for i := range b.Spec.Add {
		adds = append(adds, b.Spec.Add[i].layout())
	}
	for _, spec := range adds {
		if outside[spec.TableRef] {
			notes = append(notes, outsidePatterns(spec.TableRef))
			continue
		}
		notes = append(notes, s.addIfFree(feed, spec, b.Key.At, x)...)
	}
	// A table that is renamed into the scope has rows that were never replicated. It begins with a copy, like a table that the
	// user adds just after the barrier.
	for _, ref := range entering {
		notes = append(notes, s.addIfFree(feed, tableLayout{ref, []Span{WholeTable()}}, Position{TS: b.Key.At.TS + 1}, x)...)
	}
	// A rename changes neither the contents of a replica nor how its table was selected.
	for _, old := range renamed {
		if t, ok := s.TableNamed(feed, old.Schema, old.Name); ok && t.CreatedAt == x.index {
			s.setDifference(t, old.Difference)
			s.setIdentity(t.ID, Identity{Named: old.Identity.Named, Stamp: old.Identity.Stamp})
		}
	}
	return notes
}

// renamedTables returns the tables that a barrier renames and that have something to keep, with their new names.
func (s *State) renamedTables(feed Changefeed, b Barrier) (renamed []Table) {
	for _, r := range b.Spec.Rename {
		t, ok := s.tableAt(feed, r.From, b.Key)
		hasAnythingToKeep := t.Difference.At != 0 || t.Identity != Identity{}
		if ok && hasAnythingToKeep {
			t.Schema, t.Name = r.To.Schema, r.To.Name
			renamed = append(renamed, t)
		}
	}
	return renamed
}

// addIfFree adds a table unless a changefeed already replicates into it. It returns a note if that is another changefeed.
func (s *State) addIfFree(feed Changefeed, spec tableLayout, start Position, x entryContext) (notes []string) {
	if note, taken := s.otherWriter(feed, spec.TableRef); taken {
		return []string{note}
	}
	if _, exists := s.TableNamed(feed, spec.Schema, spec.Name); !exists {
		s.addTable(feed, spec, start, x)
	}
	return nil
}

// spansAfterRename returns the spans of the table that replaces t in a rename: those of t's dispatchers that are not being
// removed.
func (s *State) spansAfterRename(t Table) (spans []Span) {
	for row := range s.DispatchersOfTable(t.ID) {
		if !row.Leaving {
			spans = append(spans, row.Span)
		}
	}
	if !s.renamesKeepSpans() {
		return wholeTableCutAt(spans)
	}
	return spans
}

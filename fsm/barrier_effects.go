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

// applyEffects drops, renames and adds tables; new tables start at the barrier. The DDL is already downstream and cannot be
// rejected, so a table that another changefeed replicates is skipped and listed in the returned notes. Effects that are
// already in place, as after a rewind, are skipped silently.
func (s *State) applyEffects(b Barrier, x entryContext) string {
	feed, _ := s.ChangefeedByID(b.Key.Changefeed)
	if feed.Status == ChangefeedIsRemoving { // a table added now would block the removal forever
		return "the changefeed is being removed: nothing was changed"
	}
	var notes []string
	var adds []tableLayout
	outside, entering := setOf(s.outOfScope(b)), s.entering(feed, b)
	differing := s.renamedDifferences(feed, b)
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
			notes = append(notes, "table "+spec.String()+" is not replicated: it is outside the changefeed's patterns")
			continue
		}
		notes = append(notes, s.addIfFree(feed, spec, b.Key.At, x)...)
	}
	for _, ref := range entering { // they begin with a copy, like tables that the user adds just after the barrier
		notes = append(notes, s.addIfFree(feed, tableLayout{ref, []Span{WholeTable()}}, Position{TS: b.Key.At.TS + 1}, x)...)
	}
	s.keepDifferences(feed, differing, x)
	// Leaving a new table out would lose its rows, so the limit yields.
	if s.atLevel(Level2) && len(b.Spec.Add) > 0 && uint64(s.DispatchersReserved()) > s.meta.Policy.MaxDispatchers {
		notes = append(notes, "the cluster now exceeds max_dispatchers: raise the limit, merge spans or drop tables")
	}
	return strings.Join(notes, "; ")
}

// addIfFree adds a table unless a changefeed already replicates into it. It returns a note if that is another changefeed.
func (s *State) addIfFree(feed Changefeed, spec tableLayout, start Position, x entryContext) (notes []string) {
	id, taken := s.tableByTarget.get(target{feed.Sink, spec.Schema, spec.Name})
	if !taken {
		s.addTable(feed, spec, start, x)
		return nil
	}
	if t, _ := s.Table(id); t.Changefeed != feed.ID {
		other, _ := s.ChangefeedByID(t.Changefeed)
		return []string{"table " + spec.String() + " was not added: changefeed " + other.Name + " replicates into it"}
	}
	return nil
}

// spansAfterRename lists the spans of a table that are not being removed. Level 1 keeps only their start keys, which
// brings removed ranges back.
func (s *State) spansAfterRename(t Table) []Span {
	var spans []Span
	var keys []string
	for row := range s.DispatchersOfTable(t.ID) {
		if row.Leaving {
			continue
		}
		spans = append(spans, row.Span)
		if row.Span.Start != "" {
			keys = append(keys, row.Span.Start)
		}
	}
	if !s.atLevel(Level2) {
		return WholeTable().Cut(keys)
	}
	return spans
}

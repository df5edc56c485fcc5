package fsm

import (
	"slices"

	"github.com/weir-project/weir/fsm/internal/tree"
	"github.com/weir-project/weir/fsm/internal/wire"
)

// The effects in a barrier's spec speak of names, which is ambiguous if a name passes from one table to another. The trigger
// therefore also reports what has happened to each table, by its id. From [Level5] on, those reports decide which tables the
// changefeed has after the barrier, and the effects serve only triggers that send none.
//
// One plan is used twice. The write order tells the writer which replicas to rename, drop and create, and Apply does the same to
// the tables once the barrier is written. Commands that would change the plan are rejected while a write may be in flight.
//
// Take a transaction that swaps a table: it renames orders to orders_old, and orders_new to orders. Its plan has four steps:
//
//  1. Each replicated table follows its trace. Here orders becomes orders_old, or leaves if the changefeed does not select that name.
//  2. A displaced table, whose name another is known to have, leaves once that other table has been seen.
//  3. Each remaining trace is about an outsider, which may join (table_joins.go). Here orders_new joins if the user has selected it.
//     Otherwise the user has to decide, because Weir cannot know whether they meant the name or the table.
//  4. A replicated table that still has one of the new names leaves.

// TableTrace says what a barrier's transaction has done to one table of the source.
type TableTrace struct {
	// ID is zero if the transaction has only found that no table has the name To.
	ID SourceID
	// From and To are the table's names before and after, as places in [BarrierSpec.Tables], counted from 1. From is zero for a
	// created table, and To for a dropped one.
	From, To uint32
	// Observed means that the transaction has seen the table under its name and did not alter it, as in a truncation or in a request
	// for a copy. Any replication role can write such a request, so it moves only a table that is marked as displaced.
	Observed bool
}

func codeTableTrace(c *wire.Coder, t *TableTrace) {
	wire.Uint32(c, &t.ID)
	wire.Uint32(c, &t.From)
	wire.Uint32(c, &t.To)
	c.Bool(&t.Observed)
}

// TracedName returns the name at a place of a [TableTrace], or the zero name for the place zero.
func (s *BarrierSpec) TracedName(place uint32) TableRef {
	if place == 0 || int(place) > len(s.Tables) {
		return TableRef{}
	}
	return s.Tables[place-1]
}

// lastTraceOfEachName omits the traces whose final name a later one has too. They contradict each other, but rejecting the spec would
// stop the changefeed.
func (s *BarrierSpec) lastTraceOfEachName() (traces []TableTrace) {
	given := map[TableRef]bool{}
	for _, trace := range slices.Backward(s.Traces) {
		if name := s.TracedName(trace.To); trace.To == 0 || !given[name] {
			traces, given[name] = append(traces, trace), true
		}
	}
	slices.Reverse(traces)
	return traces
}

// TableMove gives the names under which the changefeed replicates a table before and after a barrier. From is zero if the table
// joins, and To if it leaves.
type TableMove struct {
	ID       SourceID
	From, To TableRef
}

// plannedMove is a move and the table that makes it, which is zero if it joins.
type plannedMove struct {
	TableMove
	table Table
	named bool
}

// movePlan works out the moves of one barrier.
type movePlan struct {
	*data
	feed      Changefeed
	barrier   *Barrier
	scope     *selector
	outsiders *outsiderSet
	// concerned has the names whose dispatchers wait at the barrier, and later those of the tables that start after it.
	concerned, later map[TableRef]bool

	moves []plannedMove
	// moving has the tables that have a move. vacated has the names that they give up, and taken those that they get.
	moving         map[TableID]bool
	vacated, taken map[TableRef]bool
	notes          []string
}

func (d *data) planMoves(b *Barrier) *movePlan {
	feed, _ := d.ChangefeedByID(b.Key.Changefeed)
	p := &movePlan{
		data: d, feed: feed, barrier: b, scope: feed.selector(), outsiders: feed.Catalog.Outsiders.set(),
		concerned: setOf(b.Spec.Tables), later: setOf(d.laterTables(*b)),
		moving: map[TableID]bool{}, vacated: map[TableRef]bool{}, taken: map[TableRef]bool{},
	}
	traces := b.Spec.Traces
	if d.givesNamesOnce() {
		traces = b.Spec.lastTraceOfEachName()
	}
	unknown := p.followTables(traces)
	for _, trace := range traces {
		// The name's holder has been seen, and it is not the displaced table, whose new name is unknown.
		if t, ok := p.unmoved(b.Spec.TracedName(trace.To)); ok && t.Identity.Displaced {
			p.evict(t)
		}
	}
	for _, trace := range unknown {
		p.considerJoining(trace)
	}
	for i := range len(p.moves) { // a table that still has one of the new names has lost it without a barrier
		if t, ok := p.unmoved(p.moves[i].To); ok {
			p.evict(t)
		}
	}
	return p
}

// unmoved returns the table with the name, unless it has a move or starts after the barrier.
func (p *movePlan) unmoved(name TableRef) (Table, bool) {
	if name == (TableRef{}) {
		return Table{}, false
	}
	t, ok := p.tableAt(p.feed, name, p.barrier.Key)
	return t, ok && !p.moving[t.ID]
}

// followTables plans the moves of the changefeed's tables, and returns the traces of all others.
func (p *movePlan) followTables(traces []TableTrace) (unknown []TableTrace) {
	// A table is bound once its id at the source is known. An unbound one can only be recognized by its name.
	spec, bound := &p.barrier.Spec, map[SourceID]Table{}
	for t := range p.Tables(p.feed.ID) {
		if t.isLive() && t.Identity.ID != 0 {
			bound[t.Identity.ID] = t
		}
	}
	followByName := func(trace TableTrace, place uint32) bool {
		t, ok := p.unmoved(spec.TracedName(place))
		unbound, foundMissing := t.Identity.ID == 0, trace.ID == 0 && !t.Identity.Displaced
		if !ok || !unbound && !foundMissing {
			return false
		}
		p.follow(t, trace)
		return true
	}
	for _, trace := range traces {
		if t, ok := bound[trace.ID]; ok {
			p.follow(t, trace)
		} else if !followByName(trace, trace.From) {
			unknown = append(unknown, trace)
		}
	}
	// An unbound table that is left was added before it existed, and stands for the first table that gets its name.
	return slices.DeleteFunc(unknown, func(trace TableTrace) bool { return followByName(trace, trace.To) })
}

// follow plans the move of a table that a trace is about. A table whose dispatchers are not at the barrier cannot move. That happens
// only after a rename that was not logged, which a reconciliation then finds.
func (p *movePlan) follow(t Table, trace TableTrace) {
	from, to := t.name(), p.barrier.Spec.TracedName(trace.To)
	atBarrier := !t.startsAfter(p.barrier.Key) && p.concerned[from]
	mayBeForged := trace.Observed && from != to && !t.Identity.Displaced // see TableTrace.Observed
	if !atBarrier || p.moving[t.ID] || mayBeForged {
		return
	}
	named := t.Identity.Named || p.scope.names(from)
	switch {
	case to == from || to == TableRef{}: // it keeps its name, or is dropped
	case !named && p.scope.selects(from) && !p.scope.selects(to) && p.feed.Scope != Scope{}: // only a pattern had selected it
		p.notes = append(p.notes, outsidePatterns(to))
		to = TableRef{}
	case !p.isAvailable(trace.ID, to):
		to = TableRef{}
	}
	p.add(plannedMove{TableMove{trace.ID, from, to}, t, named})
}

func outsidePatterns(name TableRef) string {
	return "table " + name.String() + " is not replicated: it is outside the changefeed's patterns"
}

// isAvailable reports whether a table may get a name. If another changefeed writes to that name, the table is left out.
func (p *movePlan) isAvailable(id SourceID, name TableRef) bool {
	other, taken := p.otherWriter(p.feed, name)
	if taken {
		p.notes = append(p.notes, other)
		p.outsiders.put(Outsider{id, LeftOut, name})
	}
	return !taken && !p.later[name]
}

// otherWriter returns a note if another changefeed replicates into a table of the same sink.
func (d *data) otherWriter(feed Changefeed, name TableRef) (note string, taken bool) {
	id, taken := tree.Get(&d.tableByTarget, target{feed.Sink, name.Schema, name.Name})
	t, _ := d.Table(id)
	if !taken || t.Changefeed == feed.ID {
		return "", false
	}
	other, _ := d.ChangefeedByID(t.Changefeed)
	return "table " + name.String() + " was not added: changefeed " + other.Name + " replicates into it", true
}

func (p *movePlan) add(m plannedMove) {
	p.moves, p.taken[m.To] = append(p.moves, m), true
	if m.table.ID != 0 {
		p.moving[m.table.ID] = true
		p.vacated[m.From] = m.From != m.To
	}
	if m.To != (TableRef{}) && m.ID != 0 {
		p.outsiders.remove(m.ID, m.From)
	}
}

// evict takes a table's name from it. If the table still exists, it joins again once its new name is known.
func (p *movePlan) evict(t Table) {
	p.add(plannedMove{ID: t.Identity.ID, From: t.name(), table: t})
	standing := Evicted
	if t.Identity.Named || !p.scope.selectsByPattern(t.name()) {
		standing = EvictedNamed
	}
	if t.Identity.ID != 0 {
		p.outsiders.put(Outsider{ID: t.Identity.ID, Standing: standing})
	}
}

// orderedMoves returns the moves for the barrier's writer.
func (p *movePlan) orderedMoves() []TableMove {
	moves := make([]TableMove, len(p.moves))
	for i := range p.moves {
		moves[i] = p.moves[i].TableMove
	}
	return moves
}

// applyMoves is applyEffects for a barrier with traces. A table that changes its name is replaced, so the dispatchers of one row
// never replicate two different tables.
func (s *State) applyMoves(b Barrier, x entryContext) (notes []string) {
	p := s.planMoves(&b)
	layouts := make([]tableLayout, len(p.moves))
	for i := range p.moves {
		m := &p.moves[i]
		layouts[i] = tableLayout{m.To, []Span{WholeTable()}}
		if m.table.ID != 0 && m.From != m.To {
			layouts[i].spans = s.spansAfterRename(m.table)
			s.startDrop(m.table, x)
		}
	}
	for i := range p.moves {
		m := &p.moves[i]
		id, identity := m.table.ID, Identity{ID: m.ID, Named: m.named, Stamp: m.table.Identity.Stamp}
		if m.ID == 0 || m.To == (TableRef{}) {
			continue
		}
		if m.From != m.To {
			id = s.addTable(p.feed, layouts[i], b.Key.At, x)
			added, _ := s.Table(id)
			s.setDifference(added, m.table.Difference)
		}
		s.setIdentity(id, identity)
	}
	s.setOutsiders(p.feed.ID, p.outsiders)
	return p.notes
}

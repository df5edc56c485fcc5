package fsm

import "strings"

// A barrier's transaction can create or rename a table that the changefeed does not replicate. This file decides whether that table joins,
// and otherwise updates its standing as an outsider. It is step 3 of the plan in table_moves.go.

// candidate is a table that the changefeed does not replicate, and that exists after the barrier.
type candidate struct {
	TableTrace

	// from and to are its names before and after. standing is zero unless it is known as an outsider.
	from, to TableRef
	standing Standing
}

func (c *candidate) created() bool { return c.From == 0 }

func (c *candidate) changesName() bool { return c.from != c.to }

// considerJoining decides on the table of a trace.
func (p *movePlan) considerJoining(trace TableTrace) {
	c := &candidate{TableTrace: trace, from: p.barrier.Spec.TracedName(trace.From), to: p.barrier.Spec.TracedName(trace.To)}
	c.standing = p.outsiders.standing(c.ID, c.from)
	switch {
	case c.ID == 0: // the trace says only that no table has the name
	case c.to == TableRef{}: // it was dropped
		p.outsiders.remove(c.ID, c.from)
	case !p.mayJoin(c):
		p.updateStanding(c)
	case p.isAvailable(c.ID, c.to):
		p.add(plannedMove{ID: c.ID, To: c.to, named: c.standing == EvictedNamed || p.scope.names(c.to)})
	}
}

// mayJoin reports whether the user has selected the table.
func (p *movePlan) mayJoin(c *candidate) bool {
	// The user has never left it out, and a pattern admits new tables under its new name.
	matches := c.standing == 0 && p.scope.joins(c.to) && p.scope.selectsByPattern(c.to)
	// The survey gives a standing to every table that was left out. After it, such a table must therefore have been missed.
	missed := matches && p.feed.Catalog.Surveyed
	rejoins := p.scope.rejoins(c.standing, c.to)
	switch {
	case strings.HasPrefix(c.to.Name, reservedPrefix):
		return false
	case c.created(): // a table that is dropped and created again stays, even if new tables do not join
		return p.scope.joins(c.to) || p.vacated[c.to]
	case p.vacated[c.to] && (missed || rejoins):
		return true
	case c.Observed: // any replication role can write such a trace
		return false
	default: // a rename into a pattern joins; a name that the user gave stands for the table that had it then
		return rejoins || (matches && !p.scope.selects(c.from) && p.feed.Scope != Scope{})
	}
}

// updateStanding records what the user has to know about a table that does not join.
func (p *movePlan) updateStanding(c *candidate) {
	switch {
	case p.isSuccessor(c):
		p.notes = append(p.notes, "table "+c.to.String()+" is now another table, which was not selected")
		p.outsiders.remove(c.ID, c.from)
		p.outsiders.put(Outsider{c.ID, Successor, c.to})
	case c.standing.AwaitsUser() && c.changesName() && !p.scope.selects(c.to): // the question was about its former name
		p.outsiders.remove(c.ID, c.from)
	case c.standing != 0: // this binds a table that was dropped by name, and updates the name of any other
		p.outsiders.remove(c.ID, c.from)
		p.outsiders.put(Outsider{c.ID, c.standing, c.to})
	case !p.scope.selects(c.to) && c.created():
		p.notes = append(p.notes, outsidePatterns(c.to))
	case p.scope.selects(c.to) && (c.created() || !p.scope.selects(c.from)): // it has entered the scope, but new tables do not join
		p.outsiders.put(Outsider{c.ID, LeftOut, c.to})
	}
}

// isSuccessor reports whether the table gets a name that the user may still expect in the replica. That is so if a replicated table
// gives the name up in this barrier and no other gets it, or if the user has listed the name and an unknown table is renamed to it.
func (p *movePlan) isSuccessor(c *candidate) bool {
	if p.vacated[c.to] && !p.taken[c.to] {
		return true
	}
	return c.standing == 0 && !c.created() && c.changesName() && p.scope.names(c.to)
}

// reservedPrefix begins the names of the tables that a sink keeps for itself.
const reservedPrefix = "weir_"

// rejoins reports whether an outsider is an evicted table that would have stayed in the changefeed under its new name.
func (s *selector) rejoins(standing Standing, name TableRef) bool {
	return standing == EvictedNamed || (standing == Evicted && s.selects(name))
}

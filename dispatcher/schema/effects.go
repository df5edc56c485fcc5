package schema

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// A source knows its tables by id, and a sink knows their replicas by name. This file converts a migration from one to the other.
//
// A table keeps its replica if it keeps its name, or if no other table is involved in its rename. If a name passes from one table to
// another, as when two tables are swapped, the replica stays with the name and is copied again. A replica whose name is left unused
// is dropped. Only what the transaction has logged can cost a replica its name or its rows.

// Effect is the net effect of one source transaction on one table. Unlike steps, two effects can have a name in common.
type Effect struct {
	Step
	// ID is zero if the transaction has only found that no table has the name.
	ID fsm.SourceID
	// Observed is as in [fsm.TableTrace].
	Observed bool
	// FormerColumns names the table's columns before the transaction. It is nil if they are unknown.
	FormerColumns []string
}

// MigrationOf returns the change that has the effects. Its steps are those of a changefeed that replicates every table involved,
// and joins says which new names such a changefeed accepts.
func MigrationOf(effects []Effect, joins func(fsm.TableRef) bool) Change {
	c := Migration(stepsByName(effects, func(name fsm.TableRef, replaced *Effect) bool {
		// The name may have belonged to a partitioned table, which has neither known columns nor a replica.
		return (replaced == nil || replaced.FormerColumns == nil) && joins(name)
	}))
	c.Effects = effects
	return c
}

// stepsByName converts effects to steps. isNew says whether a table that gets a name needs a new replica. replaced is the effect of
// the name's former holder, or nil.
func stepsByName(effects []Effect, isNew func(name fsm.TableRef, replaced *Effect) bool) (steps []Step) {
	none := fsm.TableRef{}
	previous, held := map[fsm.TableRef]*Effect{}, map[fsm.TableRef]bool{}
	for i := range effects {
		previous[effects[i].From], held[effects[i].To] = &effects[i], true
	}
	delete(previous, none)
	for i := range effects {
		e := &effects[i]
		vacates, replaced := e.From != none && !held[e.From], previous[e.To]
		if e.To != none && (replaced == e || (vacates && replaced == nil)) {
			steps = append(steps, e.Step)
			continue
		}
		if vacates {
			steps = append(steps, Step{From: e.From, Before: e.Before})
		}
		if e.To != none {
			steps = append(steps, e.takeName(replaced, isNew(e.To, replaced)))
		}
	}
	return steps
}

// takeName returns the step that copies the table into the replica under its new name.
func (e *Effect) takeName(replaced *Effect, isNew bool) Step {
	step := Step{To: e.To, Table: e.Table, Copy: CopyOwn, Truncate: e.Truncate && len(e.Table.Columns) == 0, Reason: e.Reason, Detail: e.Detail}
	if !isNew {
		step.From = e.To
	}
	if replaced == nil {
		return step
	}
	// Without these actions the sink would keep the former table's other columns, which it takes for ones that the user has added.
	step.Before = replaced.Before
	for _, name := range replaced.FormerColumns {
		if !slices.ContainsFunc(e.Table.Columns, func(c Column) bool { return c.Name == name }) {
			step.Actions = append(step.Actions, Action{Kind: ActionDropColumn, Name: name})
		}
	}
	return step
}

// traces returns the effects in the form of a barrier's spec.
func (c *Change) traces() (traces []fsm.TableTrace) {
	places := make(map[fsm.TableRef]uint32, len(c.Tables))
	for i, name := range c.Tables {
		places[name] = uint32(i + 1)
	}
	for i := range c.Effects {
		e := &c.Effects[i]
		traces = append(traces, fsm.TableTrace{ID: e.ID, From: places[e.From], To: places[e.To], Observed: e.Observed})
	}
	return traces
}

// Among returns the migration as it applies to a changefeed whose tables make the given moves. The result has no step for any other
// table. A change without effects is returned as it is.
func (c *Change) Among(moves []fsm.TableMove) Change {
	if len(c.Effects) == 0 {
		return *c
	}
	byID, missing := map[fsm.SourceID]Effect{}, map[fsm.TableRef]Effect{}
	for i := range c.Effects {
		if e := &c.Effects[i]; e.ID == 0 {
			missing[e.To] = *e
		} else {
			byID[e.ID] = *e
		}
	}
	copied := map[fsm.TableRef]bool{}
	for i := range c.Steps {
		copied[c.Steps[i].To] = c.Steps[i].Copy != 0
	}
	effects := make([]Effect, len(moves))
	for i, m := range moves {
		e := byID[m.ID]
		if m.ID == 0 {
			e = missing[m.To]
		}
		// A reader that goes by c.Steps discards the transaction's later rows if those steps copy its table.
		effects[i] = e.moved(m, copied[m.To])
	}
	steps := stepsByName(effects, func(_ fsm.TableRef, replaced *Effect) bool { return replaced == nil })
	return Change{Kind: KindMigration, Tables: c.Tables, Steps: steps, Selected: true}
}

// moved returns the effect on the table's replica. The changefeed may have known the table under another name than the transaction did.
// It has then only reserved that name, or has missed a rename or a drop, or the source was restored. The replica under that name may be
// the only copy of a table, so it is left alone, and the table begins with a new one.
func (e *Effect) moved(m fsm.TableMove, mustCopy bool) Effect {
	moved := *e
	moved.To = m.To
	if e.From != m.From {
		moved.From = fsm.TableRef{}
	}
	if mustCopy || e.From != m.From {
		moved.Copy = max(moved.Copy, CopyOwn)
	}
	return moved
}

package explore

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// lateTableWorld adds tables at a position beyond a schema change that names them.
func lateTableWorld() *World {
	return &World{
		Short: true,
		Name:  "tables added beyond a schema change",
		Bounds: "a schema change that drops one table and creates another; either table is added at a later position, and dropped, at " +
			"any time; at most 2 dispatchers with the trigger; one node, lost at any time",
		Nodes: 1, Cells: []cell{whole("orders"), whole("items"), whole("")}, MaxDispatchers: 2,
		Tables: []fsm.TableSpec{orders(), {Schema: "public", Name: "items"}}, AddAt: fsm.At(30),
		Track:    []fsm.Position{fsm.At(10), before20(), ddl20(), fsm.At(30)},
		Barriers: []barrierDef{{at: ddl20(), tables: []string{"public.orders", "public.items"}, effects: "drop=public.orders add=public.items"}},
		Requests: []kind{doAdd, doAddTable, doDropTable, doRegister},
		Losses:   true,
	}
}

// checkLateTables checks that a barrier leaves a table alone whose dispatchers are all beyond it before it is written. It goes by
// the dispatchers' positions, so that it does not rely on the start position that the state machine stores.
func checkLateTables(before, after *shape, a action) error {
	const rule = "a barrier does not concern a table that starts after it"
	for _, o := range after.writes {
		for _, t := range after.tablesBeyond(o.Key) {
			ref := fsm.TableRef{Schema: t.Schema, Name: t.Name}
			if !after.barrierNames(o.Key, t) {
				continue
			}
			if slices.Contains(o.Tables, ref) || !slices.Contains(o.Spared, ref) {
				return violation(rule, "the write order for %s does not spare %s", o.Key.At, ref)
			}
			if len(before.writes) > 0 && !before.hasTable(t.ID) {
				return violation(rule, "%s was added after the write order for %s was sent", ref, o.Key.At)
			}
		}
	}
	if a.kind != doBarrierReport || before.writing() == nil {
		return nil
	}
	for _, t := range before.tablesBeyond(before.writing().Key) {
		if !slices.ContainsFunc(after.tabs, func(is tableShape) bool { return is.ID == t.ID && !is.Dropping }) {
			return violation(rule, "table %s was dropped", t.Name)
		}
	}
	return nil
}

// tablesBeyond lists the live tables that have a dispatcher at or past an unwritten barrier.
func (sh *shape) tablesBeyond(key fsm.BarrierKey) (tables []fsm.Table) {
	for i := range sh.rows {
		t := sh.tabs[sh.rows[i].table].Table
		if !t.Trigger && !t.Dropping && !sh.rows[i].Position.Less(key.At) {
			tables = append(tables, t)
		}
	}
	return tables
}

// barrierNames reports whether the open schema change at key has the table within its influence.
func (sh *shape) barrierNames(key fsm.BarrierKey, t fsm.Table) bool {
	return key.At.Stage == fsm.StageDDL && slices.ContainsFunc(sh.open, func(b fsm.Barrier) bool { return b.Key == key && b.Spec.Concerns(t) })
}

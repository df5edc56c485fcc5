package fsm

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm/internal/tree"
)

// A schema migration can open one barrier that names thousands of tables, or thousands of barriers that name one table each.
// Two indexes keep both cases linear. They lead from a table to its open barriers, and from a barrier to its tables, so that
// no rule compares every table with every barrier or with every name in a spec.

// tableGroup identifies a group of a changefeed's tables that a barrier can concern: the tables with one name, those in one schema,
// or all tables. If influence is zero, the group consists of the trigger. A table participates in a barrier if they have a group
// in common, and the table does not start after the barrier.
type tableGroup struct {
	feed      ChangefeedID
	influence Influence
	ref       TableRef
}

func compareTableGroups(x, y tableGroup) int {
	if c := cmp.Or(cmp.Compare(x.feed, y.feed), cmp.Compare(x.influence, y.influence)); c != 0 {
		return c
	}
	if c := strings.Compare(x.ref.Name, y.ref.Name); c != 0 {
		return c
	}
	return strings.Compare(x.ref.Schema, y.ref.Schema)
}

// groupBarrier is a key of the index of open barriers.
type groupBarrier struct {
	group   tableGroup
	barrier BarrierKey
}

func compareGroupBarriers(x, y groupBarrier) int {
	if c := compareTableGroups(x.group, y.group); c != 0 {
		return c
	}
	return compareBarrierKeys(x.barrier, y.barrier)
}

// droppingTable is a key of the index of tables that are being dropped. They have released their names, so TableNamed does not
// find them, but their dispatchers still hold up barriers.
type droppingTable struct {
	name tableGroup
	id   TableID
}

func compareDroppingTables(x, y droppingTable) int {
	return cmp.Or(compareTableGroups(x.name, y.name), cmp.Compare(x.id, y.id))
}

func (t *Table) nameGroup() tableGroup {
	return tableGroup{t.Changefeed, InfluenceTables, TableRef{t.Schema, t.Name}}
}

// tableGroups lists the groups that the table belongs to.
func (t *Table) tableGroups() []tableGroup {
	if t.Trigger {
		return []tableGroup{{feed: t.Changefeed}}
	}
	return []tableGroup{
		t.nameGroup(), {t.Changefeed, InfluenceSchema, TableRef{Schema: t.Schema}}, {feed: t.Changefeed, influence: InfluenceAll},
	}
}

// tableGroups lists the groups within the barrier's influence. It must agree with [BarrierSpec.Concerns].
func (b *Barrier) tableGroups() (all []tableGroup) {
	feed := b.Key.Changefeed
	if b.Spec.TriggerTakesPart() {
		all = append(all, tableGroup{feed: feed})
	}
	switch b.Spec.Influence {
	case InfluenceAll:
		all = append(all, tableGroup{feed: feed, influence: InfluenceAll})
	case InfluenceSchema:
		all = append(all, tableGroup{feed, InfluenceSchema, TableRef{Schema: b.Spec.Schema}})
	case InfluenceTables:
		for _, ref := range b.Spec.Tables {
			all = append(all, tableGroup{feed, InfluenceTables, ref})
		}
	}
	return all
}

// indexBarrier adds a barrier that has just opened to the indexes.
func (d *data) indexBarrier(b Barrier) {
	for _, a := range b.tableGroups() {
		tree.Set(&d.barriersOf, groupBarrier{a, b.Key}, struct{}{})
	}
	d.tallies.set(d.recount(b))
}

func (d *data) unindexBarrier(b Barrier) {
	for _, a := range b.tableGroups() {
		tree.Delete(&d.barriersOf, groupBarrier{a, b.Key})
	}
	d.tallies.del(b.Key)
}

// barriersConcerning lists the open barriers in which the table's dispatchers participate, in key order.
func (d *data) barriersConcerning(t Table) (keys []BarrierKey) {
	if d.barriers.len() == 0 {
		return nil
	}
	for _, a := range t.tableGroups() {
		tree.From(&d.barriersOf, groupBarrier{group: a})(func(k groupBarrier, _ struct{}) bool {
			if k.group == a && !t.startsAfter(k.barrier) {
				keys = append(keys, k.barrier)
			}
			return k.group == a
		})
	}
	slices.SortFunc(keys, compareBarrierKeys)
	return keys
}

// participatingTables yields the tables whose dispatchers participate in the barrier, oldest first.
func (d *data) participatingTables(b Barrier) iter.Seq[Table] {
	candidates := d.Tables(b.Key.Changefeed)
	if b.Spec.Influence == InfluenceTables {
		candidates = slices.Values(d.namedTables(b))
	}
	influence := influenceSet{spec: &b.Spec}
	return func(yield func(Table) bool) {
		candidates(func(t Table) bool { return !influence.concerns(t) || t.startsAfter(b.Key) || yield(t) })
	}
}

// namedTables lists the tables that have, or had until they were dropped, one of the names in the barrier's list, and the
// trigger's table.
func (d *data) namedTables(b Barrier) []Table {
	feed, _ := d.ChangefeedByID(b.Key.Changefeed)
	var ids []TableID
	if trigger, ok := d.Dispatcher(feed.Trigger); ok {
		ids = append(ids, trigger.Table)
	}
	for _, ref := range b.Spec.Tables {
		if t, ok := d.TableNamed(feed, ref.Schema, ref.Name); ok {
			ids = append(ids, t.ID)
		}
		name := tableGroup{feed.ID, InfluenceTables, ref}
		tree.From(&d.dropping, droppingTable{name: name})(func(k droppingTable, _ struct{}) bool {
			if k.name == name {
				ids = append(ids, k.id)
			}
			return k.name == name
		})
	}
	slices.Sort(ids)
	var tables []Table
	for _, id := range slices.Compact(ids) {
		t, _ := d.Table(id)
		tables = append(tables, t)
	}
	return tables
}

// influenceSet answers [BarrierSpec.Concerns] for many tables. It builds a set of the spec's table names on demand, so that it
// does not scan the list once per table.
type influenceSet struct {
	spec *BarrierSpec
	// scanned is set after the first lookup, which reads the spec's list because that is cheaper than building the set.
	scanned bool
	tables  map[TableRef]bool
}

func (s *influenceSet) concerns(t Table) bool {
	const shortList = 4
	if t.Trigger || s.spec.Influence != InfluenceTables || len(s.spec.Tables) <= shortList || !s.scanned {
		s.scanned = true
		return s.spec.Concerns(t)
	}
	if s.tables == nil {
		s.tables = setOf(s.spec.Tables)
	}
	return s.tables[TableRef{t.Schema, t.Name}]
}

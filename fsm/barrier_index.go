package fsm

import (
	"cmp"
	"iter"
	"slices"
	"strings"
)

// A schema migration can open one barrier that names thousands of tables, or thousands of barriers that name one table each.
// Two indexes keep both cases linear. They lead from a table to its open barriers, and from a barrier to its tables, so that
// no rule compares every table with every barrier or with every name in a spec.

// audience is a group of a changefeed's tables that a barrier can concern: those with one name, those in one schema, all of
// them, or, if influence is zero, the trigger.
type audience struct {
	feed      ChangefeedID
	influence Influence
	ref       TableRef
}

func compareAudiences(x, y audience) int {
	if c := cmp.Or(cmp.Compare(x.feed, y.feed), cmp.Compare(x.influence, y.influence)); c != 0 {
		return c
	}
	if c := strings.Compare(x.ref.Name, y.ref.Name); c != 0 {
		return c
	}
	return strings.Compare(x.ref.Schema, y.ref.Schema)
}

// audienceBarrier is a key of the index of open barriers.
type audienceBarrier struct {
	audience audience
	barrier  BarrierKey
}

func compareAudienceBarriers(x, y audienceBarrier) int {
	if c := compareAudiences(x.audience, y.audience); c != 0 {
		return c
	}
	return compareBarrierKeys(x.barrier, y.barrier)
}

// droppingTable is a key of the index of tables that are being dropped. They have released their names, so TableNamed does not
// find them, but their dispatchers still hold up barriers.
type droppingTable struct {
	name audience
	id   TableID
}

func compareDroppingTables(x, y droppingTable) int {
	return cmp.Or(compareAudiences(x.name, y.name), cmp.Compare(x.id, y.id))
}

func (t *Table) nameAudience() audience {
	return audience{t.Changefeed, InfluenceTables, TableRef{t.Schema, t.Name}}
}

// audiences lists the groups that the table belongs to.
func (t *Table) audiences() []audience {
	if t.Trigger {
		return []audience{{feed: t.Changefeed}}
	}
	return []audience{
		t.nameAudience(), {t.Changefeed, InfluenceSchema, TableRef{Schema: t.Schema}}, {feed: t.Changefeed, influence: InfluenceAll},
	}
}

// audiences lists the groups within the barrier's influence. It must agree with [BarrierSpec.Concerns].
func (b *Barrier) audiences() (all []audience) {
	feed := b.Key.Changefeed
	if b.Spec.TriggerTakesPart() {
		all = append(all, audience{feed: feed})
	}
	switch b.Spec.Influence {
	case InfluenceAll:
		all = append(all, audience{feed: feed, influence: InfluenceAll})
	case InfluenceSchema:
		all = append(all, audience{feed, InfluenceSchema, TableRef{Schema: b.Spec.Schema}})
	case InfluenceTables:
		for _, ref := range b.Spec.Tables {
			all = append(all, audience{feed, InfluenceTables, ref})
		}
	}
	return all
}

// indexBarrier adds a barrier that has just opened to the indexes.
func (d *data) indexBarrier(b Barrier) {
	for _, a := range b.audiences() {
		d.barriersOf.set(audienceBarrier{a, b.Key}, struct{}{})
	}
	d.tallies.set(d.recount(b))
}

func (d *data) unindexBarrier(b Barrier) {
	for _, a := range b.audiences() {
		d.barriersOf.del(audienceBarrier{a, b.Key})
	}
	d.tallies.del(b.Key)
}

// barriersConcerning lists the open barriers in which the table's dispatchers participate, in key order.
func (d *data) barriersConcerning(t Table) (keys []BarrierKey) {
	if d.barriers.len() == 0 {
		return nil
	}
	for _, a := range t.audiences() {
		d.barriersOf.tree.From(audienceBarrier{audience: a})(func(k audienceBarrier, _ struct{}) bool {
			if k.audience == a && !t.startsAfter(k.barrier) {
				keys = append(keys, k.barrier)
			}
			return k.audience == a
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
		name := audience{feed.ID, InfluenceTables, ref}
		d.dropping.tree.From(droppingTable{name: name})(func(k droppingTable, _ struct{}) bool {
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

// influenceSet is [BarrierSpec.Concerns] for many tables.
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

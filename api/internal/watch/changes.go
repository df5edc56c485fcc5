package watch

import (
	"cmp"
	"iter"
	"reflect"
	"slices"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// subject holds what a ChangeFilter tests.
type subject struct {
	kind        weirv1.ObjectKind
	changefeed  string
	nodes       []fsm.NodeName
	dispatchers []fsm.DispatcherID
	operators   [2]fsm.OpID
	// watermarkOnly marks a change that only advances a changefeed's watermark.
	watermarkOnly bool
	// ofGroup marks a group, or one of its shards, operators or workers. changefeed is then the name of the group.
	ofGroup bool
}

func (s *subject) matches(f *weirv1.ChangeFilter) bool {
	return (!s.watermarkOnly || f.GetWatermarks()) && (!s.ofGroup || selectsGroups(f)) &&
		(len(f.GetKinds()) == 0 || slices.Contains(f.GetKinds(), s.kind)) &&
		(f.GetChangefeed() == "" || f.GetChangefeed() == s.changefeed) &&
		(f.GetNode() == "" || slices.Contains(s.nodes, fsm.NodeName(f.GetNode()))) &&
		(f.GetDispatcher() == 0 || slices.Contains(s.dispatchers, fsm.DispatcherID(f.GetDispatcher()))) &&
		(f.GetOperator() == 0 || slices.Contains(s.operators[:], fsm.OpID(f.GetOperator())))
}

func (s *subject) within(visible scope.Scope) bool {
	return !visible.Limited() || s.ofGroup && visible.Has(s.changefeed)
}

// selectsGroups reports whether a filter asks for groups, or names the objects that it wants. A client that predates groups would
// take a shard for a part of a changefeed.
func selectsGroups(f *weirv1.ChangeFilter) bool {
	return f.GetIncludeGroups() || f.GetChangefeed() != "" || f.GetNode() != "" || f.GetDispatcher() != 0 || f.GetOperator() != 0 ||
		slices.Contains(f.GetKinds(), weirv1.ObjectKind_OBJECT_KIND_GROUP)
}

// CheckFilter rejects a malformed filter.
func CheckFilter(f *weirv1.ChangeFilter) error {
	if len(f.GetKinds()) > int(weirv1.ObjectKind_OBJECT_KIND_GROUP) {
		return apierror.Malformed("filter.kinds", "has more elements than there are kinds")
	}
	for _, kind := range f.GetKinds() {
		if kind <= 0 || kind > weirv1.ObjectKind_OBJECT_KIND_GROUP {
			return apierror.Malformed("filter.kinds", "has a kind that is not known")
		}
	}
	const longest = 1024 // far above any valid name; a watch holds its request in memory
	if len(f.GetChangefeed()) > longest || len(f.GetNode()) > longest {
		return apierror.Malformed("filter", "has a name of more than 1,024 bytes")
	}
	return nil
}

// change is a change whose message has not been built yet, because a filter may discard it.
type change struct {
	subject
	typ   weirv1.ChangeType
	build func(*weirv1.Change)
}

func (c *change) message(index uint64) *weirv1.Change {
	out := &weirv1.Change{Index: index, Type: c.typ}
	c.build(out)
	return out
}

// changesOf yields the changes between two states in the order of the API.
func changesOf(d fsm.Diff) iter.Seq[*change] {
	return func(yield func(*change) bool) {
		_ = memberChanges(d, yield) && nodeChanges(d, yield) && changefeedChanges(d, yield) && dispatcherChanges(d, yield) &&
			operatorChanges(d, yield) && barrierChanges(d, yield) && groupChanges(d, yield)
	}
}

// latest returns the type of a change, the row's last state, and the view that holds it.
func latest[R any](d fsm.Diff, delta *fsm.Delta[R]) (weirv1.ChangeType, R, *fsm.View) {
	switch {
	case !delta.Exists:
		return weirv1.ChangeType_CHANGE_TYPE_DELETED, delta.Before, d.Before
	case !delta.Existed:
		return weirv1.ChangeType_CHANGE_TYPE_CREATED, delta.After, d.After
	default:
		return weirv1.ChangeType_CHANGE_TYPE_UPDATED, delta.After, d.After
	}
}

// memberChanges also reports a new leader, which is recorded outside the servers' rows.
func memberChanges(d fsm.Diff, yield func(*change) bool) bool {
	var ids []fsm.ServerID
	for delta := range d.Servers() {
		ids = append(ids, cmp.Or(delta.After.ID, delta.Before.ID))
	}
	if was, is := d.Before.Meta().Leader, d.After.Meta().Leader; was != is {
		ids = append(ids, was, is)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		var delta fsm.Delta[fsm.Server]
		delta.Before, delta.Existed = d.Before.Server(id)
		delta.After, delta.Exists = d.After.Server(id)
		delta.Existed, delta.Exists = delta.Existed && !delta.Before.Removed, delta.Exists && !delta.After.Removed
		if !delta.Existed && !delta.Exists {
			continue
		}
		typ, row, view := latest(d, &delta)
		if !yield(&change{subject{kind: weirv1.ObjectKind_OBJECT_KIND_MEMBER}, typ, func(c *weirv1.Change) {
			c.Object = &weirv1.Change_Member{Member: &weirv1.MemberRecord{
				Id: string(id), Address: row.Address, RaftAddress: row.RaftAddress, HighestLevel: row.HighestLevel,
				Leader: view.Meta().Leader == id, Leaving: row.Leaving,
			}}
		}}) {
			return false
		}
	}
	return true
}

func nodeChanges(d fsm.Diff, yield func(*change) bool) bool {
	for delta := range d.Nodes() {
		renewed := delta.Before
		renewed.LastTick = delta.After.LastTick
		if renewed == delta.After {
			continue
		}
		typ, row, view := latest(d, &delta)
		about := subject{kind: weirv1.ObjectKind_OBJECT_KIND_NODE, nodes: []fsm.NodeName{row.Name}, changefeed: row.Group, ofGroup: row.Group != ""}
		if !yield(&change{about, typ, func(c *weirv1.Change) { c.Object = &weirv1.Change_Node{Node: render.Node(view, row)} }}) {
			return false
		}
	}
	return true
}

func changefeedChanges(d fsm.Diff, yield func(*change) bool) bool {
	for delta := range d.Changefeeds() {
		advanced := delta.Before
		advanced.Watermark, advanced.WatermarkAt = delta.After.Watermark, delta.After.WatermarkAt
		typ, row, _ := latest(d, &delta)
		about := subject{
			kind: weirv1.ObjectKind_OBJECT_KIND_CHANGEFEED, changefeed: row.Name, watermarkOnly: reflect.DeepEqual(advanced, delta.After),
		}
		if !yield(&change{about, typ, func(c *weirv1.Change) { c.Object = &weirv1.Change_Changefeed{Changefeed: render.Changefeed(row)} }}) {
			return false
		}
	}
	return true
}

func groupChanges(d fsm.Diff, yield func(*change) bool) bool {
	for delta := range d.Groups() {
		// A watched group has neither its watermark nor the number of its newest barrier.
		progressed := delta.Before
		progressed.Watermark, progressed.WatermarkAt, progressed.Chain = delta.After.Watermark, delta.After.WatermarkAt, delta.After.Chain
		progressed.Reached, progressed.ResumedMS = delta.After.Reached, delta.After.ResumedMS
		if reflect.DeepEqual(progressed, delta.After) {
			continue
		}
		typ, row, _ := latest(d, &delta)
		about := subject{kind: weirv1.ObjectKind_OBJECT_KIND_GROUP, changefeed: row.Name, ofGroup: true}
		if !yield(&change{about, typ, func(c *weirv1.Change) { c.Object = &weirv1.Change_Group{Group: render.Group(row)} }}) {
			return false
		}
	}
	return true
}

func dispatcherChanges(d fsm.Diff, yield func(*change) bool) bool {
	for delta := range dispatcherDeltas(d) {
		typ, row, view := latest(d, &delta)
		table, _ := view.Table(row.Table)
		feed, _ := view.ChangefeedByID(table.Changefeed)
		if feed.IsGroup() && isArrival(&delta) {
			continue
		}
		was, _ := d.Before.NodeOf(delta.Before.Incarnation)
		is, _ := d.After.NodeOf(delta.After.Incarnation)
		about := subject{
			kind: weirv1.ObjectKind_OBJECT_KIND_DISPATCHER, changefeed: feed.Name, nodes: []fsm.NodeName{was.Name, is.Name},
			dispatchers: []fsm.DispatcherID{row.ID}, operators: [2]fsm.OpID{delta.Before.Slot, delta.After.Slot}, ofGroup: feed.IsGroup(),
		}
		previous := string(was.Name)
		if !yield(&change{about, typ, func(c *weirv1.Change) {
			c.Object, c.PreviousNode = &weirv1.Change_Dispatcher{Dispatcher: render.Dispatcher(view, row)}, previous
		}}) {
			return false
		}
	}
	return true
}

// isArrival reports whether a shard has only arrived at a barrier. Each barrier would otherwise send every shard to the watchers.
func isArrival(delta *fsm.Delta[fsm.Dispatcher]) bool {
	arrived := delta.Before
	arrived.Position, arrived.Waits = delta.After.Position, delta.After.Waits
	return delta.Before != delta.After && arrived == delta.After
}

// dispatcherDeltas yields the changed dispatchers, and then those of which only the pin has changed. A pin is a row of its own in
// the state, but a field of the dispatcher in the API.
func dispatcherDeltas(d fsm.Diff) iter.Seq[fsm.Delta[fsm.Dispatcher]] {
	return func(yield func(fsm.Delta[fsm.Dispatcher]) bool) {
		for delta := range d.Dispatchers() {
			if !yield(delta) {
				return
			}
		}
		for id := range d.Pins() {
			before, _ := d.Before.Dispatcher(id)
			after, _ := d.After.Dispatcher(id)
			if before == after && !yield(fsm.Delta[fsm.Dispatcher]{Before: before, After: after, Existed: true, Exists: true}) {
				return
			}
		}
	}
}

// lifecycle yields the changes to operators or barriers. The state keeps those in two tables: the active rows, and records
// of ended rows. The API has one object, which is deleted when it ends. So a new record counts as the deletion, because it
// has the result. An active row that disappears without a record is a deletion too, and the eviction of a record is no
// change at all.
func lifecycle[R any, K comparable](
	d fsm.Diff, active, records iter.Seq[fsm.Delta[R]], key func(*R) K, yield func(weirv1.ChangeType, R, *fsm.View) bool,
) bool {
	ended := map[K]bool{}
	for delta := range records {
		if !delta.Exists {
			continue
		}
		ended[key(&delta.After)] = true
		if !yield(weirv1.ChangeType_CHANGE_TYPE_DELETED, delta.After, d.After) {
			return false
		}
	}
	for delta := range active {
		if (delta.Exists || !ended[key(&delta.Before)]) && !yield(latest(d, &delta)) {
			return false
		}
	}
	return true
}

func operatorChanges(d fsm.Diff, yield func(*change) bool) bool {
	key := func(op *fsm.Operator) fsm.OpID { return op.ID }
	finished := func(yield func(fsm.Delta[fsm.Operator]) bool) {
		for delta := range d.FinishedOperators() {
			if !delta.Existed && !yield(delta) { // an upgrade can rewrite the record of an operator that has ended long ago
				return
			}
		}
	}
	return lifecycle(d, d.Operators(), finished, key, func(typ weirv1.ChangeType, op fsm.Operator, view *fsm.View) bool {
		about := subject{
			kind: weirv1.ObjectKind_OBJECT_KIND_OPERATOR, changefeed: op.Changefeed, nodes: []fsm.NodeName{op.From, op.To},
			dispatchers: slices.Concat([]fsm.DispatcherID{op.Dispatcher}, op.Sources, op.Made), operators: [2]fsm.OpID{op.ID},
			ofGroup: render.IsShardOperator(view, &op) || render.IsShardOperator(d.Before, &op), // the entry may have removed the group
		}
		for _, target := range op.Targets {
			about.nodes = append(about.nodes, target.Node)
		}
		return yield(&change{about, typ, func(c *weirv1.Change) { c.Object = &weirv1.Change_Operator{Operator: render.Operator(view, op)} }})
	})
}

func barrierChanges(d fsm.Diff, yield func(*change) bool) bool {
	key := func(b *fsm.Barrier) fsm.BarrierKey { return b.Key }
	return lifecycle(d, d.Barriers(), d.BarrierRecords(), key, func(typ weirv1.ChangeType, b fsm.Barrier, view *fsm.View) bool {
		feed, ok := view.ChangefeedByID(b.Key.Changefeed)
		if !ok { // the entry removed the changefeed too
			view = d.Before
			feed, _ = view.ChangefeedByID(b.Key.Changefeed)
		}
		about := subject{kind: weirv1.ObjectKind_OBJECT_KIND_BARRIER, changefeed: feed.Name}
		return yield(&change{about, typ, func(c *weirv1.Change) { c.Object = &weirv1.Change_Barrier{Barrier: render.Barrier(view, b)} }})
	})
}

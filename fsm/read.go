package fsm

import (
	"cmp"
	"iter"
	"strconv"

	"github.com/weir-project/weir/fsm/internal/tree"
)

// The methods in this file are shared by State and View. An iterator over a State is invalidated by the next Apply; one over
// a View stays valid.

// Meta returns the cluster-wide counters and settings.
func (d *data) Meta() Meta { return d.meta }

// Hash returns the state hash: equal on every server that has applied the same entries.
func (d *data) Hash() Digest { return d.hash.sum }

// Servers yields the announced servers that have not been removed, by id.
func (d *data) Servers() iter.Seq[Server] {
	return func(yield func(Server) bool) {
		d.servers.all()(func(s Server) bool { return s.Removed || yield(s) })
	}
}

// Server returns an announced server.
func (d *data) Server(id ServerID) (Server, bool) { return d.servers.get(id) }

// Nodes yields the nodes, by name.
func (d *data) Nodes() iter.Seq[Node] { return d.nodes.all() }

// Node returns a node and its newest incarnation.
func (d *data) Node(name NodeName) (Node, bool) { return d.nodes.get(name) }

// NodeOf returns the node whose newest incarnation is inc.
func (d *data) NodeOf(inc Incarnation) (Node, bool) {
	name, ok := tree.Get(&d.nodeOf, inc)
	if !ok {
		return Node{}, false
	}
	return d.Node(name)
}

// Changefeeds yields the changefeeds, oldest first, those being removed included. It omits shard groups.
func (d *data) Changefeeds() iter.Seq[Changefeed] {
	return func(yield func(Changefeed) bool) {
		d.changefeeds.all()(func(f Changefeed) bool { return f.IsGroup() || yield(f) })
	}
}

// Changefeed looks up a changefeed by name. It does not find a shard group.
func (d *data) Changefeed(name string) (Changefeed, bool) {
	if f, ok := d.ChangefeedOrGroup(name); ok && !f.IsGroup() {
		return f, true
	}
	return Changefeed{}, false
}

// ChangefeedByID returns a changefeed or a shard group.
func (d *data) ChangefeedByID(id ChangefeedID) (Changefeed, bool) {
	return d.changefeeds.get(id)
}

// Tables yields the tables of a changefeed, oldest first, those being dropped included.
func (d *data) Tables(feed ChangefeedID) iter.Seq[Table] {
	return func(yield func(Table) bool) {
		for id := range d.tablesOf.of(uint64(feed)) {
			t, _ := d.Table(TableID(id))
			if !yield(t) {
				return
			}
		}
	}
}

// Table returns a table.
func (d *data) Table(id TableID) (Table, bool) { return d.tables.get(id) }

// TableNamed looks up a changefeed's table by name, ignoring tables that are being dropped.
func (d *data) TableNamed(feed Changefeed, schema, name string) (Table, bool) {
	id, ok := tree.Get(&d.tableByTarget, feed.target(schema, name))
	if !ok {
		return Table{}, false
	}
	t, ok := d.Table(id)
	return t, ok && t.Changefeed == feed.ID
}

// target names a downstream table: two tables with one target write the same rows.
type target struct{ sink, schema, name string }

func compareTargets(x, y target) int {
	return cmp.Or(cmp.Compare(x.name, y.name), cmp.Compare(x.schema, y.schema), cmp.Compare(x.sink, y.sink))
}

// targetOf returns the sink table that t writes. Triggers have no table name, so all triggers of one sink would share a target,
// and the removal of one would block the others (see HeldBy). Each therefore gets a placeholder that is made from its id.
func (d *data) targetOf(t Table) target {
	if t.Trigger {
		return target{name: strconv.FormatInt(int64(t.ID), 10)}
	}
	feed, _ := d.ChangefeedByID(t.Changefeed)
	return feed.target(t.Schema, t.Name)
}

// target returns the sink table with the given name. A group has no sink, so its own name sets its shards apart from all others.
func (f *Changefeed) target(schema, name string) target {
	if f.IsGroup() {
		return target{schema: f.Name, name: name}
	}
	return target{f.Sink, schema, name}
}

// Dispatcher returns a dispatcher.
func (d *data) Dispatcher(id DispatcherID) (Dispatcher, bool) { return d.dispatchers.get(id) }

// ActiveNodeCount returns the number of nodes that have not ended.
func (d *data) ActiveNodeCount() int { return d.nodes.len() - tree.Len(&d.endedNodes) }

// DispatcherCount returns the number of dispatchers.
func (d *data) DispatcherCount() int { return d.dispatchers.len() }

// Dispatchers yields every dispatcher, by id.
func (d *data) Dispatchers() iter.Seq[Dispatcher] {
	return func(yield func(Dispatcher) bool) {
		for _, row := range d.dispatchers.trie.All() {
			if !yield(row) {
				return
			}
		}
	}
}

// DispatchersOfTable yields a table's dispatchers in key order.
func (d *data) DispatchersOfTable(t TableID) iter.Seq[Dispatcher] {
	return func(yield func(Dispatcher) bool) {
		for id := range d.spans.of(t) {
			row, _ := d.Dispatcher(id)
			if !yield(row) {
				return
			}
		}
	}
}

// DispatchersOn yields the dispatchers placed on an incarnation, by id.
func (d *data) DispatchersOn(inc Incarnation) iter.Seq[Dispatcher] {
	return d.dispatcherSeq(d.placed.of(uint64(inc)))
}

// AbsentDispatchers yields a changefeed's unplaced dispatchers, by id.
func (d *data) AbsentDispatchers(feed ChangefeedID) iter.Seq[Dispatcher] {
	return d.dispatcherSeq(d.absent.of(uint64(feed)))
}

func (d *data) dispatcherSeq(ids iter.Seq[uint64]) iter.Seq[Dispatcher] {
	return func(yield func(Dispatcher) bool) {
		for id := range ids {
			row, _ := d.Dispatcher(DispatcherID(id))
			if !yield(row) {
				return
			}
		}
	}
}

// PendingCount returns the number of the incarnation's pending orders.
func (d *data) PendingCount(inc Incarnation) int {
	n := 0
	for range d.pending.of(uint64(inc)) {
		n++
	}
	return n
}

// HasPending reports whether the incarnation has pending orders.
func (d *data) HasPending(inc Incarnation) bool {
	return d.pending.has(uint64(inc)) || d.hasWarmUps(inc)
}

// HeldBy returns a running removal whose range overlaps the dispatcher's. The dispatcher cannot be placed until that removal
// finishes.
func (d *data) HeldBy(row Dispatcher) (Operator, bool) {
	table, ok := d.Table(row.Table)
	if !ok || tree.Len(&d.removals.tree) == 0 {
		return Operator{}, false
	}
	holder, ok := d.removals.overlapping(d.targetOf(table), row.Span)
	if !ok || holder == row.ID {
		return Operator{}, false
	}
	h, _ := d.Dispatcher(holder)
	return d.operators.get(h.Slot)
}

// Operator returns a running operator or a retained finished one.
func (d *data) Operator(id OpID) (Operator, bool) {
	if op, ok := d.operators.get(id); ok {
		return op, true
	}
	return d.finishedOps.get(id)
}

// Operators yields the running operators, oldest first.
func (d *data) Operators() iter.Seq[Operator] { return d.operators.all() }

// OperatorCount returns the number of running operators.
func (d *data) OperatorCount() int { return d.operators.len() }

// FinishedOperators yields the retained finished operators, most recently finished first.
func (d *data) FinishedOperators() iter.Seq[Operator] {
	return func(yield func(Operator) bool) {
		for p := range tree.Backward(&d.operatorsByEnd.tree) {
			op, _ := d.finishedOps.get(OpID(p.b))
			if !yield(op) {
				return
			}
		}
	}
}

// History yields a dispatcher's retained past placements, oldest first, even if the dispatcher has been deleted.
func (d *data) History(id DispatcherID) iter.Seq[PlacementRecord] {
	return func(yield func(PlacementRecord) bool) {
		d.history.from(recordKey{dispatcher: id})(func(r PlacementRecord) bool {
			if r.Operator != 0 {
				r.Detail = r.OperatorKind.String() + " " + r.Operator.String()
			}
			return r.Dispatcher == id && yield(r)
		})
	}
}

// Load returns an incarnation's placement counts.
func (d *data) Load(inc Incarnation) Load {
	l, _ := tree.Get(&d.loads, inc)
	return l
}

// Request returns the stored verdict of a request.
func (d *data) Request(id RequestID) (Request, bool) {
	row, ok := d.requests.get(id)
	if !ok {
		return Request{}, false
	}
	return row.decode(), true
}

// Barriers yields the open barriers of a changefeed, in key order.
func (d *data) Barriers(feed ChangefeedID) iter.Seq[Barrier] {
	return func(yield func(Barrier) bool) {
		if d.barriers.len() == 0 {
			return
		}
		d.barriers.from(BarrierKey{Changefeed: feed})(func(b Barrier) bool {
			return b.Key.Changefeed == feed && yield(b)
		})
	}
}

// Barrier returns an open barrier.
func (d *data) Barrier(key BarrierKey) (Barrier, bool) { return d.barriers.get(key) }

// BarrierRecord returns the retained record of an ended barrier.
func (d *data) BarrierRecord(key BarrierKey) (Barrier, bool) {
	return d.endedBarriers.get(key)
}

// BarrierRecords yields the retained ended barriers of changefeeds, most recently ended first.
func (d *data) BarrierRecords() iter.Seq[Barrier] {
	return func(yield func(Barrier) bool) {
		for _, key := range tree.Backward(&d.barriersByEnd) {
			r, _ := d.endedBarriers.get(key)
			if !yield(r) {
				return
			}
		}
	}
}

// BarrierProgress returns how many dispatchers participate in an open barrier, have not reached it, and have not passed it.
// A shard that is not being asked does not count as behind.
func (d *data) BarrierProgress(key BarrierKey) (members, behind, unpassed int) {
	t := d.tallies.get(key)
	if b, _ := d.Barrier(key); b.AsksOnlyLateShards() {
		return int(t.members), d.countMissingLateShards(b), int(t.unpassed)
	}
	return int(t.members), int(t.behind), int(t.unpassed)
}

// BarrierMissing yields the dispatchers that an open barrier is waiting for, in table and key order: those that have not
// reached it or, once it is written, not passed it. A dispatcher that is being removed need not pass.
func (d *data) BarrierMissing(b Barrier) iter.Seq[Dispatcher] {
	if b.AsksOnlyLateShards() {
		return d.missingLateShards(b)
	}
	sum := emptyTally(&b)
	isMissing := func(t Table, row Dispatcher) bool { return sum.awaits(&t, &row) }
	if b.Status == BarrierPassing {
		isMissing = func(_ Table, row Dispatcher) bool { return !row.Leaving && row.Position.Less(b.Key.At) }
	}
	return func(yield func(Dispatcher) bool) {
		for t := range d.participatingTables(b) {
			for row := range d.DispatchersOfTable(t.ID) {
				if isMissing(t, row) && !yield(row) {
					return
				}
			}
		}
	}
}

// RunningSet returns the size and hash of an incarnation's running set for a changefeed. Its heartbeats must match both.
func (d *data) RunningSet(feed ChangefeedID, inc Incarnation) (set uint32, hash uint64) {
	c := d.runningSets.get(feed, inc)
	return c.size, c.hash
}

// RunningIncarnations yields the incarnations that have a non-empty running set for the changefeed.
func (d *data) RunningIncarnations(feed ChangefeedID) iter.Seq[Incarnation] {
	return func(yield func(Incarnation) bool) {
		for c := range d.runningSets.of(feed) {
			if !yield(c.inc) {
				return
			}
		}
	}
}

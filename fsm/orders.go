package fsm

import (
	"iter"
	"slices"
)

// OrderKind is the action that an order requires.
type OrderKind uint8

// The kinds of orders. A running placement needs none.
const (
	OrderStart OrderKind = iota + 1
	OrderStop
	// OrderWarmUp tells the destination of a move, a split or a merge to prepare. It has no epoch, and confers no ownership.
	OrderWarmUp
)

// StopCause says why a shard must stop. If several apply, an order has the highest.
type StopCause uint8

// The causes of a stop. It is zero for a changefeed's dispatcher, and for a placement that is no longer current.
const (
	StopMove StopCause = iota + 1 // the work continues with another owner, after a move or a resize
	StopPause
	StopPark
	StopShardRemoved
	StopGroupRemoved
)

// Order tells a node to start or stop a placement. Orders are not stored: the leader derives them from the state and
// retransmits them until it changes. They are sent with the term and index of that state, and a node rejects any older than
// the newest it has accepted.
type Order struct {
	Kind       OrderKind
	Dispatcher DispatcherID
	Epoch      Epoch
	Operator   OpID
	// Work is set for a start and a warm-up.
	Work Work
	// Cause is set for the stop of a shard. It follows from the state, so it can change between retransmissions.
	Cause StopCause
}

// Work is the configuration that a node needs to start a dispatcher.
type Work struct {
	Changefeed   string
	ChangefeedID ChangefeedID
	Run          uint64
	// Trigger is set for the dispatcher that reads DDL events instead of rows. Schema and Table are then empty.
	Trigger bool
	// SyncPointEvery is the sync point interval in units of ts; zero disables sync points.
	SyncPointEvery uint64
	// SyncPointAfter is the exclusive lower bound of sync points.
	SyncPointAfter Position
	Source, Sink   string
	SinkFenced     bool
	SinkMaxWriteMS uint32
	Schema, Table  string
	TableID        TableID
	// SourceID is zero if the table is not bound.
	SourceID SourceID
	Span     Span
	Start    Position
	// Written is set if earlier placements have written the span from Origin up to Start, so a sink that lacks this has lost
	// commits. Otherwise Origin is zero.
	Written bool
	Origin  Position
	// Group and Shard are set for a shard of a group. Of the other fields, only ChangefeedID, Run, TableID and Span are then set.
	// ShardCount is the shard's own count, or zero for named shards.
	Group, Shard string
	ShardCount   uint32
	Predecessors Predecessors
	Cursors      Cursors
	Notes        Notes
	// Barrier is set only in a start order.
	Barrier BarrierNotice
}

// Orders yields the incarnation's pending orders by dispatcher id: a start for each placement in Starting and a stop for
// each in Stopping. The orders to warm up follow.
func (d *data) Orders(inc Incarnation) iter.Seq[Order] {
	return func(yield func(Order) bool) {
		for id := range d.pending.of(uint64(inc)) {
			row, _ := d.dispatchers.get(DispatcherID(id))
			if !yield(d.order(row)) {
				return
			}
		}
		d.warmUpOrders(inc, yield)
	}
}

func (d *data) order(row Dispatcher) Order {
	o := Order{Kind: OrderStop, Dispatcher: row.ID, Epoch: row.Epoch, Operator: row.Slot}
	if row.Phase == Starting {
		o.Kind, o.Work = OrderStart, d.workOf(row)
		o.Work.Barrier = d.noticeOf(o.Work.ChangefeedID)
	} else {
		o.Cause = d.StopCauseOf(row)
	}
	return o
}

// StopCauseOf returns why a dispatcher in the phase Stopping must stop.
func (d *data) StopCauseOf(row Dispatcher) StopCause {
	shard, _ := d.Table(row.Table)
	switch group, _ := d.ChangefeedByID(shard.Changefeed); {
	case !group.IsGroup():
		return 0
	case group.Status == ChangefeedIsRemoving:
		return StopGroupRemoved
	case shard.Dropping && group.Group.Kind == GroupNamed: // the keys of a numbered shard pass to others
		return StopShardRemoved
	case shard.IsParked():
		return StopPark
	case group.stopped():
		return StopPause
	default:
		return StopMove
	}
}

func (d *data) workOf(row Dispatcher) Work {
	table, _ := d.Table(row.Table)
	feed, _ := d.ChangefeedByID(table.Changefeed)
	if feed.IsGroup() {
		return shardWork(&feed, &table)
	}
	work := Work{
		Changefeed: feed.Name, ChangefeedID: feed.ID, Trigger: table.Trigger, SyncPointEvery: feed.SyncPointEvery,
		SyncPointAfter: feed.SyncPointAfter, Run: feed.Run, Source: feed.Source, Sink: feed.Sink, SinkFenced: feed.SinkFenced,
		SinkMaxWriteMS: feed.SinkMaxWriteMS, Schema: table.Schema, Table: table.Name, TableID: table.ID,
		SourceID: table.Identity.ID, Span: row.Span, Start: row.Position,
	}
	if origin, known := d.originOf(feed, table); known && origin.Less(row.Position) {
		work.Written, work.Origin = true, origin
	}
	return work
}

func shardWork(group *Changefeed, shard *Table) Work {
	return Work{
		Group: group.Name, Shard: shard.Name, ShardCount: group.KeysOf(shard).Count, Predecessors: shard.Descent.Predecessors,
		ChangefeedID: group.ID, Run: group.Run, TableID: shard.ID, Cursors: shard.Cursors, Notes: shard.Notes,
	}
}

// maxPairsPerOrder bounds the placements listed in a barrier order. A larger order sets All instead.
const maxPairsPerOrder = 256

// BarrierOrders yields the incarnation's pending barrier orders: a write for each permission it holds, and a pass for
// placements blocked at a written barrier. Stopping placements get no pass; their stop reports carry their positions. A group's
// worker gets at most one order; see groupBarrierOrder.
func (d *data) BarrierOrders(inc Incarnation) iter.Seq[BarrierOrder] {
	return func(yield func(BarrierOrder) bool) {
		if n, _ := d.NodeOf(inc); n.Group != "" {
			if o := d.groupBarrierOrder(&n); o.Action != 0 {
				yield(o)
			}
			return
		}
		for b := range d.barriers.all() {
			var o BarrierOrder
			switch {
			case b.Status == BarrierInWriting && b.WriterIncarnation == inc:
				o = d.writeOrder(b)
			case b.Status == BarrierPassing:
				o = d.passOrder(b, inc)
			}
			if o.Action != 0 && !yield(o) {
				return
			}
		}
	}
}

func (d *data) writeOrder(b Barrier) BarrierOrder {
	o := BarrierOrder{
		Key: b.Key, Action: ActionWrite, Permission: b.Permission, Pairs: []Pair{{b.Writer, b.WriterEpoch}}, Tables: d.affectedTables(b),
	}
	if len(b.Spec.Traces) > 0 {
		o.Traced, o.Moves = true, d.planMoves(&b).orderedMoves()
	} else {
		o.Spared = slices.Concat(d.laterTables(b), d.outOfScope(b))
	}
	return o
}

// affectedTables lists the live tables within the barrier's influence, oldest first.
func (d *data) affectedTables(b Barrier) []TableRef {
	var refs []TableRef
	for t := range d.participatingTables(b) {
		if !t.Trigger && !t.Dropping {
			refs = append(refs, TableRef{t.Schema, t.Name})
		}
	}
	return refs
}

func (d *data) passOrder(b Barrier, inc Incarnation) BarrierOrder {
	o := BarrierOrder{Key: b.Key, Action: ActionPass}
	for id := range d.waiting.of(uint64(inc)) {
		row, _ := d.dispatchers.get(DispatcherID(id))
		if row.Phase != Running || row.Position != b.Key.Before() || d.feedOf(row) != uint64(b.Key.Changefeed) {
			continue
		}
		if len(o.Pairs) == maxPairsPerOrder {
			return BarrierOrder{Key: b.Key, Action: ActionPass, All: true, SetHash: d.runningSets.get(b.Key.Changefeed, inc).hash}
		}
		o.Pairs = append(o.Pairs, Pair{row.ID, row.Epoch})
	}
	if len(o.Pairs) == 0 {
		return BarrierOrder{}
	}
	return o
}

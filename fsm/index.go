package fsm

import (
	"github.com/weir-project/weir/fsm/internal/tree"
)

// The rows of the state are hashed and stored in snapshots. The secondary indexes (see derived) are neither: they must always
// equal what a restore would rebuild from the rows, or a restored server would decide differently from the others. Rules
// therefore write indexed rows only through the setters in this file, which update the row, the state hash and the indexes
// together. CheckInvariants compares the indexes with a rebuild.

func (s *State) setNode(n Node) {
	old, had := s.nodes.put(&s.hash, n)
	if had {
		s.unindexNode(old)
	}
	s.indexNode(n)
}

func (d *derived) indexNode(n Node) {
	tree.Set(&d.nodeOf, n.Incarnation, n.Name)
	if n.ended() {
		tree.Set(&d.endedNodes, n.Incarnation, n.Name)
	}
}

func (d *derived) unindexNode(n Node) {
	tree.Delete(&d.nodeOf, n.Incarnation)
	tree.Delete(&d.endedNodes, n.Incarnation)
}

func (s *State) evictNode(n Node) {
	s.nodes.drop(&s.hash, n.Name)
	s.unindexNode(n)
	s.unpinFrom(n.Name)
}

func (s *State) setChangefeed(f Changefeed) {
	// The caller's copy of the row may be stale in one field: if the caller has ended a barrier since it read the row, the
	// eviction of a barrier record may have raised the rewind floor.
	old, _ := s.ChangefeedByID(f.ID)
	f.RewindFloor = f.RewindFloor.Max(old.RewindFloor)
	if f.Watermark != old.Watermark || f.Run != old.Run {
		s.neededBelow = 0 // barrier records that had to be kept may now be evictable
	}
	s.changefeeds.put(&s.hash, f)
	tree.Set(&s.feedByName, f.Name, f.ID)
}

func (s *State) dropChangefeed(f Changefeed) {
	s.neededBelow = 0
	s.changefeeds.drop(&s.hash, f.ID)
	s.forgetWorkerLosses(f.ID)
	s.forgetWarmUpFailures(f.ID)
	s.forgetGroupBarriers(&f)
	tree.Delete(&s.feedByName, f.Name)
}

func (s *State) setTable(t Table) {
	if old, _ := s.tables.put(&s.hash, t); old.Crashes.Isolated() {
		s.isolated.del(uint64(t.Changefeed), uint64(t.ID))
	}
	s.indexTable(t)
}

func (s *State) indexTable(t Table) {
	s.tablesOf.add(uint64(t.Changefeed), uint64(t.ID))
	tree.Set(&s.tableNames, t.ID, TableRef{t.Schema, t.Name}.String())
	if t.Crashes.Isolated() && !t.Dropping {
		s.isolated.add(uint64(t.Changefeed), uint64(t.ID))
	}
	switch {
	case t.Trigger:
	case t.Dropping:
		tree.Set(&s.dropping, droppingTable{t.nameGroup(), t.ID}, struct{}{})
		s.unindexTarget(t)
	default:
		tree.Set(&s.tableByTarget, s.targetOf(t), t.ID)
	}
}

// unindexTarget releases the downstream table name, unless another table has taken it.
func (s *State) unindexTarget(t Table) {
	if id, ok := tree.Get(&s.tableByTarget, s.targetOf(t)); ok && id == t.ID {
		tree.Delete(&s.tableByTarget, s.targetOf(t))
	}
}

func (s *State) dropTable(t Table) {
	s.unindexTarget(t)
	tree.Delete(&s.dropping, droppingTable{t.nameGroup(), t.ID})
	s.tables.drop(&s.hash, t.ID)
	tree.Delete(&s.tableNames, t.ID)
	s.tablesOf.del(uint64(t.Changefeed), uint64(t.ID))
	s.isolated.del(uint64(t.Changefeed), uint64(t.ID))
}

func (s *State) setDispatcher(row Dispatcher) {
	old, had := s.dispatchers.put(&s.hash, row)
	if had {
		s.updateTallies(old, -1)
	} else {
		s.spans.add(row)
	}
	s.moveInIndexes(old, row, s.feedOf(row))
	s.updateTallies(row, 1)
}

func (s *State) dropDispatcher(row Dispatcher) {
	old, _ := s.dispatchers.drop(&s.hash, row.ID)
	feed := s.feedOf(old)
	s.moveInIndexes(old, Dispatcher{}, feed)
	s.forgetLossOfShard(row.ID)
	s.forgetWarmUpFailure(WarmUpSubject{Group: ChangefeedID(feed), Shard: row.ID})
	s.updateTallies(old, -1)
	s.spans.del(old)
	s.pins.drop(&s.hash, row.ID)
	if old.Leaving {
		s.removals.del(s.heldRange(old))
	}
}

func (d *data) heldRange(row Dispatcher) heldRange {
	t, _ := d.Table(row.Table)
	return heldRange{target: d.targetOf(t), span: row.Span, id: row.ID}
}

// moveInIndexes updates the placement indexes for a change from old to row, touching only those whose key changed. The zero
// Dispatcher is in no index.
func (d *data) moveInIndexes(old, row Dispatcher, feed uint64) {
	d.placed.move(old.placedKey(), row.placedKey())
	d.pending.move(old.pendingKey(), row.pendingKey())
	d.waiting.move(old.waitingKey(), row.waitingKey())
	d.absent.move(old.absentKey(feed), row.absentKey(feed))
	d.withoutMinimum.move(old.withoutMinimumKey(feed), row.withoutMinimumKey(feed))
	if was, is := old.share(), row.share(); was != is {
		d.updateLoad(was, feed, -1)
		d.updateLoad(is, feed, 1)
	}
}

// The methods below return a dispatcher's key in an index, or the zero key if it does not belong there.

func (d *Dispatcher) placedKey() pair { return d.nodeKey(d.Phase != Absent) }

func (d *Dispatcher) pendingKey() pair { return d.nodeKey(d.Phase == Starting || d.Phase == Stopping) }

func (d *Dispatcher) waitingKey() pair { return d.nodeKey(d.Phase != Absent && d.Waits) }

func (d *Dispatcher) nodeKey(indexed bool) pair {
	if !indexed || d.ID == 0 {
		return pair{}
	}
	return pair{uint64(d.Incarnation), uint64(d.ID)}
}

func (d *Dispatcher) absentKey(feed uint64) pair {
	if d.Phase != Absent {
		return pair{}
	}
	return pair{feed, uint64(d.ID)}
}

func (d *Dispatcher) withoutMinimumKey(feed uint64) positionKey {
	if d.HasRun || d.ID == 0 {
		return positionKey{}
	}
	return positionKey{feed, d.Position, d.ID}
}

// loadShare is a placement's contribution to its incarnation's load.
type loadShare struct {
	inc    Incarnation
	hasRun bool
	hash   uint64
}

func (d *Dispatcher) share() loadShare {
	if d.Phase == Absent || d.ID == 0 {
		return loadShare{}
	}
	if !d.HasRun {
		return loadShare{inc: d.Incarnation}
	}
	return loadShare{d.Incarnation, true, PairHash(d.ID, d.Epoch)}
}

func (d *data) feedOf(row Dispatcher) uint64 {
	t, _ := d.Table(row.Table)
	return uint64(t.Changefeed)
}

// updateLoad adds (sign 1) or subtracts (sign -1) a placement's share of its incarnation's load and running set.
func (d *data) updateLoad(x loadShare, feed uint64, sign int32) {
	if x == (loadShare{}) {
		return
	}
	l := d.Load(x.inc)
	l.Placements += uint32(sign)
	if x.hasRun {
		hash := uint64(int64(sign)) * x.hash
		l.Set += uint32(sign)
		l.SetHash += hash
		c := d.runningSets.get(ChangefeedID(feed), x.inc)
		c.size += uint32(sign)
		c.hash += hash
		d.runningSets.set(c)
	}
	if l == (Load{}) {
		tree.Delete(&d.loads, x.inc)
		return
	}
	tree.Set(&d.loads, x.inc, l)
}

// updateTallies adds (sign 1) or subtracts (sign -1) a dispatcher in the tallies of its open barriers, and marks them dirty.
func (s *State) updateTallies(row Dispatcher, sign int32) {
	if s.barriers.len() == 0 {
		return
	}
	t, _ := s.Table(row.Table)
	for _, key := range s.barriersConcerning(t) {
		s.tallies.set(s.tallies.get(key).with(&t, row, sign))
		s.markDirty(key)
	}
}

// with returns the tally with row added (sign 1) or subtracted (sign -1).
//
// A dispatcher that is being removed never passes the barrier, so it does not count as a member. It does count as behind, and so
// delays the write permission: until it has stopped, it may write rows that precede the barrier, and those must not reach the
// sink after it.
func (t tally) with(table *Table, row Dispatcher, sign int32) tally {
	if t.awaits(table, &row) {
		t.behind += uint32(sign)
	}
	if row.Leaving {
		return t
	}
	t.members += uint32(sign)
	if row.Position.Less(t.key.At) {
		t.unpassed += uint32(sign)
	}
	if row.Position == t.key.Before() {
		t.blocked += uint32(sign)
	}
	return t
}

func (t *tally) awaits(table *Table, row *Dispatcher) bool {
	return row.isBehind(t.key, t.ofGroup) && !t.exempts(table, row)
}

func emptyTally(b *Barrier) tally {
	sum := tally{key: b.Key, ofGroup: b.OfGroup(), isCheckpoint: b.Checkpoint}
	if b.ExemptsLatecomers {
		sum.latecomersAfter = b.OpenedAt
	}
	return sum
}

// isBehind reports whether the dispatcher has yet to reach a barrier. The position of a changefeed's dispatcher outlives its placement,
// whereas a shard's arrival ends with it.
func (d *Dispatcher) isBehind(key BarrierKey, isShard bool) bool {
	if isShard {
		return !d.HasArrived(key)
	}
	return d.Position.Less(key.Before())
}

// recount computes a barrier's tally from scratch.
func (d *data) recount(b Barrier) tally {
	sum := emptyTally(&b)
	for t := range d.participatingTables(b) {
		for row := range d.DispatchersOfTable(t.ID) {
			sum = sum.with(&t, row, 1)
		}
	}
	return sum
}

func (s *State) setOperator(op Operator) {
	if old, had := s.operators.put(&s.hash, op); had {
		s.unindexOperator(old)
	}
	s.indexOperator(op)
}

func (d *derived) indexOperator(op Operator) {
	d.reserved += op.reserves()
	if op.StuckAt == 0 {
		d.operatorsByDeadline.add(op.DeadlineMS, uint64(op.ID))
	}
	for to := range op.Destinations {
		d.operatorsByDest.add(uint64(to), uint64(op.ID))
		if op.isIncoming() {
			n, _ := tree.Get(&d.incoming, to)
			tree.Set(&d.incoming, to, n+1)
		}
	}
}

func (d *derived) unindexOperator(op Operator) {
	d.reserved -= op.reserves()
	if op.StuckAt == 0 {
		d.operatorsByDeadline.del(op.DeadlineMS, uint64(op.ID))
	}
	for to := range op.Destinations {
		d.operatorsByDest.del(uint64(to), uint64(op.ID))
		if !op.isIncoming() {
			continue
		}
		if n, _ := tree.Get(&d.incoming, to); n > 1 {
			tree.Set(&d.incoming, to, n-1)
		} else {
			tree.Delete(&d.incoming, to)
		}
	}
}

// Destinations yields the incarnation of each placement that the operator starts or prepares. The targets of a changefeed's Split are
// only wishes, and do not count.
func (o *Operator) Destinations(yield func(Incarnation) bool) {
	if o.ToIncarnation != 0 {
		yield(o.ToIncarnation)
		return
	}
	for _, target := range o.Targets {
		if o.IsReshard() && target.Incarnation != 0 && !yield(target.Incarnation) {
			return
		}
	}
}

// reserves returns the number of dispatchers that a running operator will add.
func (o *Operator) reserves() int {
	if o.IsReshard() && !o.Aborting {
		return max(len(o.Children)-max(len(o.Sources), 1), 0)
	}
	if o.Kind != OpSplit || o.Aborting {
		return 0
	}
	return len(o.Spans) - 1
}

// isIncoming reports whether the operator has yet to start its destinations.
func (o *Operator) isIncoming() bool {
	return (o.Kind == OpMove || o.IsReshard()) && !o.Moved && !o.Aborting
}

// setBarrier stores an open barrier, marks it dirty, and indexes it if it is new.
func (s *State) setBarrier(b Barrier) {
	if _, had := s.barriers.put(&s.hash, b); !had {
		s.indexBarrier(b)
	}
	s.markDirty(b.Key)
}

package fsm

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm/internal/tree"
)

// ErrInvariant is wrapped by every error that CheckInvariants returns.
var ErrInvariant = errors.New("invariant violated")

func violated(rule, format string, args ...any) error {
	return fmt.Errorf("%w: %s: %s", ErrInvariant, rule, fmt.Sprintf(format, args...))
}

// CheckInvariants verifies the invariants that hold between log entries. It scans the whole state, so tests run it after
// every entry and servers only on demand.
func (d *data) CheckInvariants() error {
	return errors.Join(d.checkRows(), d.checkIndexes(), d.checkHash())
}

// checkRows verifies the invariants that do not follow from how the indexes and the hash are computed.
func (d *data) checkRows() error {
	return errors.Join(
		d.checkPlacements(),
		d.checkOperators(),
		d.checkSpans(),
		d.checkChangefeeds(),
		d.checkBarriers(),
		d.checkRecords(),
		d.checkWatermarks(),
		d.checkTableStarts(),
		d.checkPlacementSettings(),
		d.checkGroups(),
		d.checkNumbers(),
	)
}

// checkPlacements verifies that absent dispatchers have no placement, and that all others have a valid one with a unique
// epoch.
func (d *data) checkPlacements() error {
	const rule = "one placement per dispatcher"
	epochs := map[Epoch]DispatcherID{}
	for row := range d.Dispatchers() {
		if row.Phase == Absent {
			if row.Incarnation != 0 || row.Epoch != 0 || row.HasRun || row.Waits || row.Leaving {
				return violated(rule, "dispatcher %d is absent and still has a placement", row.ID)
			}
			continue
		}
		if other, duplicate := epochs[row.Epoch]; duplicate {
			return violated(rule, "dispatchers %d and %d have the same epoch %s", other, row.ID, row.Epoch)
		}
		epochs[row.Epoch] = row.ID
		if err := d.checkPlaced(row); err != nil {
			return err
		}
	}
	return nil
}

// checkPlaced verifies that the placement's incarnation has not ended and that no earlier owner may still write its range.
func (d *data) checkPlaced(row Dispatcher) error {
	if left := d.HoldLeftMS(); left > 0 {
		return violated("nothing is placed while old nodes may write", "dispatcher %d is %s, %d ms too early", row.ID, row.Phase, left)
	}
	n, ok := d.NodeOf(row.Incarnation)
	if !ok || (n.Status != NodeStatusLive && n.Status != NodeStatusFenced) {
		return violated("ended incarnations own nothing", "dispatcher %d is placed on incarnation %s", row.ID, row.Incarnation)
	}
	if row.Phase == Starting || row.Phase == Running {
		if op, held := d.HeldBy(row); held {
			return violated("no start while a removal holds the range", "dispatcher %d is %s while removal %s runs", row.ID, row.Phase, op.ID)
		}
	}
	return nil
}

// checkOperators verifies that the running operators are exactly those in slots, and that each matches its dispatcher's
// phase.
func (d *data) checkOperators() error {
	const rule = "running operators are those in slots"
	inSlots := 0
	for row := range d.Dispatchers() {
		if row.Slot == 0 {
			if row.Phase != Absent && row.Phase != Running {
				return violated(rule, "dispatcher %d is %s without an operator", row.ID, row.Phase)
			}
			continue
		}
		inSlots++
		op, ok := d.operators.get(row.Slot)
		if !ok || !op.involves(row.ID) {
			return violated(rule, "the slot of dispatcher %d names operator %s, which is not its own", row.ID, row.Slot)
		}
		if op.Kind == OpMerge && d.sourcesIn(op)[0].ID != row.ID {
			inSlots-- // a Merge is one operator in several slots
		}
		if !matchesPhase(op, row) {
			return violated(rule, "%s %s (aborting %t) has dispatcher %d in %s", op.Kind, op.ID, op.Aborting, row.ID, row.Phase)
		}
	}
	if inSlots != d.operators.len() {
		return violated(rule, "%d operators run, %d are in slots", d.operators.len(), inSlots)
	}
	return nil
}

func matchesPhase(op Operator, row Dispatcher) bool {
	switch {
	case op.Warming:
		return op.isIncoming() && op.Result == 0 && row.Phase == Running && !row.Leaving
	case op.Kind == OpMerge && !op.Aborting && op.Result == 0 && row.Phase == Absent:
		return !row.Leaving
	case op.Result != 0 || row.Phase == Absent || row.Phase == Running || row.Leaving != (op.Kind == OpRemove):
		return false
	case op.Kind == OpSplit || op.Kind == OpMerge:
		return row.Phase == Stopping
	case op.Aborting || op.Kind == OpRemove || op.Kind == OpStop:
		return row.Phase == Stopping
	case op.Kind == OpAdd:
		return row.Phase == Starting
	default:
		return op.Kind == OpMove
	}
}

// involves reports whether the operator acts on the dispatcher.
func (o *Operator) involves(id DispatcherID) bool {
	return o.Dispatcher == id || slices.Contains(o.Sources, id)
}

// checkSpans verifies that a table's spans do not overlap and that every dispatcher has a table.
func (d *data) checkSpans() error {
	const rule = "spans of a table never overlap"
	var last Dispatcher
	var err error
	seen, known := 0, false
	for k := range tree.All(&d.spans.tree) {
		row, ok := d.Dispatcher(k.id)
		if seen == 0 || k.table != last.Table {
			_, known = d.Table(k.table)
		}
		switch {
		case !ok || !known || row.Table != k.table || row.Span.Start != k.start:
			err = violated(rule, "the span index names dispatcher %d of table %d, which is not there", k.id, k.table)
		case !row.Span.Valid():
			err = violated(rule, "dispatcher %d has the empty span %s", k.id, row.Span)
		case seen > 0 && last.Table == row.Table && last.Span.Overlaps(row.Span):
			err = violated(rule, "dispatchers %d %s and %d %s", last.ID, last.Span, row.ID, row.Span)
		}
		if err != nil {
			return err
		}
		seen++
		last = row
	}
	if seen != d.DispatcherCount() {
		err = violated(rule, "%d dispatchers, %d in the span index", d.DispatcherCount(), seen)
	}
	return err
}

// checkChangefeeds verifies that every table has a changefeed, that dropped tables are being removed, and that stopped
// changefeeds run nothing.
func (d *data) checkChangefeeds() error {
	for t := range d.tables.all() {
		feed, ok := d.ChangefeedByID(t.Changefeed)
		if !ok {
			return violated("no orphans", "table %d has no changefeed", t.ID)
		}
		if feed.Status == ChangefeedIsRemoving && !t.Dropping && !t.Trigger {
			return violated("a removed changefeed drops every table", "table %d of %s", t.ID, feed.Name)
		}
		for row := range d.DispatchersOfTable(t.ID) {
			if t.Dropping && !d.inRemoval(row) {
				return violated("after a drop nothing is started", "dispatcher %d of dropped table %d is not in a removal", row.ID, t.ID)
			}
			if feed.stopped() && (row.Phase == Starting || row.Phase == Running) {
				return violated("a paused changefeed runs nothing", "dispatcher %d is %s", row.ID, row.Phase)
			}
		}
	}
	return nil
}

func (d *data) inRemoval(row Dispatcher) bool {
	op, _ := d.operators.get(row.Slot)
	return op.Kind == OpRemove
}

// checkNumbers verifies that no row has an id above the last one issued.
func (d *data) checkNumbers() error {
	const rule = "numbers are issued before they are used"
	m := d.meta
	for row := range d.Dispatchers() {
		if row.ID > m.LastDispatcher || row.Epoch > m.LastEpoch || Epoch(row.Slot) > m.LastEpoch || row.Table > m.LastTable {
			return violated(rule, "dispatcher %d", row.ID)
		}
	}
	for n := range d.Nodes() {
		if n.Incarnation > m.LastIncarnation || n.LastTick > m.Index {
			return violated(rule, "node %s", n.Name)
		}
	}
	for f := range d.ChangefeedsAndGroups() {
		if f.ID > m.LastChangefeed {
			return violated(rule, "changefeed %s", f.Name)
		}
	}
	return nil
}

// checkIndexes rebuilds the secondary indexes from the rows and compares them.
func (d *data) checkIndexes() error {
	fresh := State{data: d.cloneData()}
	fresh.derived = newDerived()
	for n := range d.Nodes() {
		fresh.indexNode(n)
	}
	for f := range d.ChangefeedsAndGroups() {
		tree.Set(&fresh.feedByName, f.Name, f.ID)
	}
	for t := range d.tables.all() {
		fresh.indexTable(t)
	}
	for row := range d.Dispatchers() {
		fresh.spans.add(row)
		fresh.moveInIndexes(Dispatcher{}, row, d.feedOf(row))
	}
	for op := range d.operators.all() {
		fresh.indexRunning(op)
	}
	for op := range d.finishedOps.all() {
		fresh.operatorsByEnd.add(op.Ended, uint64(op.ID))
	}
	for r := range d.requests.all() {
		tree.Set(&fresh.requestsBySeq, r.Seq, r.ID)
	}
	for r := range d.history.all() {
		fresh.indexRecord(r)
	}
	for b := range d.barriers.all() {
		fresh.indexBarrier(b)
	}
	for b := range d.endedBarriers.all() {
		fresh.indexBarrierRecord(b)
	}
	return compareIndexes(&d.derived, &fresh.derived)
}

func compareIndexes(have, want *derived) error {
	if have.reserved != want.reserved {
		return violated("indexes equal a recomputation", "%d dispatchers are reserved, should be %d", have.reserved, want.reserved)
	}
	return errors.Join(
		compareIndex("node of incarnation", have.nodeOf, want.nodeOf),
		compareIndex("ended nodes", have.endedNodes, want.endedNodes),
		compareIndex("changefeed names", have.feedByName, want.feedByName),
		compareIndex("downstream tables", have.tableByTarget, want.tableByTarget),
		compareIndex("table names", have.tableNames, want.tableNames),
		compareIndex("tables of changefeed", have.tablesOf.tree, want.tablesOf.tree),
		compareIndex("spans", have.spans.tree, want.spans.tree),
		compareIndex("loads", have.loads, want.loads),
		compareIndex("placed", have.placed.tree, want.placed.tree),
		compareIndex("pending orders", have.pending.tree, want.pending.tree),
		compareIndex("absent", have.absent.tree, want.absent.tree),
		compareIndex("destinations", have.operatorsByDest.tree, want.operatorsByDest.tree),
		compareIndex("incoming moves", have.incoming, want.incoming),
		compareIndex("removals", have.removals.tree, want.removals.tree),
		compareIndex("ended operators", have.operatorsByEnd.tree, want.operatorsByEnd.tree),
		compareIndex("request order", have.requestsBySeq, want.requestsBySeq),
		compareIndex("history order", have.historyByEnd, want.historyByEnd),
		compareIndex("history of groups", have.historyByGroup, want.historyByGroup),
		compareIndex("isolated shards", have.isolated.tree, want.isolated.tree),
		compareIndex("running sets", have.runningSets.tree, want.runningSets.tree),
		compareIndex("dispatchers without a minimum", have.withoutMinimum.tree, want.withoutMinimum.tree),
		compareIndex("waiting", have.waiting.tree, want.waiting.tree),
		compareIndex("tallies", have.tallies.tree, want.tallies.tree),
		compareIndex("barriers of tables", have.barriersOf, want.barriersOf),
		compareIndex("dropping tables", have.dropping, want.dropping),
		compareIndex("deadlines", have.operatorsByDeadline.tree, want.operatorsByDeadline.tree),
		compareIndex("barrier records", have.barriersByEnd, want.barriersByEnd),
	)
}

func compareIndex[K, V comparable](index string, have, want tree.Map[K, V]) error {
	const rule = "indexes equal a recomputation"
	if tree.Len(&have) != tree.Len(&want) {
		return violated(rule, "%s: %d entries, should be %d", index, tree.Len(&have), tree.Len(&want))
	}
	type pairing struct {
		key   K
		value V
	}
	var expect []pairing
	for k, v := range tree.All(&want) {
		expect = append(expect, pairing{k, v})
	}
	i := 0
	for k, v := range tree.All(&have) {
		if found := (pairing{k, v}); found != expect[i] {
			return violated(rule, "%s: %+v, should be %+v", index, found, expect[i])
		}
		i++
	}
	return nil
}

// checkHash verifies the incremental state hash against the sum over all rows.
func (d *data) checkHash() error {
	v := View{data: d.cloneData()}
	var sum Digest
	for section, row := range v.Rows() {
		sum.add(digestOf(uint8(section), row))
	}
	if sum != d.hash.sum {
		return violated("the state hash covers every row", "%s, should be %s", d.hash.sum, sum)
	}
	return nil
}

// checkBarriers verifies that a write permission has a live holder and no participant behind, that only written or skipped
// barriers are passed, and that completed barriers are closed.
func (d *data) checkBarriers() error {
	for b := range d.barriers.all() {
		feed, ok := d.ChangefeedByID(b.Key.Changefeed)
		if !ok || feed.Run != b.Key.Run {
			return violated("no orphans", "barrier %s belongs to a removed changefeed or an earlier run", b.Key)
		}
		if err := d.checkBarrier(b); err != nil {
			return err
		}
	}
	return d.checkBarrierOrder()
}

func (d *data) checkBarrier(b Barrier) error {
	sum := d.tallies.get(b.Key)
	row, found := d.Dispatcher(b.Writer)
	writing, passing := b.Status == BarrierInWriting, b.Status == BarrierPassing
	switch {
	case writing && (!found || !b.heldBy(row) || row.Phase == Absent || row.Phase == Starting):
		return violated("a permission ends with its holder", "barrier %s: dispatcher %d under epoch %s has ended",
			b.Key, b.Writer, b.WriterEpoch)
	case writing && sum.behind > 0 && !b.OfGroup(): // see checkGroupBarrier
		return violated("a permission needs all participants at the barrier", "barrier %s: %d are behind", b.Key, sum.behind)
	case passing && b.Result != BarrierWritten && b.Result != BarrierSkipped:
		return violated("no dispatcher passes an unwritten barrier", "barrier %s", b.Key)
	case passing && sum.unpassed == 0:
		return violated("barriers end", "all participants have passed %s, which is open", b.Key)
	case !writing && !passing && sum.members == 0:
		return violated("barriers end", "open barrier %s has no participants", b.Key)
	case b.Status < BarrierCollecting || b.Status >= BarrierEnded:
		return violated("barriers end", "barrier %s is %s and open", b.Key, b.Status)
	default:
		return nil
	}
}

// checkBarrierOrder verifies that each trigger has reported at most one barrier that is still unwritten.
func (d *data) checkBarrierOrder() error {
	unwritten := map[ChangefeedID]BarrierKey{}
	for b := range d.barriers.all() {
		if b.Status == BarrierPassing {
			continue
		}
		if other, duplicate := unwritten[b.Key.Changefeed]; duplicate && b.TriggerSaid {
			return violated("barriers are written in order", "the trigger has reported %s before %s was written", b.Key, other)
		}
		if b.TriggerSaid {
			unwritten[b.Key.Changefeed] = b.Key
		}
	}
	return nil
}

// checkWatermarks verifies that a watermark precedes its changefeed's open barriers and that no placement starts below it.
func (d *data) checkWatermarks() error {
	for b := range d.barriers.all() {
		if feed, _ := d.ChangefeedByID(b.Key.Changefeed); b.Key.Before().Less(feed.Watermark) && !b.OfGroup() {
			return violated("the watermark waits for open barriers", "%s is at %s, barrier %s is open", feed.Name, feed.Watermark, b.Key)
		}
	}
	for k := range d.pending.all() {
		row, _ := d.Dispatcher(DispatcherID(k.b))
		feed, _ := d.ChangefeedByID(ChangefeedID(d.feedOf(row)))
		if row.Phase == Starting && row.Position.Less(feed.Watermark) {
			return violated("a start is not below the watermark", "dispatcher %d starts at %s, %s is at %s",
				row.ID, row.Position, feed.Name, feed.Watermark)
		}
	}
	return nil
}

// checkTableStarts verifies that no dispatcher is before its table's start. It would block at barriers that do not wait for it.
func (d *data) checkTableStarts() error {
	for t := range d.tables.all() {
		for row := range d.DispatchersOfTable(t.ID) {
			if row.Position.Less(t.Start) {
				return violated("no dispatcher is before its table's start", "dispatcher %d is at %s, table %d starts at %s",
					row.ID, row.Position, t.ID, t.Start)
			}
		}
	}
	return nil
}

package fsm

// While named shards keep being added, there is always one that has not arrived, so a barrier that waited for all would never
// complete. A latecomer is a named shard that was added after the barrier had opened. The barrier counts as having come before that
// addition, and needs no value from the shard:
//
//   - A checkpoint never waits for a latecomer.
//   - Any other barrier waits for one as soon as that has been placed, because it could work during the action. The scheduler
//     therefore leaves latecomers unplaced for a while. The safety of the action does not depend on that.
//
// A latecomer can have the name of a dropped shard. That one is still missing until it has arrived or stopped.

// exempts reports whether the barrier needs no arrival from a shard, which belongs to the table.
func (t *tally) exempts(table *Table, row *Dispatcher) bool {
	if isLatecomer := t.latecomersAfter != 0 && table.CreatedAt > t.latecomersAfter; !isLatecomer {
		return false
	}
	return t.isCheckpoint || row.wasNeverPlaced(table)
}

func (d *Dispatcher) wasNeverPlaced(table *Table) bool {
	return d.Phase == Absent && d.PhaseAt == table.CreatedAt
}

// IsExempt reports whether the open barrier of a shard's group needs no arrival from it.
func (d *data) IsExempt(row Dispatcher) bool {
	table, _ := d.Table(row.Table)
	b, open := d.OpenGroupBarrier(table.Changefeed)
	sum := emptyTally(&b)
	return open && sum.exempts(&table, &row)
}

package fsm

import (
	"iter"

	"github.com/weir-project/weir/fsm/internal/tree"
)

// RecentPlacements yields the retained past placements of all dispatchers, most recently ended first. Unlike in History, the
// Detail of a placement that an operator ended is empty.
func (d *data) RecentPlacements() iter.Seq[PlacementRecord] {
	return func(yield func(PlacementRecord) bool) {
		for _, key := range tree.Backward(&d.historyByEnd) {
			r, _ := d.history.get(key)
			if !yield(r) {
				return
			}
		}
	}
}

// RecentPlacementsOf is RecentPlacements for the records with the given Group. The zero id selects those of all changefeeds, and
// those of shards from below [Level5].
func (d *data) RecentPlacementsOf(group ChangefeedID) iter.Seq[PlacementRecord] {
	return func(yield func(PlacementRecord) bool) {
		for at, key := range tree.From(&d.historyByGroup, pair{uint64(group), 0}) {
			if at.a != uint64(group) {
				return
			}
			r, _ := d.history.get(key)
			if !yield(r) {
				return
			}
		}
	}
}

// Failed reports whether the placement ended with an error, rather than by an order, with its node, or for a lapsed lease.
func (r *PlacementRecord) Failed() bool {
	switch r.Reason {
	case EndedByOperator, EndedByGoodbye, EndedByExpiry, EndedByExit, EndedByGeneration, EndedByLapse:
		return false
	default:
		return r.Operator == 0
	}
}

// QuickFailureMS is the run below which a shard is taken to have failed before it did any work.
const QuickFailureMS = 1_000

// FailedQuickly reports whether a shard failed right after its start. Below [Level5] runs are not recorded, so every failure is quick.
func (r *PlacementRecord) FailedQuickly() bool { return r.Failed() && r.RanMS < QuickFailureMS }

// QuickFailures returns how many of a shard's latest placements have failed quickly in a row.
func (d *data) QuickFailures(row Dispatcher) uint32 {
	quick, all := uint32(0), true
	for r := range d.History(row.ID) {
		quick++
		if !r.FailedQuickly() {
			quick, all = 0, false
		}
	}
	if all { // older records may have been evicted
		return row.Failures
	}
	return min(quick, row.Failures)
}

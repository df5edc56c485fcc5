package fsm

import "iter"

// RecentPlacements yields the retained past placements of all dispatchers, most recently ended first. Unlike in History, the
// Detail of a placement that an operator ended is empty.
func (d *data) RecentPlacements() iter.Seq[PlacementRecord] {
	return func(yield func(PlacementRecord) bool) {
		for _, key := range d.historyByEnd.tree.Backward() {
			r, _ := d.history.get(key)
			if !yield(r) {
				return
			}
		}
	}
}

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

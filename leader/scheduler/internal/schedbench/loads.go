package schedbench

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// busiestPerNode is how many of a node's busiest dispatchers a leader lists.
const busiestPerNode = 16

// Loads reports exact rates, in the form in which a leader reports its estimates. It implements scheduler.Loads.
type Loads struct {
	rates map[fsm.DispatcherID]uint64
	nodes map[fsm.Incarnation]nodeLoad
}

type nodeLoad struct {
	of      fsm.Load // the placements for which the rest was computed
	total   uint64
	busiest []scheduler.Busy
}

func newLoads() *Loads {
	return &Loads{rates: make(map[fsm.DispatcherID]uint64), nodes: make(map[fsm.Incarnation]nodeLoad)}
}

// update recomputes the nodes whose placements have changed.
func (l *Loads) update(view *fsm.View) {
	for n := range view.Nodes() {
		placements := view.Load(n.Incarnation)
		if old, known := l.nodes[n.Incarnation]; known && old.of == placements {
			continue
		}
		load := nodeLoad{of: placements}
		for row := range view.DispatchersOn(n.Incarnation) {
			if rate := l.rates[row.ID]; rate > 0 {
				load.total += rate
				load.busiest = append(load.busiest, scheduler.Busy{Dispatcher: row.ID, Epoch: row.Epoch, Rate: rate})
			}
		}
		slices.SortStableFunc(load.busiest, func(a, b scheduler.Busy) int { return cmp.Compare(b.Rate, a.Rate) })
		load.busiest = slices.Clone(load.busiest[:min(len(load.busiest), busiestPerNode)])
		l.nodes[n.Incarnation] = load
	}
}

// Node returns the total rate of an incarnation.
func (l *Loads) Node(inc fsm.Incarnation) (uint64, bool) { return l.nodes[inc].total, true }

// Rate returns the rate of a dispatcher.
func (l *Loads) Rate(row fsm.Dispatcher) (uint64, bool) { return l.rates[row.ID], true }

// Busiest lists the busiest placements of an incarnation.
func (l *Loads) Busiest(inc fsm.Incarnation) []scheduler.Busy { return l.nodes[inc].busiest }

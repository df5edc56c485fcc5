package scheduler

import "github.com/weir-project/weir/fsm"

// tablesPerPlan divides Limits.Spread, the number of dispatchers that a plan may read to count spans per node. One table gets
// at most this fraction, so that a very large table does not use up the budget of the others.
const tablesPerPlan = 16

// spreadGroup is an anti-affinity group: the dispatchers of one table, or the triggers of all changefeeds.
type spreadGroup fsm.TableID

// triggers is the group of trigger dispatchers. No table has id 0.
const triggers spreadGroup = 0

func (p *planner) spreadGroupOf(row fsm.Dispatcher) spreadGroup {
	if p.isTrigger(row) {
		return triggers
	}
	return spreadGroup(row.Table)
}

func (p *planner) isTrigger(row fsm.Dispatcher) bool { return p.feedOf(row).Trigger == row.ID }

// spread counts each group's dispatchers per node.
type spread struct {
	view     *fsm.View
	left     int // remaining scan budget
	perGroup int // scan limit for one group
	number   map[fsm.Incarnation]int
	counts   map[spreadGroup][]uint64 // by node number
}

func newSpread(in Input, nodes []*node) spread {
	s := spread{
		view: in.View, left: in.Limits.Spread, perGroup: in.Limits.Spread / tablesPerPlan,
		number: make(map[fsm.Incarnation]int, len(nodes)), counts: make(map[spreadGroup][]uint64),
	}
	for _, n := range nodes {
		s.number[n.incarnation] = n.number
	}
	return s
}

// of returns a group's counts, indexed by node number. They are all zero if the group exceeds the budget, because a partial
// count would make some nodes look empty.
func (s *spread) of(k spreadGroup) []uint64 {
	if counts, ok := s.counts[k]; ok {
		return counts
	}
	counts := make([]uint64, len(s.number))
	s.counts[k] = counts
	room := min(s.left, s.perGroup)
	for d := range s.members(k) {
		if room == 0 {
			clear(counts)
			break
		}
		room--
		s.left--
		if i, on := s.number[d.Incarnation]; on && d.Phase != fsm.Absent {
			counts[i]++
		}
	}
	return counts
}

func (s *spread) members(k spreadGroup) func(yield func(fsm.Dispatcher) bool) {
	if k != triggers {
		return s.view.DispatchersOfTable(fsm.TableID(k))
	}
	return func(yield func(fsm.Dispatcher) bool) {
		for f := range s.view.Changefeeds() {
			if row, ok := s.view.Dispatcher(f.Trigger); ok && !yield(row) {
				return
			}
		}
	}
}

func (s *spread) add(k spreadGroup, n *node) { s.of(k)[n.number]++ }

package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// evacuate moves work off nodes that are draining, and off nodes that cannot reach its source or sink.
func (p *planner) evacuate() {
	for _, n := range p.draining {
		if !n.shuttingDown && p.awaitsBarrier() {
			continue
		}
		p.vacate(n, "its owner is draining", func(f *feed) bool {
			return slices.ContainsFunc(p.nodes, func(to *node) bool { return to.free() && p.eligible(f, to) })
		})
	}
	p.vacateEjected()
	for _, check := range p.in.Checks {
		n := p.nodeOf[check.Incarnation]
		if running, _ := p.in.View.RunningSet(check.Changefeed, check.Incarnation); check.OK || n == nil || running == 0 || p.isGroup() {
			continue
		}
		p.vacate(n, "its node cannot reach the source or the sink", func(f *feed) bool { return f.ID == check.Changefeed })
	}
}

// vacate moves the dispatchers of the wanted changefeeds off a node, at most Policy.DrainAtOnce at a time. A dispatcher that
// no other node can take keeps running where it is.
func (p *planner) vacate(from *node, why string, wanted func(*feed) bool) {
	p.vacateTo(from, 0, why, wanted)
}

// vacateTo is vacate for a node that may keep some dispatchers.
func (p *planner) vacateTo(from *node, keep int, why string, wanted func(*feed) bool) {
	budget := p.in.Limits.Scan
	blocked := make(map[*feed]bool)
	for row := range p.dispatchersOf(from, func(f *feed) bool { return !blocked[f] && wanted(f) }) {
		// A worker that is shutting down has the time for only one round of warm-ups.
		busy := p.ops.movesFrom[from.name] >= int(p.meta.Policy.DrainAtOnce) && !from.leaving
		if busy || budget == 0 || p.room() == 0 || from.dispatchers <= keep {
			return
		}
		f := p.feedOf(row)
		if blocked[f] {
			continue
		}
		budget--
		if !p.movable(row) {
			continue
		}
		if p.relocate(row, from, why) {
			p.ops.countMoveFrom(from.name)
		} else if !p.pinned(row) {
			blocked[f] = true // the changefeed's other dispatchers would wait for the same node
		}
	}
}

// relocate moves a dispatcher to the best other node, and reports whether that node could take it now.
func (p *planner) relocate(row fsm.Dispatcher, from *node, why string) bool {
	to := p.choose(row, isSplit(row))
	if to == nil || to.node == from {
		return false
	}
	isDrain := from.number < 0 && !from.shuttingDown // the shards of a worker that is shutting down stop in any case
	if isDrain && !p.mayDrainTo(to.node) {
		return false
	}
	f := p.feedOf(row)
	if !p.mayWarmAhead(f, from, to) && !p.accepts(f, to) && !p.nothingToLose(f, from, to) {
		return false
	}
	p.move(row, from, to, why)
	return true
}

// nothingToLose reports whether a drain may proceed to a node whose check has failed. It may if the origin's check fails too,
// because otherwise an outage of a source or a sink would block every drain.
func (p *planner) nothingToLose(f *feed, from *node, to *member) bool {
	if from.number >= 0 || to.trust != unreachable {
		return false
	}
	route := Route{from.incarnation, f.ID}
	check, checked := p.checks[route]
	if !checked {
		p.request(route)
	}
	return checked && !check.OK
}

package scheduler

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// auditShare limits the audit to 1/auditShare of Limits.Scan, because it runs in every plan and rarely finds anything.
const auditShare = 32

// nodesPerRead is how many nodes of a pool cost about as much as reading one dispatcher.
const nodesPerRead = 4

// audit corrects placements that were right when they were made. Pins, labels, placement rules and loads can all change under
// a running dispatcher. Each plan looks at every pin and at some changefeeds, continuing from the cursor. It returns the
// number of dispatchers that it has read.
func (p *planner) audit() (read int) {
	p.auditPins()
	p.auditLimit()
	budget := max(1, p.in.Limits.Scan/auditShare)
	p.next.Audit = 0
	for row := range p.work() {
		if row.ID < p.from.Audit || row.Status != fsm.ChangefeedRunning {
			continue
		}
		if budget <= 0 {
			p.next.Audit = row.ID
			break
		}
		f := p.feedByID(row.ID)
		nodes := p.auditNodes(f)
		p.auditZones(f)
		if nodes > 1 && f.packed && p.optimizing() {
			rows := p.gather(f)
			read += rows
			budget -= rows
		}
		budget -= 1 + nodes
		if f.pool != nil {
			budget -= len(p.nodes) / nodesPerRead
		}
	}
	return read
}

func (p *planner) auditPins() {
	for _, row := range p.offPin() {
		from := p.nodeOf[row.Incarnation]
		if p.runsHere(row) && p.room() > 0 && p.movable(row) {
			p.relocate(row, from, "it is pinned to the destination")
		}
	}
}

// offPin returns the dispatchers of all fleets that run on a usable node other than that of their pin.
func (r *round) offPin() []fsm.Dispatcher {
	if r.misplaced != nil {
		return r.misplaced
	}
	r.misplaced = []fsm.Dispatcher{}
	for id, name := range r.in.View.Pins() {
		row, _ := r.in.View.Dispatcher(id)
		if from := r.nodeOf[row.Incarnation]; from != nil && from.name != name {
			r.misplaced = append(r.misplaced, row)
		}
	}
	return r.misplaced
}

// runsHere reports whether a dispatcher belongs to the planner's fleet.
func (p *planner) runsHere(row fsm.Dispatcher) bool {
	return p.feedOf(row).WorkerGroup() == p.group.Name
}

// auditLimit moves shards off the workers that have more than their group allows, which they do after the limit was lowered.
func (p *planner) auditLimit() {
	for _, n := range p.nodes {
		if p.group.MaxPerWorker > 0 && uint64(n.dispatchers) > n.capacity {
			p.vacateTo(n, int(n.capacity), "its worker has more shards than the group allows", func(*feed) bool { return true })
		}
	}
}

// auditNodes moves a changefeed off the nodes that are not eligible for it. It returns the number of nodes that run it.
func (p *planner) auditNodes(f *feed) int {
	nodes := 0
	for inc := range p.in.View.RunningIncarnations(f.ID) {
		nodes++
		// A draining node is being emptied anyway, and Input.Supports may know nothing about it.
		if n := p.nodeOf[inc]; n != nil && n.number >= 0 && !p.eligible(f, n) {
			p.vacate(n, "its owner is not eligible for the "+f.Noun(), func(other *feed) bool { return other == f })
		}
	}
	return nodes
}

// auditZones moves dispatchers from the fullest zone to the emptiest while they differ by more than one.
func (p *planner) auditZones(f *feed) {
	if f.Placement.SpreadBy == "" || p.paused {
		return
	}
	pool := p.pool(f)
	exhausted := make(map[*member]bool)
	budget := p.in.Limits.Scan
	for p.room() > 0 && p.ops.moves < int(p.meta.Policy.DrainAtOnce) && budget > 0 {
		from := pool.mostCrowded(exhausted)
		if from == nil {
			return
		}
		row, found := p.firstMovable(f, from.node, &budget)
		if !found {
			exhausted[from] = true
			continue
		}
		to := p.choose(row, isSplit(row))
		if to == nil || !p.joined(to.node) || pool.zones[to.zone].held+1 >= pool.zones[from.zone].held || !p.accepts(f, to) {
			return
		}
		p.move(row, from.node, to, fmt.Sprintf("the %s is not spread evenly by %s", f.Noun(), f.Placement.SpreadBy))
	}
}

// mostCrowded returns the busiest holder of the changefeed in the fullest zone, or nil if no zone has too many.
func (o *pool) mostCrowded(skip map[*member]bool) *member {
	var best *member
	fewest := o.fewestInZone()
	for i := range o.members {
		m := &o.members[i]
		held := o.zones[m.zone].held
		if m.held == 0 || skip[m] || held <= fewest+1 {
			continue
		}
		if best == nil || held > o.zones[best.zone].held || (held == o.zones[best.zone].held && m.pressure() > best.pressure()) {
			best = m
		}
	}
	return best
}

// firstMovable returns a dispatcher of the changefeed on the node that may be moved for an optimization.
func (p *planner) firstMovable(f *feed, n *node, budget *int) (fsm.Dispatcher, bool) {
	for row := range p.dispatchersOf(n, func(other *feed) bool { return other == f }) {
		if *budget == 0 {
			break
		}
		*budget--
		if p.movable(row) && p.cooledDown(row) && !p.pinned(row) {
			return row, true
		}
	}
	return fsm.Dispatcher{}, false
}

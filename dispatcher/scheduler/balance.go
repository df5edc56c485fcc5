package scheduler

import "github.com/weir-project/weir/fsm"

// balance moves dispatchers from the fullest node to the emptiest while their counts differ by more than the slack. Each
// move lowers the sum of squared counts, so balancing terminates and cannot oscillate.
func (p *planner) balance() {
	budget := p.in.Limits.Scan
	var exhausted []bool // nodes without a movable dispatcher
	for budget > 0 && p.room() > 0 && p.ops.moves < p.in.Limits.BalanceMoves {
		if exhausted == nil {
			exhausted = make([]bool, len(p.nodes))
		}
		from := lightest(p.nodes, func(n *node) (uint64, bool) { return ^n.projected(), !exhausted[n.number] })
		if from == nil || emptiest(p.nodes, from, p.slack()) == nil {
			return
		}
		row, to := p.pick(from, &budget)
		if to == nil {
			exhausted[from.number] = true
			continue
		}
		p.move(row, from.name, to)
		from.leaving++
	}
}

// emptiest returns the node with the fewest dispatchers, if it has more than slack fewer than from and can take one.
func emptiest(nodes []*node, from *node, slack uint64) *node {
	return lightest(nodes, func(n *node) (uint64, bool) {
		return n.projected(), n.free() && n.joined && n.projected()+slack < from.projected()
	})
}

// slack returns the tolerated difference between dispatcher counts.
func (p *planner) slack() uint64 {
	total := uint64(0)
	for _, n := range p.nodes {
		total += n.projected()
	}
	return max(p.in.Limits.BalanceSlack, total/uint64(len(p.nodes))*p.in.Limits.BalancePercent/100)
}

// pick returns a dispatcher to move, preferring one whose move spreads its group more evenly. The destination is nil if none
// is movable.
func (p *planner) pick(from *node, budget *int) (found fsm.Dispatcher, destination *node) {
	slack := p.slack()
	for row := range p.candidates(from.incarnation, func(nodes []*node) bool { return emptiest(nodes, from, slack) != nil }) {
		if *budget == 0 {
			break
		}
		*budget--
		if !p.movable(row) || !p.cooledDown(row) {
			continue
		}
		to := emptiest(p.feedOf(row).nodes, from, slack)
		if same := p.spread.of(p.groupOf(row)); same[from.number] > same[to.number] {
			return row, to
		}
		if destination == nil {
			found, destination = row, to
		}
	}
	return found, destination
}

package scheduler

import "github.com/weir-project/weir/fsm"

// balance evens out how many dispatchers nodes have, step by step: one from the fullest to the emptiest, for as long as
// these are further apart than the slack. Each step lowers the sum of squares of the counts, so that there is an end, and
// none can be undone by another one.
func (p *planner) balance() {
	looks := p.in.Limits.Scan
	var spent []bool // nodes that have nothing to give
	for looks > 0 && p.room() > 0 && p.ops.moves < p.in.Limits.BalanceMoves {
		if spent == nil {
			spent = make([]bool, len(p.nodes))
		}
		from := lightest(p.nodes, func(n *node) (uint64, bool) { return ^n.stays(), !spent[n.number] })
		if from == nil || emptiest(p.nodes, from, p.slack()) == nil {
			return
		}
		row, to := p.pick(from, &looks)
		if to == nil {
			spent[from.number] = true
			continue
		}
		p.move(row, from.name, to)
		from.leaving++
	}
}

// emptiest returns the node with the fewest dispatchers, if it has more than slack fewer than from and can take one.
func emptiest(nodes []*node, from *node, slack uint64) *node {
	return lightest(nodes, func(n *node) (uint64, bool) {
		return n.stays(), n.free() && n.joined && n.stays()+slack < from.stays()
	})
}

// slack is how far counts may be apart.
func (p *planner) slack() uint64 {
	total := uint64(0)
	for _, n := range p.nodes {
		total += n.stays()
	}
	return max(p.in.Limits.BalanceSlack, total/uint64(len(p.nodes))*p.in.Limits.BalancePercent/100)
}

// pick returns a dispatcher to move: one that leaves its kin more evenly spread if one is found, else the first that may
// be moved. The destination is nil if there is none.
func (p *planner) pick(from *node, looks *int) (found fsm.Dispatcher, destination *node) {
	slack := p.slack()
	for row := range p.candidates(from.incarnation, func(nodes []*node) bool { return emptiest(nodes, from, slack) != nil }) {
		if *looks == 0 {
			break
		}
		*looks--
		if !p.movable(row) || !p.settled(row) {
			continue
		}
		to := emptiest(p.feedOf(row).nodes, from, slack)
		if same := p.spread.of(p.kinOf(row)); same[from.number] > same[to.number] {
			return row, to
		}
		if destination == nil {
			found, destination = row, to
		}
	}
	return found, destination
}

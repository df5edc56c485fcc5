package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// loadMoves limits the load balancing moves per plan, because rates are only estimates.
const loadMoves = 4

// balanceLoad moves dispatchers from the busiest node to the idlest if that narrows the gap between their rates. It waits
// for rates to settle after other moves, and keeps counts within the slack so that balance does not undo its moves.
func (p *planner) balanceLoad() {
	l := p.in.Limits
	if p.in.Loads == nil || l.LoadSlack == 0 || l.BalanceMoves == 0 || p.ops.moves > 0 || !p.ratesSettled() {
		return
	}
	for range min(loadMoves, l.BalanceMoves) {
		slack := p.rateSlack()
		from := lightest(p.nodes, func(n *node) (uint64, bool) { return ^n.rate, n.rateKnown && !p.pinned(n, slack) })
		if p.room() == 0 || from == nil {
			return
		}
		row, rate, to := p.pickBusy(from)
		if to == nil {
			return
		}
		p.move(row, from.name, to)
		from.leaving++
		from.rate -= min(rate, from.rate)
		to.rate += rate
	}
}

// finishedScanLimit is how many recently finished operators are scanned for moves.
const finishedScanLimit = 256

// ratesSettled reports whether no move has finished within LoadSettleMS.
func (p *planner) ratesSettled() bool {
	budget := finishedScanLimit
	for op := range p.in.View.FinishedOperators() {
		if p.nowMS-op.EndedMS >= p.in.Limits.LoadSettleMS {
			return true
		}
		if budget--; budget == 0 || op.Kind == fsm.OpMove {
			return false
		}
	}
	return true
}

// pinned reports whether no clearly idler node supports any of the busiest dispatchers of n. Such a node must not keep
// the others from being balanced.
func (p *planner) pinned(n *node, slack uint64) bool {
	idler := func(to *node) bool { return to.rateKnown && to.rate+slack < n.rate }
	busiest := p.in.Loads.Busiest(n.incarnation)
	return len(busiest) > 0 && !slices.ContainsFunc(busiest, func(b Busy) bool {
		row, ok := p.in.View.Dispatcher(b.Dispatcher)
		return !ok || slices.ContainsFunc(p.feedOf(row).nodes, idler)
	})
}

func (p *planner) rateSlack() uint64 {
	total, known := uint64(0), uint64(0)
	for _, n := range p.nodes {
		if n.rateKnown {
			total, known = total+n.rate, known+1
		}
	}
	return max(p.in.Limits.LoadSlack, total/max(known, 1)*p.in.Limits.LoadPercent/100)
}

// pickBusy returns the dispatcher whose move to the idlest node that supports it narrows the gap between the two nodes
// most, and by more than an eighth. The destination is nil if there is none.
func (p *planner) pickBusy(from *node) (found fsm.Dispatcher, rate uint64, destination *node) {
	slack, rateSlack, best := p.slack(), p.rateSlack(), uint64(0)
	for _, b := range p.in.Loads.Busiest(from.incarnation) {
		row, there := p.in.View.Dispatcher(b.Dispatcher)
		if !there || row.Epoch != b.Epoch || row.Incarnation != from.incarnation || !p.movable(row) || !p.cooledDown(row) {
			continue
		}
		to := lightest(p.feedOf(row).nodes, func(n *node) (uint64, bool) { return n.rate, n.rateKnown && n.free() && n.joined })
		if to == nil || from.rate <= to.rate+rateSlack || to.projected()+2 > from.projected()+slack {
			continue
		}
		gap := from.rate - to.rate
		if gain := gap - min(gap, distance(gap, 2*b.Rate)); gain > max(best, gap/8) {
			found, rate, best, destination = row, b.Rate, gain, to
		}
	}
	return found, rate, destination
}

func distance(a, b uint64) uint64 { return max(a, b) - min(a, b) }

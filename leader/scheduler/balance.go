package scheduler

import (
	"cmp"
	"math"
	"slices"
)

// Balancing evens out pressure, which is a node's load divided by its weight. It works on one pair of nodes at a time:
//
//  1. Take the nodes from the highest pressure down, and pair each with a few idler nodes that are eligible for its work.
//  2. Leave a pair alone if both are within Limits.BalancePercent of their pool's mean. The threshold is relative and local,
//     so a large application does not switch off balancing for a small one.
//  3. Find a transfer: units that move to the idler node and, if none is small enough, units that move back (transfer.go).
//
// Every transfer lowers the higher pressure of its pair without raising the other to it. Sorted from the top, the list of all
// pressures therefore only decreases, and balancing ends under a steady load.

const (
	// idlePartners is how many of the idlest nodes are tried for each busy one. As many are tried among those with a higher
	// weight, because only they can relieve a node that has a single heavy dispatcher.
	idlePartners = 3
	// maxPartners also counts new workers, and the partners of the node's other changefeeds.
	maxPartners = 4 * idlePartners
	// urgentFactor is the multiple of the mean above which a node may give work to a node that has yet to restart. Without this
	// limit, a node that restarts forever would stop all balancing.
	urgentFactor = 1.75
	// rotateMS is how often the first node of a plan changes if there are too many for one plan.
	rotateMS = 1_000
	// scramble is the multiplier of Fibonacci hashing.
	scramble = 0x9E3779B97F4A7C15
)

// balancer holds the state of one round of balancing.
type balancer struct {
	*planner
	budget    int     // dispatchers that may still be read
	tolerance float64 // Limits.BalancePercent as a fraction
	byLoad    []*node // by ascending pressure at the start of the round
	returns   map[*node]stock
	// waiting holds the nodes that are needed for a transfer which awaits a check or a probe.
	waiting      map[*node]bool
	hasNewWorker bool
}

// balance returns the number of dispatchers that it has read.
func (p *planner) balance() int {
	if !p.optimizing() || !p.mayBalance() || p.room() == 0 || len(p.nodes) < 2 {
		return 0
	}
	b := &balancer{planner: p, budget: p.in.Limits.Scan, tolerance: float64(p.in.Limits.BalancePercent) / 100}
	idlest := slices.MinFunc(p.nodes, comparePressure)
	if !slices.ContainsFunc(p.nodes, func(n *node) bool { return b.apart(n, idlest) }) {
		return 0
	}
	b.byLoad = slices.SortedStableFunc(slices.Values(p.nodes), comparePressure)
	p.skipped = 0
	b.returns = make(map[*node]stock)
	b.waiting = make(map[*node]bool)
	b.hasNewWorker = slices.ContainsFunc(p.nodes, p.isNewWorker)
	// Nodes that cannot be relieved use up the budget. About every other search starts further down, so that they cannot starve
	// the rest. The time is scrambled because searches may come at regular intervals.
	skip := 0
	if turn := p.nowMS / rotateMS * scramble >> 32; turn%2 == 1 && p.in.View.DispatcherCount() > p.in.Limits.Scan {
		skip = int(turn / 2 % uint64(len(p.nodes)))
	}
	for i := range b.byLoad {
		if b.budget <= p.skipped || p.room() == 0 {
			break
		}
		b.relieve(b.byLoad[len(b.byLoad)-1-(i+skip)%len(b.byLoad)])
	}
	return p.in.Limits.Scan - b.budget + p.skipped
}

// mayBalance reports whether balancing may add moves now.
func (p *planner) mayBalance() bool {
	if p.isGroup() {
		return !p.paused && p.stopRoom() > 0
	}
	return !p.paused && p.ops.moves < p.in.Limits.BalanceMoves
}

func comparePressure(a, b *node) int { return cmp.Compare(a.pressure(), b.pressure()) }

// apart reports whether the pressures of two nodes differ by enough that a transfer might be needed.
func (b *balancer) apart(from, to *node) bool {
	if from.pressure() <= to.pressure()*(1+b.tolerance) {
		return false
	}
	weight := min(from.weight, to.weight)
	dispatchers := (float64(from.dispatchers)/from.weight - float64(to.dispatchers)/to.weight) * weight
	rate := (from.rate/from.weight - to.rate/to.weight) * weight
	slack := float64(b.in.Limits.BalanceSlack)
	if b.isGroup() { // idle shards weigh little, so a few more of them would let every ripple of the load cause moves
		slack = max(slack, b.tolerance*float64(to.dispatchers)/to.weight*weight)
	}
	return dispatchers > slack || rate > float64(b.in.Limits.LoadSlack)
}

// relieve proposes transfers from one node.
func (b *balancer) relieve(from *node) {
	if !b.mayBalance() {
		return
	}
	idlest := slices.IndexFunc(b.byLoad, func(n *node) bool { return !b.waiting[n] })
	if b.waiting[from] || !b.apart(from, b.byLoad[idlest]) {
		return
	}
	b.budget--
	partners := make(map[*feed][]pair)
	hasPartners := func(f *feed) bool {
		if _, known := partners[f]; !known {
			partners[f] = b.partnersFor(f, from)
		}
		return len(partners[f]) > 0
	}
	stock := b.stockOf(from, hasPartners)
	tried := make(map[*node]pair)
	for _, u := range stock.units {
		for _, pair := range partners[u.feed] {
			earlier, repeated := tried[pair.to]
			if (repeated && b.covers(earlier, pair.pool)) || len(tried) == maxPartners || b.moveRoom(pair.to) == 0 {
				continue
			}
			tried[pair.to] = pair
			t := b.findTransfer(pair, stock)
			if t == nil {
				continue
			}
			b.execute(t)
			if !b.isNewWorker(pair.to) { // several workers may have joined, and each needs its probe
				return
			}
		}
	}
}

// pair is a busy node and an idler one, as the pool of one changefeed sees them.
type pair struct {
	from, to *node
	pool     *pool
	level    float64 // the pressure that both should approach
	cold     bool    // every member of the pool is new
}

// newPair takes the pool's mean as the level. If both nodes are on the same side of it, it takes their own mean instead: a
// third node with work that cannot be moved must not make their difference look small.
func newPair(from, to *node, o *pool, mean float64, cold bool) pair {
	if mean <= to.pressure() || mean >= from.pressure() {
		mean = (from.load + to.load) / (from.weight + to.weight)
	}
	return pair{from: from, to: to, pool: o, level: mean, cold: cold}
}

// covers reports whether a pair's transfer may include the work of another pool. If that pool has a lower mean, it has idler
// members that the pair's pool lacks. Its work would fill the destination to the pair's level, and then have to move again.
func (b *balancer) covers(pair pair, other *pool) bool {
	return other.estimatedMean() >= pair.pool.estimatedMean()*(1-b.tolerance)
}

// partnersFor returns the nodes that should take some of a changefeed's work from a node, best first.
func (b *balancer) partnersFor(f *feed, from *node) []pair {
	if f.pool == nil {
		b.budget -= len(b.nodes) / nodesPerRead
	}
	pool := b.pool(f)
	mean := pool.mean()
	cold := b.coldStart(pool)
	if !cold && !from.rateKnown {
		return nil
	}
	return b.idlerMembers(f, from, mean, cold, cold || b.overloaded(from, mean))
}

// idlerMembers pairs a node with the idlest members of a pool, some heavier ones, and the preferred ones.
func (b *balancer) idlerMembers(f *feed, from *node, mean float64, cold, urgent bool) []pair {
	pool := b.pool(f)
	var partners []pair
	heavier := 0
	for _, to := range b.byLoad[:slices.Index(b.byLoad, from)] {
		m := pool.member(to)
		if m == nil {
			continue
		}
		isCandidate := len(partners) < idlePartners || (to.weight > from.weight && heavier < idlePartners)
		wanted := isCandidate || b.isPreferred(f, m, len(partners))
		pair := newPair(from, to, pool, mean, cold)
		if !wanted || !b.needsTransfer(pair) || !b.worthTrying(f, m) {
			continue
		}
		isEarly := !cold && !b.joined(to)
		b.awaitsProbe = b.awaitsProbe || (isEarly && b.isGroup())
		if isEarly && !urgent && len(partners) == 0 {
			return nil // the best destination will soon be ready, and other moves would have to be undone
		}
		if !b.mayReceive(pair, urgent) {
			continue
		}
		partners = append(partners, pair)
		if to.weight > from.weight {
			heavier++
		}
	}
	return partners
}

// isPreferred reports whether a member is worth trying beyond the idlest ones: it has a packed changefeed already, or is a new worker.
func (b *balancer) isPreferred(f *feed, m *member, partners int) bool {
	return (f.packed && m.held > 0) || (b.isNewWorker(m.node) && partners < maxPartners)
}

// overloaded reports whether a node is far above the mean for a reason other than one heavy dispatcher, which is heavy anywhere.
func (b *balancer) overloaded(n *node, mean float64) bool {
	heaviest := 0.0
	if b.in.Loads != nil {
		for _, busy := range b.in.Loads.Busiest(n.incarnation) {
			heaviest = max(heaviest, float64(busy.Rate))
		}
	}
	return n.pressure() > urgentFactor*max(mean, heaviest/n.weight)
}

// needsTransfer reports whether one of the nodes is outside the tolerance.
func (b *balancer) needsTransfer(pair pair) bool {
	distance := math.Max(pair.from.pressure()-pair.level, pair.level-pair.to.pressure())
	return distance > b.tolerance*pair.level && b.apart(pair.from, pair.to)
}

func (b *balancer) mayReceive(pair pair, urgent bool) bool {
	to := pair.to
	if !to.free() || b.waiting[to] {
		return false
	}
	// If a worker has registered under this leader, all its shards have come from others, whose rates that leader knows.
	rateKnown := to.rateKnown || (b.isGroup() && to.registeredAt > b.meta.BeganAt)
	return pair.cold || (b.joined(to) && rateKnown && (urgent || !b.restartsNext(to)))
}

package scheduler

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

const (
	// minGain is the fraction of the level by which a transfer must improve one of its nodes. A smaller gain is not worth an
	// interruption, and may be noise.
	minGain = 0.02
	// swapsPerPair limits the units of the busy node for which a swap is considered.
	swapsPerPair = 16
	// newNodeShare: a packed changefeed gets a further node only for at least 1/newNodeShare of Limits.PackRate.
	newNodeShare = 4
)

// transfer is a set of moves between the nodes of a pair.
type transfer struct {
	pair
	out, back []unit
	net       float64       // the load that the busy node loses
	crossing  map[*feed]int // net dispatchers that it loses, of each changefeed that is spread by a label
}

// findTransfer returns the moves that bring a pair closer to its level, or nil if none is worth making.
func (b *balancer) findTransfer(pair pair, stock stock) *transfer {
	from, to := pair.from, pair.to
	// even is the load whose move would make the pressures equal. Moving more than it takes to bring one of the two to the level
	// would only have to be passed on to a third node later.
	even := (from.load*to.weight - to.load*from.weight) / (from.weight + to.weight)
	step := b.tolerance / 2 * pair.level * min(from.weight, to.weight)
	want := min(even, max(step, min(from.load-pair.level*from.weight, pair.level*to.weight-to.load)))
	units := slices.DeleteFunc(slices.Clone(stock.units), func(u unit) bool {
		return !b.mayMove(&u, pair, from, to, even) || !b.covers(pair, b.pool(u.feed))
	})
	if slices.ContainsFunc(units, func(u unit) bool { return u.divides }) {
		want = max(want, min(even, b.packLimit(to)/2))
	}

	plain := &transfer{pair: pair}
	b.fill(plain, b.spreadFirst(units, pair), want, 1)
	expected := plain.net
	if len(plain.out) > 0 {
		expected += min(stock.unread, max(0, want-plain.net))
	}
	if !b.worthwhile(pair, expected) || pair.peak(plain.net) >= from.pressure() {
		return b.findSwap(pair, units, even)
	}
	// One unit that is too large, with a few in return, can take fewer moves than the many small ones that fit. A unit that
	// would overload a smaller node by itself stays, because it would soon have to move on.
	if len(plain.out) > 1 {
		large := slices.DeleteFunc(units, func(u unit) bool {
			return u.load <= want || (to.weight < from.weight && u.load > pair.level*to.weight)
		})
		if swap := b.findSwap(pair, large, even); swap != nil && swap.score() < plain.score() {
			return swap
		}
	}
	return plain
}

// findSwap returns the best transfer that consists of one unit which is too large by itself, and of units that come back.
func (b *balancer) findSwap(pair pair, units []unit, even float64) *transfer {
	var best *transfer
	var returns []unit
	for i, u := range units[:min(len(units), swapsPerPair)] {
		if u.load < minGain*pair.level*min(pair.from.weight, pair.to.weight) {
			break
		}
		if i == 0 {
			returns = b.returnsOf(pair)
		}
		t := &transfer{pair: pair}
		t.add(u, 1)
		b.fill(t, returns, u.load-even, -1)
		if !b.worthwhile(pair, t.net) || !b.keepsSpread(t) {
			continue
		}
		if best == nil || t.score() < best.score() {
			best = t
		}
	}
	return best
}

// returnsOf returns the units that the idler node of a pair can give back in a swap.
func (b *balancer) returnsOf(pair pair) []unit {
	if b.restartsNext(pair.from) {
		return nil
	}
	stock, known := b.returns[pair.to]
	if !known {
		stock = b.stockOf(pair.to, func(*feed) bool { return true })
		b.returns[pair.to] = stock
	}
	return slices.DeleteFunc(slices.Clone(stock.units), func(u unit) bool { return u.cooling || !b.mayMove(&u, pair, pair.to, pair.from, 0) })
}

// mayMove reports whether a unit may go from one node of a pair to the other. needed is the load that the pair should transfer.
func (b *balancer) mayMove(u *unit, pair pair, from, to *node, needed float64) bool {
	if b.taken[u.rows[0].ID] || (u.cooling && !b.waivesCooldown(u, pair, to)) {
		return false
	}
	if u.feed.pool == nil {
		b.budget -= len(b.nodes) / nodesPerRead
	}
	pool := b.pool(u.feed)
	m := pool.member(to)
	if m == nil || pool.member(from) == nil || !b.worthTrying(u.feed, m) {
		return false
	}
	if !u.divides || m.held > 0 {
		return true
	}
	return max(needed, u.load) >= b.packLimit(to)/newNodeShare && !b.fitsOnHolder(u)
}

// waivesCooldown reports whether a unit that has only just been placed may move to a new node, which that placement could not consider.
// During a rolling restart, the unit's node may be the next to leave instead.
func (b *balancer) waivesCooldown(u *unit, pair pair, to *node) bool {
	if pair.cold && b.isGroup() { // a worker is usable a moment after its registration, and the first gets every shard in less than that
		return true
	}
	isWelcome := pair.cold || (b.isNewWorker(to) && !b.restarting)
	return isWelcome && u.placedAt <= to.registeredAt
}

// fitsOnHolder reports whether a node that has some of the unit's changefeed already has less load than would justify another.
func (b *balancer) fitsOnHolder(u *unit) bool {
	return slices.ContainsFunc(b.pool(u.feed).members, func(m member) bool {
		return m.held > 0 && m.trust == trusted && m.load+u.load <= b.packLimit(m.node)
	})
}

// spreadFirst reorders units of equal load, so that those whose move spreads their table more evenly come first.
func (b *balancer) spreadFirst(units []unit, pair pair) []unit {
	spreads := func(u *unit) bool {
		if !isSplit(u.rows[0]) {
			return false
		}
		siblings := b.spread.of(b.spreadGroupOf(u.rows[0]))
		return siblings[pair.from.number] > siblings[pair.to.number]
	}
	units = slices.Clone(units)
	slices.SortStableFunc(units, func(x, y unit) int {
		switch {
		case x.load != y.load:
			return int(math.Copysign(1, y.load-x.load))
		case spreads(&x) == spreads(&y):
			return 0
		case spreads(&x):
			return -1
		default:
			return 1
		}
	})
	return units
}

// fill adds units, heaviest first, until their load is close to amount. direction is 1 for units of the busy node, and -1 for
// units that come back.
func (b *balancer) fill(t *transfer, units []unit, amount float64, direction int) {
	// The last few percent would take the most moves, because only small units fit.
	enough := minGain * t.level * min(t.from.weight, t.to.weight)
	trial := transfer{pair: t.pair, crossing: maps.Clone(t.crossing)}
	var picked []unit
	left := amount
	for _, u := range units {
		if left <= min(enough, amount/2) {
			break
		}
		if u.load <= left+min(enough, left/2) && b.mayCross(&trial, &u, direction) {
			trial.add(u, direction)
			picked = append(picked, u)
			left -= u.load
		}
	}
	for _, u := range withoutDust(picked, amount-left, enough) {
		t.add(u, direction)
	}
}

// withoutDust drops the lightest units as long as they add up to little, and the rest is enough.
func withoutDust(units []unit, total, enough float64) []unit {
	dust := 0.0
	for len(units) > 0 {
		dust += units[len(units)-1].load
		if dust > enough/2 || total-dust < enough {
			break
		}
		units = units[:len(units)-1]
	}
	return units
}

func (t *transfer) add(u unit, direction int) {
	if direction > 0 {
		t.out = append(t.out, u)
	} else {
		t.back = append(t.back, u)
	}
	t.net += float64(direction) * u.load
	if u.feed.Placement.SpreadBy != "" {
		if t.crossing == nil {
			t.crossing = make(map[*feed]int)
		}
		t.crossing[u.feed] += direction * len(u.rows)
	}
}

// mayCross reports whether the unit's changefeed is still spread evenly if the unit joins the transfer.
func (b *balancer) mayCross(t *transfer, u *unit, direction int) bool {
	pool := b.pool(u.feed)
	return pool.keepsSpread(pool.member(t.from), pool.member(t.to), t.crossing[u.feed]+direction*len(u.rows))
}

func (b *balancer) keepsSpread(t *transfer) bool {
	for f, net := range t.crossing {
		if pool := b.pool(f); !pool.keepsSpread(pool.member(t.from), pool.member(t.to), net) {
			return false
		}
	}
	return true
}

// peak returns the higher pressure of the pair after a net load has moved.
func (p pair) peak(net float64) float64 {
	return max((p.from.load-net)/p.from.weight, (p.to.load+net)/p.to.weight)
}

// worthwhile reports whether moving a net load lowers the pair's peak, and improves a node that is outside the tolerance by
// at least minGain.
func (b *balancer) worthwhile(p pair, net float64) bool {
	high, low := p.from.pressure(), p.to.pressure()
	fall := high - p.peak(net)
	rise := min((p.from.load-net)/p.from.weight, (p.to.load+net)/p.to.weight) - low
	margin := b.tolerance * p.level
	least := minGain * p.level
	return fall > 0 && ((high-p.level > margin && fall >= least) || (p.level-low > margin && rise >= least))
}

// score orders transfers by their result, and charges each move a little. Lower is better.
func (t *transfer) score() float64 {
	return t.peak(t.net) + float64(t.moves())*minGain/2*t.level
}

func (t *transfer) moves() int {
	moves := 0
	for _, u := range slices.Concat(t.out, t.back) {
		moves += len(u.rows)
	}
	return moves
}

// execute proposes as much of a transfer as the limits and the probes allow. Later plans see the result and continue from it.
func (b *balancer) execute(t *transfer) {
	if len(t.back) > 0 && !b.swapCanStart(t) {
		b.waiting[t.from] = true
		b.waiting[t.to] = true
		return
	}
	why := fmt.Sprintf("%s has a load of %.0f for each 100 of its weight, and %s has %.0f",
		t.from.name, t.from.pressure(), t.to.name, t.to.pressure())
	complete := b.moveUnits(t.out, t.from, t.to, why)
	complete = b.moveUnits(t.back, t.to, t.from, "it is swapped for a busier one, because "+why) && complete
	if !complete {
		b.waiting[t.to] = true
	}
}

// swapCanStart reports whether both directions of a swap can begin in this plan, because half a swap makes the pair worse.
// A swap that must balance two zones has to be complete.
func (b *balancer) swapCanStart(t *transfer) bool {
	ready := b.moveRoom(t.to) >= min(t.moves(), b.in.Limits.BalanceMoves, b.stopsAtOnce())
	for _, u := range t.out {
		ready = b.accepts(u.feed, b.pool(u.feed).member(t.to)) && ready
	}
	for _, u := range t.back {
		ready = b.accepts(u.feed, b.pool(u.feed).member(t.from)) && ready
	}
	return ready
}

// moveUnits reports whether it has proposed all moves.
func (b *balancer) moveUnits(units []unit, from, to *node, why string) bool {
	complete := true
	for _, u := range units {
		m := b.pool(u.feed).member(to)
		for _, row := range u.rows {
			if b.moveRoom(to) == 0 || !b.accepts(u.feed, m) {
				complete = false
				break
			}
			b.move(row, from, m, why)
		}
	}
	return complete
}

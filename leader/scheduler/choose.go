package scheduler

import (
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

// rank orders the members of a pool as destinations for one dispatcher. It packs these criteria into an integer, most
// important first, and lower is better:
//
//  1. The node has not failed the changefeed or this dispatcher. That is only a preference, because a dispatcher that is
//     broken itself fails everywhere.
//  2. Its zone holds the fewest of the changefeed's dispatchers.
//  3. During a rolling restart, it has restarted already and is not overloaded.
//  4. For a dispatcher that kills its nodes, it has the least other work to lose. For one that has failed otherwise, it is
//     the node that it came from, or else known to work. For one of a packed changefeed, it has the changefeed already and can carry more of it.
//  5. It has room for a start now. This comes last so that a busy moment does not decide a lasting placement.
//
// Among members of equal rank, the one with the lowest pressure wins, and then the first by name. For shards, shardPreference
// replaces the criteria that concern the dispatcher's failures, and winsTie the name.
type rank uint64

const (
	rankBusy       rank = 1
	rankAffinity   rank = 1 << 1
	rankRestart    rank = 1 << 32
	rankZone       rank = 1 << 33
	rankFailedHere rank = 1 << 34
	rankTrust      rank = 1 << 60
)

// During a rolling restart, a node that has restarted already takes work up to restartOverload times the mean of its pool, and
// beyond that only dispatchers that are negligible. The work would otherwise have to move again a moment later.
const restartOverload = 1.6

// choice holds what choose knows about a dispatcher.
type choice struct {
	cost     float64
	streak   streak
	failing  bool
	packed   bool
	siblings []uint64 // by node number; nil if they do not matter
	fewest   int      // dispatchers in the emptiest usable zone
	mean     float64  // the pool's pressure, during a rolling restart
	// For a shard, retried is streak.failedOn if it has failed repeatedly, and elsewhere means that this outweighs the load.
	retried   map[fsm.NodeName]int
	elsewhere bool
	// crashes is zero unless the shard is absent.
	crashes crashpolicy.Shard
	// urgent means that the shard's owner is shutting down, so its move cannot wait for a particular worker.
	urgent bool
	// needsProven is the result of startWasCanceled.
	needsProven bool
}

// choose returns the best destination for a dispatcher. It returns nil if there is none, or if the best has no room now. The
// parts of a split table avoid each other instead of being packed, because a table is split in order to use several nodes.
func (p *planner) choose(row fsm.Dispatcher, split bool) *member {
	f := p.feedOf(row)
	pool := p.pool(f)
	if name, pinned := p.in.View.Pin(row.ID); pinned {
		n, _ := p.in.View.Node(name)
		if m := pool.member(p.nodeOf[n.Incarnation]); m != nil && m.free() {
			return m
		}
		return nil
	}
	c := choice{
		cost: p.rateOf(row) + p.idle, streak: p.streakOf(row), failing: row.Failures > 0 && row.Phase == fsm.Absent,
		packed: f.packed && !split, fewest: pool.fewestInZone(), urgent: p.ownerIsLeaving(row),
	}
	if c.streak.length > 1 {
		c.retried, c.elsewhere = c.streak.failedOn, triesElsewhere(row)
	}
	if row.Phase == fsm.Absent {
		c.crashes, c.needsProven = p.crashesOf(row), p.startWasCanceled(row)
	}
	if split || (!f.packed && p.isTrigger(row)) {
		c.siblings = p.spread.of(p.spreadGroupOf(row))
	}
	if p.restarting {
		c.mean = pool.estimatedMean()
	}
	best := p.best(pool, &c, row)
	if best == nil || !best.free() {
		return nil
	}
	return best
}

func (p *planner) best(pool *pool, c *choice, row fsm.Dispatcher) *member {
	var best *member
	var bestRank rank
	var lowest float64
	ordinary := !c.failing && c.crashes.Strikes < 2 && !c.packed && len(pool.zones) == 1
	for i := range pool.members {
		m := &pool.members[i]
		if m.placements >= m.capacity || (m.incarnation == row.Incarnation && p.leaves(row)) {
			continue
		}
		r := p.standing(c, m)
		if !ordinary {
			r += p.preference(pool, c, m)
		}
		load := m.load + c.cost
		if c.siblings != nil {
			load += float64(c.siblings[m.number]) * c.cost
		}
		if p.restarting && (p.restartsNext(m.node) || c.overloads(m)) {
			r += rankRestart
		}
		if best == nil || r < bestRank || (r == bestRank && (load < lowest*m.weight || (load/m.weight == lowest && p.winsTie(c, m, best)))) {
			best = m
			bestRank = r
			lowest = load / m.weight
		}
	}
	return best
}

// standing returns the parts of a member's rank that come from its own record and its room.
func (p *planner) standing(c *choice, m *member) (r rank) {
	if !p.isGroup() || !p.overlooks(c, m) {
		r = rank(m.trust) * rankTrust
	}
	if c.needsProven && m.warms && !m.proven {
		r += rankFailedHere
	}
	if m.starts <= 0 {
		r += rankBusy
	}
	return r
}

// overlooks reports whether a worker's record does not matter for a shard.
func (p *planner) overlooks(c *choice, m *member) bool {
	stranded := c.elsewhere || (c.streak.length >= elsewhereEvery && c.retried[m.name] == 0)
	switch m.trust { //nolint:exhaustive // the other records always matter
	case waiting: // one failed move may have been a rare error, so it delays only further moves
		return !c.urgent
	case onProbation: // a stranded shard has nothing to lose, and telling suspects apart takes every worker
		return stranded || c.crashes.IgnoresProbation()
	case suspect, failsToLoad: // it may have been repaired, while the trusted workers have broken
		return stranded
	default:
		return false
	}
}

func (c *choice) overloads(m *member) bool {
	fair := c.mean * m.weight
	return m.load+c.cost > restartOverload*fair && c.cost > minGain*fair
}

// leaves reports whether a dispatcher's own node is ruled out. It is not for the children of a split.
func (p *planner) leaves(row fsm.Dispatcher) bool { return !p.taken[row.ID] }

// preference returns the parts of a member's rank that depend on the dispatcher.
func (p *planner) preference(pool *pool, c *choice, m *member) rank {
	var r rank
	if len(pool.zones) > 1 && pool.zones[m.zone].held > c.fewest {
		r = rankZone
	}
	if p.isGroup() {
		return r + p.shardPreference(c, m)
	}
	r += rank(c.streak.failedOn[m.name]) * rankFailedHere
	switch {
	case c.streak.killsNodes:
		r += rank(max(0, m.dispatchers-m.held)) * rankAffinity
	case c.failing && m.name == c.streak.origin: // going back restores the balance from before the move
	case c.failing && (m.proven || (c.packed && m.held > 0)):
		r += rankAffinity
	case c.failing:
		r += 2 * rankAffinity
	case c.packed && (m.held == 0 || m.share+c.cost > p.packLimit(m.node)):
		r += p.packingRank(c, m)
	}
	return r
}

// shardPreference leaves most restarts of a shard to the load, so that errors do not unbalance its group.
func (p *planner) shardPreference(c *choice, m *member) rank {
	switch {
	case c.failing && !c.elsewhere && m.lacksAction: // only a worker with the action can pass a barrier again; see fsm/group_markers.go
		return 2 * rankFailedHere
	case c.streak.length == 1 && c.streak.origin != "" && c.streak.ranMS < longRunMS && m.name != c.streak.origin:
		return rankFailedHere // the move has failed, and the shard is known to work where it came from
	case c.elsewhere:
		return rank(c.retried[m.name]) * rankFailedHere
	case c.streak.length >= elsewhereEvery && c.retried[m.name] > 0: // a worker that fails every shard has the lowest load
		return rankFailedHere
	case c.crashes.Strikes > 1:
		return rank(p.rivalsOn(m.node, c.crashes.Strikes)) * rankFailedHere
	default:
		return 0
	}
}

// packingRank ranks a member that lacks a packed changefeed or has enough of it. An idle dispatcher does not justify another
// node, even if the changefeed is busy, unless idle dispatchers alone fill the present ones.
func (p *planner) packingRank(c *choice, m *member) rank {
	if m.held > 0 && c.cost == p.idle && float64(m.held+1)*p.idle <= p.packLimit(m.node) {
		return 0
	}
	return rankAffinity
}

// fewestInZone returns how many of the changefeed's dispatchers the emptiest usable zone holds.
func (o *pool) fewestInZone() int {
	fewest := -1
	for _, z := range o.zones {
		if z.usable && (fewest < 0 || z.held < fewest) {
			fewest = z.held
		}
	}
	return max(fewest, 0)
}

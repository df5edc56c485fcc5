package scheduler

import (
	"math"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// A move stops a shard before it is known to work at its destination. Moving everything at once would let one broken worker stop much of
// a group, and a fixed rate would be slow for every healthy one. Joins, drains and resizes are therefore paced by evidence:
//
//  1. A worker that runs nothing gets one shard, the probe, and more only once that works (trust.go).
//  2. From then on, it may have as many arrivals under way as it has had successful ones. That number doubles with each round of moves,
//     and falls back to one when a shard fails there.
//  3. At most a tenth of the group's shards, or one, is stopped by these moves at a time.
//
// Changefeeds share the probe, and otherwise have fixed limits, because each start of a dispatcher is work for its source and its sink.

const (
	// stoppedShare is the divisor of rule 3.
	stoppedShare = 10
	// warmUpsAtOnce limits the moves for balance and the steps of a resize that warm up, unless rule 3 allows more. Each keeps the state of
	// its keys twice. A step then stops its shards by itself, so rule 3 can only delay the beginning of further ones.
	warmUpsAtOnce = 16
	// workerJoinMS is how long balancing, which can wait, leaves a new worker alone. A release that crashes 3 s after its start shows all
	// the evidence of a healthy one until then, and each shard that it had would wait for a lease.
	workerJoinMS = 3_500
)

// windowRoom returns how many more arrivals rule 2 allows on a node. A dry run assumes that they all succeed.
func (p *planner) windowRoom(n *node) int {
	if !p.isGroup() || p.in.DryRun {
		return math.MaxInt
	}
	return max(1, p.successesOn(n)) - p.ops.arrivals[n.incarnation]
}

// successesOn counts the node's running placements that have begun since its last failure.
func (p *planner) successesOn(n *node) int {
	running := int(p.in.View.Load(n.incarnation).Set)
	failedAt := p.past.failedAt[n.name]
	if failedAt < n.registeredAt {
		return running
	}
	if n.successes == nil {
		n.successes = new(0)
		for row := range p.in.View.DispatchersOn(n.incarnation) {
			if row.Phase == fsm.Running && row.PlacedAt > failedAt {
				*n.successes++
			}
		}
	}
	return *n.successes
}

// stopsAtOnce is the limit of rule 3.
func (p *planner) stopsAtOnce() int {
	if !p.isGroup() {
		return math.MaxInt
	}
	return max(1, p.shards/stoppedShare)
}

// stopRoom returns how many more shards rule 3 lets the plan move.
func (p *planner) stopRoom() int {
	return max(0, p.stopsAtOnce()-p.ops.stopped-int(math.Ceil(p.ops.stoppedKeys*float64(p.shards))))
}

// mayDrainTo reports whether a drain may move one more shard to a node. If that warms up first, rule 3 applies to the handover instead.
func (p *planner) mayDrainTo(to *node) bool {
	return to.warms || min(p.stopRoom(), p.windowRoom(to)) > 0
}

// hasRoomForStep reports whether a resize may begin a step with a share of the keys. Its shards differ in size, so their number would
// mislead. A step cannot be divided, so a large one runs alone.
func (p *planner) hasRoomForStep(keys float64) bool {
	const limit = 1.0/stoppedShare + 1e-9 // the shares are rounded
	stopped := p.ops.stoppedKeys + float64(p.ops.stopped)/float64(max(p.shards, 1))
	mayStop := stopped == 0 || stopped+keys <= limit
	mayWarmUp := p.ops.reshards < warmUpsAtOnce || p.ops.reshardedKeys+keys <= limit
	return p.room() > 0 && mayStop && mayWarmUp && slices.ContainsFunc(p.nodes, func(n *node) bool { return p.windowRoom(n) > 0 })
}

// isNewWorker reports whether the node is a worker that may still be waiting for its first share of the shards.
func (p *planner) isNewWorker(n *node) bool { return p.isGroup() && n.ageMS < p.in.Limits.ColdStartMS }

// joined reports whether the node has lived for long enough to get moves that can wait.
func (p *planner) joined(n *node) bool { return n.ageMS >= p.joinMS() }

// joinMS is not shortened while a worker has just shut down or is silent. A new one may be its replacement, and get shards anyway.
func (p *planner) joinMS() uint64 {
	if mayReplace := p.restarting || p.lacksOwner; mayReplace || !p.isGroup() {
		return p.in.Limits.JoinMS
	}
	return min(p.in.Limits.JoinMS, workerJoinMS)
}

// optimizing reports whether moves that are not necessary, for balance and for gathering, are switched on.
func (p *planner) optimizing() bool {
	return p.in.Limits.BalanceMoves > 0 && (!p.meta.Policy.Scheduling.BalanceOff || p.in.DryRun)
}

// moveRoom returns how many more such moves to a node the plan may propose. Those for load are damped by a budget. A worker's first
// share is not, unless a user has set that budget.
func (p *planner) moveRoom(to *node) int {
	room := min(p.room(), p.windowRoom(to))
	switch {
	case !p.isGroup():
		room = min(room, p.in.Limits.BalanceMoves-p.ops.moves)
	case to.warms:
		room = min(room, max(warmUpsAtOnce, p.stopsAtOnce())-p.ops.moves)
	default:
		room = min(room, p.stopRoom())
	}
	if room > 0 && p.hasBudgetFor(to) {
		room = min(room, p.in.Limits.MovesPerMinute-p.recentMoves()-p.ops.moves)
	}
	return max(0, room)
}

// hasBudgetFor exempts the start of a group even from a user's budget, because its first worker has usually received every shard.
func (p *planner) hasBudgetFor(to *node) bool {
	isExempt := p.isNewWorker(to) && (p.meta.Policy.Scheduling.MovesPerMinute == 0 || !p.established)
	return p.in.Limits.MovesPerMinute > 0 && !isExempt
}

const (
	// finishedPerPlan limits the finished operators that one plan scans to count the moves of the last minute.
	finishedPerPlan = 4_096
	minuteMS        = 60_000
)

// recentMoves counts the scheduler's moves within the fleet that have finished within the last minute.
func (p *planner) recentMoves() int {
	if p.finishedMoves != nil {
		return p.finishedMoves[p.fleet]
	}
	p.finishedMoves = make(map[*fleet]int)
	budget := finishedPerPlan
	for op := range p.in.View.FinishedOperators() {
		if budget == 0 || p.nowMS-op.EndedMS >= minuteMS {
			break
		}
		budget--
		if op.Kind == fsm.OpMove && op.By == By {
			p.finishedMoves[p.fleetOf(op.Changefeed)]++
		}
	}
	return p.finishedMoves[p.fleet]
}

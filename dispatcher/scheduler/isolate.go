package scheduler

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// A shard that kills its process takes the worker's other shards with it, for a lease each time. The state counts the crashes of
// each shard (fsm.ShardCrashes), and this file arranges for those counts to single out the guilty one:
//
//  1. After one crash, the shards are placed like any others.
//  2. After two in a row, they go to different workers.
//  3. After three, a worker takes only some of them until those have outlived their last run. That works with one worker too.
//  4. A shard with a higher count than all others in its crash is isolated. It is retried on a worker that is kept free.

// maxHoldMS is the longest that a suspect waits for its turn. It may well be healthy.
const maxHoldMS = 8_000

// vacateMS is how long a shard that fails with errors waits for the other shards to leave its next worker.
const vacateMS = 1_000

// registrationMS is how long a worker may take to register once its name is free.
const registrationMS = 1_000

// crashesOf returns the crashes of which a shard has not been cleared.
func (p *planner) crashesOf(row fsm.Dispatcher) fsm.ShardCrashes {
	if !p.shardPolicies {
		return fsm.ShardCrashes{}
	}
	shard, _ := p.in.View.Table(row.Table)
	return p.in.View.CrashesInDoubt(&shard, &row, p.nodeOf[row.Incarnation] != nil)
}

// suspectsOn returns how many shards on a worker have been in at least the given number of crashes, and are not cleared yet.
func (p *planner) suspectsOn(n *node, crashes uint32) (suspects int) {
	for count, shards := range p.crashCounts(n) { // the sum does not depend on the order
		if count >= crashes {
			suspects += shards
		}
	}
	return suspects
}

// crashCounts returns the number of a worker's shards by their number of crashes.
func (p *planner) crashCounts(n *node) map[uint32]int {
	if n.crashCounts == nil {
		n.crashCounts = make(map[uint32]int)
		for row := range p.in.View.DispatchersOn(n.incarnation) {
			n.crashCounts[p.crashesOf(row).Count]++
		}
	}
	return n.crashCounts
}

// awaitsWave reports whether an absent shard must let the suspects on its destination run first. The suspects are divided among as
// many waves as fit into maxHoldMS. Even two tell them apart, unless the crash would come only after the second has started.
func (p *planner) awaitsWave(row fsm.Dispatcher, c fsm.ShardCrashes, to *member) bool {
	if c.Count < fsm.RepeatedCrashes || !c.Prompt() || p.nowMS-row.PhaseMS >= maxHoldMS || !p.wasLost(row) {
		return false
	}
	parts := len(p.nodes) * (1 + max(1, int(maxHoldMS/max(c.ProofMS, 1))))
	return p.suspectsOn(to.node, c.Count) >= (int(c.Suspects)+parts-1)/parts
}

// wasLost reports whether an absent shard's last placement ended with its worker. After any other end, it has no reason to wait.
func (p *planner) wasLost(row fsm.Dispatcher) (lost bool) {
	for r := range p.in.View.History(row.ID) {
		lost = r.Lost()
	}
	return lost
}

// isolation is the state of planner.isolate.
type isolation struct {
	*planner
	workers *pool
	hosted  map[*node]int // isolated shards
	absent  []fsm.Dispatcher
}

// isolate retries the group's isolated shards, and keeps the other shards away from them. It must run before those are placed.
func (p *planner) isolate() {
	i := p.reserveWorkers()
	if i == nil {
		return
	}
	for _, row := range i.absent {
		if p.room() > 0 && p.placeable(row) {
			i.retry(row)
		}
		p.taken[row.ID] = true
	}
	for j := range i.workers.members {
		if m := &i.workers.members[j]; m.trust == reserved && i.others(m) > 0 {
			p.vacate(m.node, "its worker is needed for a shard that kills its workers", func(*feed) bool { return true })
		}
	}
}

// reserveWorkers reserves the workers that run isolated shards, or else an empty one. It returns nil if no shard is isolated. A pin
// overrides the isolation.
func (p *planner) reserveWorkers() *isolation {
	var i *isolation
	for _, row := range p.in.View.IsolatedShards(p.group.ID) {
		if p.group.Status != fsm.ChangefeedRunning || !p.crashesOf(row).Isolated() || p.pinned(row) || p.parked(row) {
			continue
		}
		if i == nil {
			i = &isolation{planner: p, workers: p.pool(p.feedByID(p.group.ID)), hosted: make(map[*node]int)}
		}
		if m := i.workers.member(p.nodeOf[row.Incarnation]); m != nil {
			i.hosted[m.node]++
			i.reserve(m)
		} else if row.Phase == fsm.Absent {
			i.absent = append(i.absent, row)
		}
	}
	if i == nil {
		return nil
	}
	if m := i.emptiest(0, nil); m != nil && len(i.hosted) == 0 && i.others(m) == 0 {
		i.reserve(m)
	}
	slices.SortStableFunc(i.absent, func(a, b fsm.Dispatcher) int {
		return cmp.Or(cmp.Compare(a.PhaseMS, b.PhaseMS), cmp.Compare(p.crashesOf(a).Count, p.crashesOf(b).Count))
	})
	return i
}

// spare reports whether the healthy shards can do without a worker.
func (i *isolation) spare(m *member) bool {
	safeMS := i.doomedMS()
	if m.ageMS < safeMS { // it is no safer than the others
		safeMS = 0
	}
	return slices.ContainsFunc(i.workers.members, func(other member) bool {
		return other.node != m.node && other.trust <= waiting && other.ageMS >= safeMS
	})
}

func (i *isolation) reserve(m *member) {
	if i.spare(m) {
		m.trust, m.proven = max(m.trust, reserved), false
	}
}

// hasHealthyShards reports whether the group has a shard that is not isolated.
func (i *isolation) hasHealthyShards() bool {
	for _, row := range i.in.View.Shards(i.group.ID) {
		if !i.crashesOf(row).Isolated() {
			return true
		}
	}
	return false
}

// others returns the number of shards on a worker that are not isolated, including those that are still stopping.
func (i *isolation) others(m *member) int { return int(m.placements) - i.hosted[m.node] }

// emptiest returns the worker of at least a given age on which a crash would do the least harm. Suspects come last, and before them
// the workers that are known to crash without shards, because the shard could not prove itself there. They are not ruled out: there
// may be no others. failedOn is streak.failedOn, if the shard's own failures outweigh all that.
func (i *isolation) emptiest(minAgeMS uint64, failedOn map[fsm.NodeName]int) (best *member) {
	doomedMS := min(i.group.WorkerCrashes.DoomedMS(i.nowMS), i.probationMS())
	doubt := func(m *member) trust {
		switch {
		case m.trust >= suspect:
			return m.trust
		case m.ageMS < doomedMS:
			return onProbation
		default:
			return trusted
		}
	}
	for j := range i.workers.members {
		m := &i.workers.members[j]
		if m.ageMS < minAgeMS {
			continue
		}
		if best == nil || cmp.Or(
			cmp.Compare(failedOn[m.name], failedOn[best.name]),
			cmp.Compare(doubt(m), doubt(best)),
			cmp.Compare(m.dispatchers-i.hosted[m.node], best.dispatchers-i.hosted[best.node]),
			cmp.Compare(i.hosted[m.node], i.hosted[best.node]),
			cmp.Compare(i.busyWorkers[m.host], i.busyWorkers[best.host]),
			cmp.Compare(best.ageMS, m.ageMS),
		) < 0 {
			best = m
		}
	}
	return best
}

// retry starts an isolated shard if its time has come. It empties a worker first if none is empty.
func (i *isolation) retry(row fsm.Dispatcher) {
	switch to := i.emptiest(0, nil); {
	case to == nil:
	case i.wasLost(row):
		i.retryAfterCrash(row, to)
	default:
		i.restart(row, to)
	}
}

// restart places an isolated shard whose last worker has survived it. A worker that fails every shard is soon the emptiest, so a
// shard that keeps failing must try the others, like any shard. It does not during an outage, when no other worker works either.
func (i *isolation) restart(row fsm.Dispatcher, emptiest *member) {
	if s := i.streakOf(row); s.length > 1 && triesElsewhere(row) {
		if to := i.emptiest(0, s.failedOn); to != emptiest && (to.dispatchers == i.hosted[to.node] || i.hasLastingWork(to.node)) {
			i.startApart(row, to, to.placements == 0 || i.nowMS-row.PhaseMS >= maxShardBackoffMS+vacateMS)
			return
		}
	}
	i.startApart(row, emptiest, true)
}

func (i *isolation) retryAfterCrash(row fsm.Dispatcher, to *member) {
	c, waitedMS := i.crashesOf(row), i.nowMS-row.PhaseMS
	if older := i.emptiest(i.doomedMS(), nil); i.crashesWithout(row, c) && older != nil && older.trust < suspect {
		i.startApart(row, older, true)
		return
	}
	minAgeMS := i.minAgeMS(c, to)
	// If the empty worker is younger than the wait while young workers crash, its predecessor has done so without the shard.
	if to.ageMS < min(minAgeMS, i.doomedMS()) && waitedMS >= maxHoldMS && to.ageMS+registrationMS < waitedMS {
		if older := i.emptiest(minAgeMS, nil); older != nil && older.trust < suspect {
			to = older
		}
	}
	// Isolated shards that must share a worker take turns, so that a healthy one is cleared before the next can kill it.
	switch {
	case i.hosted[to.node] > 0 && waitedMS < maxHoldMS:
		return
	case i.hosted[to.node] == 0 && len(i.absent) > 1:
		minAgeMS = 0
	}
	risk := i.riskOn(to)
	dueMS := risk.delayMS(c)
	// A shard that is probably healthy waits at most maxHoldMS. If its crash comes late, the worker can be emptied after the start.
	urgent := dueMS < maxHoldMS && (waitedMS >= maxHoldMS || (!c.Prompt() && to.ageMS >= minAgeMS))
	if urgent || (waitedMS >= dueMS && to.ageMS >= minAgeMS) {
		i.startApart(row, to, urgent || (to.placements == 0 && risk != risksAllShards) || waitedMS >= dueMS+maxHoldMS)
	}
}

// crashesWithout reports whether a bad release explains the little evidence against a shard: since its loss, another worker has crashed at
// the usual age without it. The shard would then die on any young worker, so it needs one that has passed that age.
func (i *isolation) crashesWithout(row fsm.Dispatcher, c fsm.ShardCrashes) bool {
	workers := &i.group.WorkerCrashes
	var lostWith fsm.NodeName
	for r := range i.in.View.History(row.ID) {
		lostWith = r.Node
	}
	return c.SingledOut == 1 && workers.LastWasUsual(i.nowMS) && workers.LastMS >= row.PhaseMS && workers.Last != lostWith &&
		i.oldestMS() >= workers.UsualEndMS(i.nowMS)
}

// startApart reserves a worker, which makes its other shards leave. If now is true, it starts the isolated shard there too.
func (i *isolation) startApart(row fsm.Dispatcher, to *member, now bool) {
	i.reserve(to)
	if now && to.free() {
		i.start(row, to, "it has killed workers, and is retried apart from the other shards")
		i.hosted[to.node]++
	}
}

// minAgeMS returns how old a worker must be for its crash to be evidence against the shard. One that has only just started may be
// about to crash by itself. If the workers keep crashing at one age, a crash is evidence only if it comes clearly before or after
// that age. Retries that always began at the same age would produce such crashes, and never tell the shard from a bad release.
func (i *isolation) minAgeMS(c fsm.ShardCrashes, to *member) (ageMS uint64) {
	if c.Prompt() {
		ageMS = min(c.ProofMS, maxHoldMS)
	}
	switch workers := &i.group.WorkerCrashes; {
	case workers.UsualEndMS(i.nowMS) == 0:
		return ageMS
	case workers.IsEarly(to.ageMS + c.RanMS + registrationMS):
		return 0
	default:
		return max(ageMS, workers.UsualEndMS(i.nowMS))
	}
}

// risk is what a retry of an isolated shard may cost.
type risk uint8

const (
	risksEmptyWorker risk = iota
	risksBusyWorker       // its shards are interrupted by a move, and may miss the worker afterwards
	risksAllShards        // the healthy shards have no other worker
)

func (i *isolation) riskOn(m *member) risk {
	switch {
	case !i.spare(m) && i.hasHealthyShards():
		return risksAllShards
	case i.others(m) > 0:
		return risksBusyWorker
	default:
		return risksEmptyWorker
	}
}

// delayMS returns how long an isolated shard waits after a crash. Workers that are lost for other reasons can single out a healthy
// shard, but hardly several times in the same way, so the long delays begin only then. Even the first retry on a busy worker waits
// a moment for the crashed one to return.
func (r risk) delayMS(c fsm.ShardCrashes) uint64 {
	delays := map[risk][]uint64{
		risksEmptyWorker: {0, 0, 0, 10_000, 20_000, 28_000},
		risksBusyWorker:  {3_000, 3_000, 3_000, 30_000, 120_000, 600_000},
		risksAllShards:   {3_000, 30_000, 120_000, 600_000},
	}[r]
	crashes := int(c.SingledOut)
	if !c.Prompt() && r != risksAllShards { // late crashes are weaker evidence
		crashes--
	}
	return delays[min(max(crashes, 1), len(delays))-1]
}

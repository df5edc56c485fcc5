package scheduler

import (
	"iter"
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

// Plan is the result of one scheduling round.
type Plan struct {
	// Proposals are complete except for the term, which the proposer sets.
	Proposals []fsm.Proposal
	// Reasons has one sentence for each proposal.
	Reasons []string
	// Checks are the routes that must be checked before further moves can be proposed.
	Checks []Route
	// Next is where the next plan should start.
	Next Cursor
}

// Make runs every policy once for each fleet, within the limits.
func Make(in Input) Plan {
	if in.View.HoldLeftMS() > 0 { // nothing runs, and nothing may be placed yet
		return Plan{Next: in.From}
	}
	return newRound(in).plan()
}

func (p *planner) plan() {
	p.repair()
	p.undoResize()
	if p.isGroup() {
		p.isolate()
	}
	p.placeAbsent()
	p.steerWarmUps()
	if p.ops.overflow {
		return
	}
	p.supplyActor()
	p.evacuate()
	if p.ops.reshards == 0 && !p.postponesOptimizations() { // a split or a merge is about to change the loads
		p.optimize()
	}
	if !p.isGroup() {
		p.split()
		p.merge()
	} else if !p.awaitsBarrier() {
		p.resize()
	}
}

// The search for optimizations rests for restPerReadMS per dispatcher that it has read in vain, and at most for maxRestMS.
const (
	restPerReadMS = 5
	maxRestMS     = 10_000
)

// busyProposals is the number of urgent proposals at which a plan does not optimize.
const busyProposals = 128

// optimize runs the policies that are not urgent. A cluster is often as balanced as it can be without looking so, for example
// because one table outweighs all others. Finding that out in every plan would keep the leader busy for nothing.
func (p *planner) optimize() {
	isResting := p.nowMS < p.from.RestUntilMS && p.from.RestUntilMS <= p.nowMS+maxRestMS
	if isResting && p.from.RestMembers == p.members {
		return
	}
	if len(p.proposals) >= busyProposals {
		return // the loads are about to change too much
	}
	read := p.audit() + p.balance()
	if p.isGroup() {
		p.spreadHosts()
	}
	p.next.RestUntilMS, p.next.RestMembers = 0, 0
	if read > 0 && len(p.proposals)+len(p.wanted)+p.ops.moves == 0 && !p.awaitsProbe {
		p.next.RestUntilMS, p.next.RestMembers = p.nowMS+min(uint64(read)*restPerReadMS, maxRestMS), p.members
	}
}

// planner plans one fleet. It is updated as if each proposal had been admitted.
type planner struct {
	*round
	*fleet
	from    Cursor
	left    int // proposals that still fit into the round
	slots   int // operators that may still be admitted
	past    *past
	crashes *crashpolicy.Assessment
	spread  spread
	feeds   map[fsm.ChangefeedID]*feed
	tables  map[fsm.TableID]*feed
	taken   map[fsm.DispatcherID]bool // dispatchers that this plan moves, splits, merges or places out of turn
	next    Cursor
	scanned int // absent dispatchers scanned
	// interrupted is the share of a service's keys that the plan hands over.
	interrupted float64
	skipped     int // dispatchers and changefeeds that dispatchersOf has passed over
	// absent is the number of absent shards, or 0 until it is first needed.
	absent uint64
	// awaitsProbe means that a move is waiting for a new node to prove itself, so the search for it was not in vain.
	awaitsProbe bool
	// hasWarmUpFailures saves the lookups of those records in a group that has none.
	hasWarmUpFailures bool
	steps             []fsm.ResizeStep // see resizeSteps
	// holdsNewcomers is the result of awaitsWatermark, or nil until it is first needed.
	holdsNewcomers *bool

	proposals []fsm.Proposal
	reasons   []string
	wanted    []Route
}

func (r *round) planner(f *fleet) *planner {
	from := r.in.From.of(f)
	p := &planner{
		round: r, fleet: f, from: from, next: from, left: r.in.Limits.Round, slots: r.freeSlots(),
		past: r.pastOf(f), crashes: crashpolicy.Assess(r.in.View, &f.group), spread: newSpread(r.in, f.nodes),
		feeds: make(map[fsm.ChangefeedID]*feed), tables: make(map[fsm.TableID]*feed), taken: make(map[fsm.DispatcherID]bool),
	}
	for range r.in.View.WarmUpFailures(f.group.ID) {
		p.hasWarmUpFailures = true
		break
	}
	for _, m := range f.ops.running {
		p.anticipate(m)
	}
	p.inferRestarts()
	return p
}

// work yields the fleet's changefeeds, oldest first, or its group.
func (p *planner) work() iter.Seq[fsm.Changefeed] {
	if p.isGroup() {
		return slices.Values([]fsm.Changefeed{p.group.Changefeed})
	}
	return p.in.View.Changefeeds()
}

// room returns how many more operators the plan may request.
func (p *planner) room() int { return min(p.left, p.slots) }

func (p *planner) propose(c fsm.Command, why string) {
	p.proposals = append(p.proposals, fsm.Proposal{By: By, Command: c})
	p.reasons = append(p.reasons, why)
	p.left--
}

func (p *planner) admit(req *fsm.AdmitOperator, why string) {
	p.propose(req, why)
	p.slots--
}

// assign accounts for a dispatcher that is about to start on a node.
func (p *planner) assign(row fsm.Dispatcher, to *member, rate float64) {
	if !p.isGroup() { // a shard has no siblings
		p.spread.add(p.spreadGroupOf(row), to.node)
	}
	if count := p.crashesOf(row).Strikes; count > 1 {
		p.strikeCounts(to.node)[count]++
	}
	to.placements++
	to.starts--
	p.adjust(to.node, 1, rate)
	if to.hasTrialShard() { // one plan can place many shards
		to.distrust(onProbation)
	}
	p.pool(p.feedOf(row)).count(to, 1, rate+p.idle)
}

// move proposes a move of a running dispatcher.
func (p *planner) move(row fsm.Dispatcher, from *node, to *member, why string) {
	p.admit(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: row.ID, From: from.name, To: to.name, ExpectEpoch: row.Epoch}, why)
	p.taken[row.ID] = true
	p.ops.moves++
	p.ops.countArrival(to.incarnation)
	if !to.warms {
		p.ops.stopped++
	}
	if !to.proven {
		to.probed = true
		to.probing = true
	}
	rate := p.rateOf(row)
	p.assign(row, to, rate)
	p.adjust(from, -1, -rate)
	pool := p.pool(p.feedOf(row))
	if origin := pool.member(from); origin != nil {
		pool.count(origin, -1, -rate-p.idle)
	}
}

// rateOf returns a dispatcher's rows per second, or 0 if they are not known.
func (p *planner) rateOf(row fsm.Dispatcher) float64 {
	if p.in.Loads == nil {
		return 0
	}
	rate, _ := p.in.Loads.Rate(row)
	return float64(rate)
}

// movable reports whether Apply would admit a move, split or merge of the dispatcher.
func (p *planner) movable(row fsm.Dispatcher) bool {
	if row.Phase != fsm.Running || row.Slot != 0 || row.Leaving || p.taken[row.ID] {
		return false
	}
	if (p.in.Skip != nil && p.in.Skip(row)) || p.crashesOf(row).Isolated() || p.awaitsWarmUpRetry(row) {
		return false
	}
	f := p.feedOf(row)
	return f.Status == fsm.ChangefeedRunning && !slices.Contains(f.writers, fsm.Pair{Dispatcher: row.ID, Epoch: row.Epoch})
}

func (p *planner) pinned(row fsm.Dispatcher) bool {
	_, pinned := p.in.View.Pin(row.ID)
	return pinned
}

// undisturbed reports whether a dispatcher is settled, and not in the middle of a long write.
func (p *planner) undisturbed(row fsm.Dispatcher) bool { return p.settled(row) && !p.inLongWrite(row) }

func (p *planner) inLongWrite(row fsm.Dispatcher) bool {
	return p.in.InLongWrite != nil && p.in.InLongWrite(row)
}

// settled reports whether a dispatcher is neither blocked at a barrier, nor recovering from a failure or a crash. A changefeed's
// dispatcher recovers in Policy.HealthyMS.
func (p *planner) settled(row fsm.Dispatcher) bool {
	if p.isBlocked(row) {
		return false
	}
	if p.isGroup() {
		return p.crashesOf(row).Strikes < 2 && (row.Failures == 0 || p.nowMS-row.PhaseMS >= provingMS)
	}
	return row.Failures == 0 || p.nowMS-row.PhaseMS >= p.meta.Policy.HealthyMS
}

// cooledDown reports whether a dispatcher may be interrupted for an optimization.
func (p *planner) cooledDown(row fsm.Dispatcher) bool {
	return p.undisturbed(row) && (p.nowMS-row.PhaseMS >= p.in.Limits.CooldownMS || p.needsComparison(row))
}

// isSplit reports whether a dispatcher has only a part of its table.
func isSplit(row fsm.Dispatcher) bool { return row.Span != fsm.WholeTable() }

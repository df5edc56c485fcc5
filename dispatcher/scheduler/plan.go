package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Plan is the result of one scheduling round.
type Plan struct {
	// Proposals are complete except for the term, which the proposer sets.
	Proposals []fsm.Proposal
	// Next is where the next plan should start.
	Next Cursor
}

// Make runs every policy once, within the limits.
func Make(in Input) Plan {
	if in.View.HoldLeftMS() > 0 { // nothing runs, and nothing may be placed yet
		return Plan{Next: in.From}
	}
	p := newPlanner(in)
	p.repair()
	p.placeAbsent()
	if p.ops.complete {
		p.drain()
		p.balance()
		p.balanceLoad()
		p.split()
		p.merge()
	}
	return Plan{Proposals: p.proposals, Next: p.next}
}

// planner holds the state of one call to Make.
type planner struct {
	in      Input
	meta    fsm.Meta
	nowMS   uint64
	left    int // proposals that still fit into the round
	slots   int // operators that may still be admitted
	ops     operatorStats
	nodes   []*node // possible destinations, sorted by name
	spread  spread
	feeds   map[fsm.ChangefeedID]*feed
	taken   map[fsm.DispatcherID]bool // dispatchers that this plan moves, splits or merges
	next    Cursor
	scanned int // absent dispatchers scanned

	proposals []fsm.Proposal
}

func newPlanner(in Input) *planner {
	meta := in.View.Meta()
	in.Limits = in.Limits.withPolicy(meta.Policy.Spans)
	if in.Averages == nil {
		in.Averages = in.Loads
	}
	p := &planner{
		in: in, meta: meta, nowMS: meta.TimeMS, left: in.Limits.Round,
		slots: max(0, int(meta.Policy.MaxOperators)-in.View.OperatorCount()), next: in.From,
		feeds: make(map[fsm.ChangefeedID]*feed), taken: make(map[fsm.DispatcherID]bool),
	}
	p.ops = scanOperators(in)
	p.nodes = usableNodes(in, &p.ops)
	p.spread = newSpread(in, p.nodes)
	return p
}

// room returns how many more operators the plan may request.
func (p *planner) room() int { return min(p.left, p.slots) }

func (p *planner) propose(c fsm.Command) {
	p.proposals = append(p.proposals, fsm.Proposal{By: By, Command: c})
	p.left--
}

func (p *planner) admit(req *fsm.AdmitOperator) {
	p.propose(req)
	p.slots--
}

// move proposes a move and updates the counts as if it were admitted.
func (p *planner) move(row fsm.Dispatcher, from fsm.NodeName, to *node) {
	p.admit(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: row.ID, From: from, To: to.name, ExpectEpoch: row.Epoch})
	p.taken[row.ID] = true
	p.spread.add(p.groupOf(row), to)
	to.reserve()
	p.ops.moves++
}

// feed caches per-changefeed data for one plan.
type feed struct {
	fsm.Changefeed
	// writers are the placements that hold a live write permission: nothing may move, split or merge them.
	writers []fsm.Pair
	// nodes are the usable nodes that support the changefeed. Every destination is chosen from them.
	nodes []*node
}

func (p *planner) feedOf(row fsm.Dispatcher) *feed {
	t, _ := p.in.View.Table(row.Table)
	return p.feedByID(t.Changefeed)
}

func (p *planner) feedByID(id fsm.ChangefeedID) *feed {
	f := p.feeds[id]
	if f != nil {
		return f
	}
	f = &feed{}
	f.Changefeed, _ = p.in.View.ChangefeedByID(id)
	for _, n := range p.nodes {
		if p.in.Supports == nil || p.in.Supports(n.incarnation, f.Changefeed) {
			f.nodes = append(f.nodes, n)
		}
	}
	for b := range p.in.View.Barriers(id) {
		if b.Status == fsm.BarrierInWriting {
			f.writers = append(f.writers, fsm.Pair{Dispatcher: b.Writer, Epoch: b.WriterEpoch})
		}
	}
	p.feeds[id] = f
	return f
}

// movable reports whether Apply would admit a move, split or merge of the dispatcher.
func (p *planner) movable(row fsm.Dispatcher) bool {
	if row.Phase != fsm.Running || row.Slot != 0 || row.Leaving || p.taken[row.ID] {
		return false
	}
	if p.in.Skip != nil && p.in.Skip(row) {
		return false
	}
	f := p.feedOf(row)
	return f.Status == fsm.ChangefeedRunning && !slices.Contains(f.writers, fsm.Pair{Dispatcher: row.ID, Epoch: row.Epoch})
}

// cooledDown reports whether a dispatcher may be interrupted for an optimization. It must have run for CooldownMS, and for
// Policy.HealthyMS if it has failed before, and must not be blocked at a barrier.
func (p *planner) cooledDown(row fsm.Dispatcher) bool {
	ran := p.nowMS - row.PhaseMS
	if row.Failures > 0 && ran < p.meta.Policy.HealthyMS {
		return false
	}
	return ran >= p.in.Limits.CooldownMS && !row.Waits
}

// operatorStats summarizes the running operators.
type operatorStats struct {
	complete  bool // all operators were scanned
	moves     int
	splits    int
	merges    int
	movesFrom map[fsm.NodeName]int       // moves by origin, including those that have already stopped there
	leaving   map[fsm.Incarnation]uint64 // placements that are being stopped, removed or moved away
	stuck     []fsm.Operator             // oldest first
}

// stuckPerPlan limits the stuck operators that one plan handles.
const stuckPerPlan = 64

func scanOperators(in Input) operatorStats {
	c := operatorStats{complete: true, movesFrom: make(map[fsm.NodeName]int), leaving: make(map[fsm.Incarnation]uint64)}
	budget := in.Limits.Operators
	for op := range in.View.Operators() {
		if budget == 0 {
			c.complete = false
			break
		}
		budget--
		c.add(op)
	}
	return c
}

func (c *operatorStats) add(op fsm.Operator) {
	switch op.Kind {
	case fsm.OpMove:
		c.moves++
		c.movesFrom[op.From]++
		if !op.Moved {
			c.leaving[op.FromIncarnation]++
		}
	case fsm.OpRemove, fsm.OpStop:
		c.leaving[op.FromIncarnation]++
	case fsm.OpSplit:
		c.splits++
	case fsm.OpMerge:
		c.merges++
	case fsm.OpAdd:
	}
	if op.StuckAt != 0 && len(c.stuck) < stuckPerPlan {
		c.stuck = append(c.stuck, op)
	}
}

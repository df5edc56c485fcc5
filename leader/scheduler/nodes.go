package scheduler

import (
	"cmp"
	"iter"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// node is a live node that is reachable or draining.
type node struct {
	fleet        *fleet
	number       int // index in fleet.nodes; -1 for a draining node
	name         fsm.NodeName
	incarnation  fsm.Incarnation
	labels       fsm.Labels
	host         string // empty unless the node is a group's worker
	registeredAt uint64 // log index
	ageMS        uint64
	// weight is relative to fsm.DefaultWeight, and is lowered for a node that has fallen behind.
	weight float64
	// ejected and onTrial are the results of Input.Outlier.
	ejected, onTrial bool
	// warms means that a move to the worker waits for fsm.HandOver, and leaving that such a worker is shutting down.
	warms, leaving bool
	// shuttingDown is also set for a worker without warm-ups.
	shuttingDown bool
	// lacksAction is set for a worker that lacks the action of its group's barriers.
	lacksAction bool

	placements uint64 // current and incoming, including planned ones
	capacity   uint64
	starts     int // remaining budget of starts

	// dispatchers, rate and load are what the node will have once the running and the planned operators have finished. The
	// load is the rate plus the idle cost of each dispatcher.
	dispatchers int
	rate, load  float64
	rateKnown   bool
	// probing means that a dispatcher is moving to the node although it runs nothing of that changefeed yet.
	probing      bool
	busiest      map[*feed]float64 // see busiestByFeed
	strikeCounts map[int]int       // see planner.strikeCounts
	successes    *int              // see planner.successesOn
}

// free reports whether the node has room for one more start.
func (n *node) free() bool { return n.starts > 0 && n.placements < n.capacity }

// anyFree reports whether one of the nodes has room for another start.
func anyFree(nodes []*node) bool { return slices.ContainsFunc(nodes, (*node).free) }

// pressure returns the node's load relative to its weight, which is the quantity that the scheduler evens out.
func (n *node) pressure() float64 { return n.load / n.weight }

func (r *round) adjust(n *node, dispatchers int, rate float64) {
	had := n.dispatchers
	n.dispatchers = max(0, had+dispatchers)
	n.rate = max(0, n.rate+rate)
	n.load = n.rate + n.fleet.idle*float64(n.dispatchers)
	r.countHost(n, had)
}

func (r *round) readNodes() {
	for row := range r.in.View.Nodes() {
		f := r.agents
		if row.Group != "" {
			f = r.byName[row.Group]
		}
		if f == nil { // its group has been removed
			continue
		}
		f.fenced = f.fenced || row.Status == fsm.NodeStatusFenced
		placements := int(r.in.View.Load(row.Incarnation).Placements)
		f.shards += placements
		leaving := row.Status == fsm.NodeStatusLive && r.in.Leaving != nil && r.in.Leaving(row)
		row.Draining = row.Draining || leaving
		if row.Status != fsm.NodeStatusLive || (!row.Draining && r.in.Usable != nil && !r.in.Usable(row)) {
			f.lacksOwner = f.lacksOwner || placements > 0
			continue
		}
		n := r.readNode(&row, f)
		n.shuttingDown, n.leaving = leaving, leaving && n.warms
		r.nodeOf[n.incarnation] = n
		if row.Draining {
			f.draining = append(f.draining, n)
			continue
		}
		f.established = f.established || n.ageMS >= r.in.Limits.ColdStartMS
		f.members += uint64(n.incarnation) * scramble
		n.number = len(f.nodes)
		f.nodes = append(f.nodes, n)
	}
}

func (r *round) readNode(row *fsm.Node, f *fleet) *node {
	in := &r.in
	n := &node{
		fleet: f, number: -1, name: row.Name, incarnation: row.Incarnation, labels: row.Labels,
		registeredAt: row.RegisteredAt, ageMS: r.nowMS - row.RegisteredMS,
		weight:     float64(cmp.Or(row.Weight, fsm.DefaultWeight)) / fsm.DefaultWeight,
		placements: in.View.DrainLeft(*row), capacity: in.View.Capacity(row), rateKnown: true,
	}
	if f.isGroup() {
		n.host = hostOf(row)
		n.warms, n.lacksAction = row.WarmUpMS > 0, f.group.HasAction && row.Barriers != fsm.BarriersAct
	}
	if in.Outlier != nil {
		n.ejected, n.onTrial = in.Outlier(n.incarnation)
	}
	incoming := n.placements - uint64(in.View.Load(n.incarnation).Placements)
	if incoming < uint64(in.Limits.InFlight) {
		n.starts = in.Limits.InFlight - int(incoming) - pendingStarts(in.View, n.incarnation, in.Limits.InFlight)
	}
	var rate uint64
	if in.Loads != nil {
		rate, n.rateKnown = in.Loads.Node(n.incarnation)
	}
	if in.Speed != nil {
		n.weight *= min(max(in.Speed(n.incarnation), minSpeed), 1)
	}
	r.adjust(n, int(n.placements)-f.ops.leaving[n.incarnation], float64(rate))
	return n
}

// minSpeed keeps a weight positive, whatever Input.Speed returns.
const minSpeed = 0.01

// anticipate accounts for a running move. Until its origin has stopped, the reported rates still count the dispatcher there.
func (p *planner) anticipate(m runningMove) {
	row, ok := p.in.View.Dispatcher(m.dispatcher)
	to := p.nodeOf[m.to]
	if !ok || to == nil {
		return
	}
	if !p.proven(p.feedOf(row), to) {
		to.probing = true
	}
	if m.stopped {
		return
	}
	rate := p.rateOf(row)
	p.adjust(to, 0, rate)
	if from := p.nodeOf[m.from]; from != nil {
		p.adjust(from, 0, -rate)
	}
}

// stopsPerStart limits the pending stops that are scanned while counting starts. A node with more counts as busy.
const stopsPerStart = 4

// pendingStarts counts a node's outstanding start orders, up to limit.
func pendingStarts(view *fsm.View, inc fsm.Incarnation, limit int) int {
	if !view.HasPending(inc) {
		return 0
	}
	starts, stops := 0, 0
	for o := range view.Orders(inc) {
		switch o.Kind {
		case fsm.OrderStart:
			starts++
		case fsm.OrderStop:
			stops++
		case fsm.OrderWarmUp: // these come last, and the caller has counted their moves
			return starts
		}
		if starts >= limit || stops >= limit*stopsPerStart {
			return limit
		}
	}
	return starts
}

// dispatchersOf yields the dispatchers on a node whose changefeed is wanted. Callers charge only these to the scan limit, so
// dispatchers that have nowhere to go cannot hide the rest.
func (p *planner) dispatchersOf(n *node, wanted func(*feed) bool) iter.Seq[fsm.Dispatcher] {
	return func(yield func(fsm.Dispatcher) bool) {
		if !p.mayRunAny(n, wanted) {
			return
		}
		var last *feed
		want := false
		for row := range p.in.View.DispatchersOn(n.incarnation) {
			if f := p.feedOf(row); f != last {
				last = f
				want = wanted(f)
			}
			if !want {
				p.skipped++
			} else if !yield(row) {
				return
			}
		}
	}
}

// shortScan is the number of dispatchers that are cheaper to scan than to ask each changefeed whether it runs on their node.
const shortScan = 256

// mayRunAny reports whether a node's dispatchers are worth scanning for a wanted changefeed.
func (p *planner) mayRunAny(n *node, wanted func(*feed) bool) bool {
	if load := p.in.View.Load(n.incarnation); load.Placements <= shortScan {
		return load.Set > 0
	}
	for row := range p.in.View.DispatchersOn(n.incarnation) {
		if wanted(p.feedOf(row)) { // the usual case
			return true
		}
		break
	}
	for f := range p.work() {
		p.skipped++
		if running, _ := p.in.View.RunningSet(f.ID, n.incarnation); running > 0 && wanted(p.feedByID(f.ID)) {
			return true
		}
	}
	return false
}

package scheduler

import (
	"cmp"
	"iter"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// node is a live node that is reachable or draining.
type node struct {
	number       int // index in planner.nodes; -1 for a draining node
	name         fsm.NodeName
	incarnation  fsm.Incarnation
	labels       fsm.Labels
	fleet        *fleet
	registeredAt uint64 // log index
	ageMS        uint64
	// weight is relative to fsm.DefaultWeight, and is lowered for a node that has fallen behind.
	weight float64

	placements uint64 // current and incoming, including planned ones
	capacity   uint64 // Policy.MaxPlacementsPerNode
	starts     int    // remaining budget of starts

	// dispatchers, rate and load are what the node will have once the running and the planned operators have finished. The
	// load is the rate plus the idle cost of each dispatcher.
	dispatchers int
	rate, load  float64
	rateKnown   bool
	// probing means that a dispatcher is moving to the node although it runs nothing of that changefeed yet.
	probing bool
	busiest map[*feed]float64 // see busiestByFeed
}

// free reports whether the node has room for one more start.
func (n *node) free() bool { return n.starts > 0 && n.placements < n.capacity }

// anyFree reports whether one of the nodes has room for another start.
func anyFree(nodes []*node) bool { return slices.ContainsFunc(nodes, (*node).free) }

// pressure returns the node's load relative to its weight, which is the quantity that the scheduler evens out.
func (n *node) pressure() float64 { return n.load / n.weight }

func (n *node) adjust(dispatchers int, rate, idle float64) {
	n.dispatchers = max(0, n.dispatchers+dispatchers)
	n.rate = max(0, n.rate+rate)
	n.load = n.rate + idle*float64(n.dispatchers)
}

// joined reports whether the node has been registered for long enough to get moves that are not urgent.
func (p *planner) joined(n *node) bool { return n.ageMS >= p.in.Limits.JoinMS }

func (p *planner) readNodes() {
	p.nodeOf = make(map[fsm.Incarnation]*node)
	for row := range p.in.View.Nodes() {
		if row.Status != fsm.NodeStatusLive || (!row.Draining && p.in.Usable != nil && !p.in.Usable(row)) {
			continue
		}
		n := p.readNode(&row)
		p.nodeOf[n.incarnation] = n
		if row.Draining {
			p.draining = append(p.draining, n)
			continue
		}
		n.fleet.established = n.fleet.established || n.ageMS >= p.in.Limits.ColdStartMS
		n.number = len(p.nodes)
		p.nodes = append(p.nodes, n)
	}
	for _, m := range p.ops.running {
		p.anticipate(m)
	}
}

func (p *planner) readNode(row *fsm.Node) *node {
	in := &p.in
	n := &node{
		number: -1, name: row.Name, incarnation: row.Incarnation, labels: row.Labels, fleet: p.fleetOf(row.Group),
		registeredAt: row.RegisteredAt, ageMS: p.nowMS - row.RegisteredMS,
		weight:     float64(cmp.Or(row.Weight, fsm.DefaultWeight)) / fsm.DefaultWeight,
		placements: in.View.DrainLeft(*row), capacity: uint64(p.meta.Policy.MaxPlacementsPerNode), rateKnown: true,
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
	n.adjust(int(n.placements)-p.ops.leaving[n.incarnation], float64(rate), p.idle)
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
	to.adjust(0, rate, p.idle)
	if from := p.nodeOf[m.from]; from != nil {
		from.adjust(0, -rate, p.idle)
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
	for f := range p.in.View.ChangefeedsAndGroups() {
		p.skipped++
		if running, _ := p.in.View.RunningSet(f.ID, n.incarnation); running > 0 && wanted(p.feedByID(f.ID)) {
			return true
		}
	}
	return false
}

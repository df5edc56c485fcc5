package scheduler

import (
	"iter"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// node is a live, reachable node that is not draining.
type node struct {
	number      int // index in planner.nodes
	name        fsm.NodeName
	incarnation fsm.Incarnation
	joined      bool   // registered for at least Limits.JoinMS
	load        uint64 // current and incoming placements, including planned ones
	leaving     uint64 // placements that are being stopped
	capacity    uint64 // Policy.MaxPlacementsPerNode
	starts      int    // remaining budget of starts
	rate        uint64 // reported rows per second, adjusted for planned moves
	rateKnown   bool
}

// free reports whether the node has room for one more start.
func (n *node) free() bool { return n.starts > 0 && n.load < n.capacity }

// projected returns the node's placement count once its pending stops complete.
func (n *node) projected() uint64 { return n.load - min(n.leaving, n.load) }

func (n *node) reserve() {
	n.load++
	n.starts--
}

func usableNodes(in Input, ops *operatorStats) []*node {
	meta := in.View.Meta()
	var out []*node
	for n := range in.View.Nodes() {
		if n.Status != fsm.NodeStatusLive || n.Draining || (in.Usable != nil && !in.Usable(n)) {
			continue
		}
		load, placed := in.View.DrainLeft(n), uint64(in.View.Load(n.Incarnation).Placements)
		c := &node{
			number: len(out), name: n.Name, incarnation: n.Incarnation, load: load, leaving: ops.leaving[n.Incarnation],
			capacity: uint64(meta.Policy.MaxPlacementsPerNode),
			joined:   meta.TimeMS-n.RegisteredMS >= in.Limits.JoinMS,
		}
		if coming := load - placed; coming < uint64(in.Limits.InFlight) {
			c.starts = in.Limits.InFlight - int(coming) - pendingStarts(in.View.Orders(n.Incarnation), in.Limits.InFlight)
		}
		if in.Loads != nil {
			c.rate, c.rateKnown = in.Loads.Node(n.Incarnation)
		}
		out = append(out, c)
	}
	return out
}

// stopsPerStart limits the pending stops that are scanned while counting starts. A node with more counts as busy.
const stopsPerStart = 4

// pendingStarts counts a node's outstanding start orders, up to limit.
func pendingStarts(orders iter.Seq[fsm.Order], limit int) int {
	starts, stops := 0, 0
	for o := range orders {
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

// choose returns the least loaded node that supports the dispatcher and has room, or nil. Dispatchers of the same group
// count double, which spreads a table across nodes. Ties are broken by name.
func (p *planner) choose(row fsm.Dispatcher) *node {
	same := p.spread.of(p.groupOf(row))
	return lightest(p.feedOf(row).nodes, func(n *node) (uint64, bool) { return n.projected() + same[n.number], n.free() })
}

// lightest returns the first eligible node with the lowest weight, or nil.
func lightest(nodes []*node, weigh func(*node) (weight uint64, eligible bool)) *node {
	var best *node
	var lowest uint64
	for _, n := range nodes {
		if w, eligible := weigh(n); eligible && (best == nil || w < lowest) {
			best, lowest = n, w
		}
	}
	return best
}

// anyFree reports whether one of the nodes has room for another start.
func anyFree(nodes []*node) bool { return slices.ContainsFunc(nodes, (*node).free) }

// candidates yields the dispatchers on an incarnation whose changefeed has a destination among its nodes. Callers charge
// only these to the scan limit, so dispatchers that no other node supports cannot hide the rest.
func (p *planner) candidates(inc fsm.Incarnation, hasDestination func([]*node) bool) iter.Seq[fsm.Dispatcher] {
	return func(yield func(fsm.Dispatcher) bool) {
		if !hasDestination(p.nodes) {
			return
		}
		wanted := make(map[fsm.ChangefeedID]bool)
		for f := range p.in.View.Changefeeds() {
			if running, _ := p.in.View.Crew(f.ID, inc); running > 0 && hasDestination(p.feedByID(f.ID).nodes) {
				wanted[f.ID] = true
			}
		}
		if len(wanted) == 0 {
			return
		}
		for row := range p.in.View.DispatchersOn(inc) {
			if wanted[p.feedOf(row).ID] && !yield(row) {
				return
			}
		}
	}
}

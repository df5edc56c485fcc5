package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// feed caches what one plan knows about a changefeed.
type feed struct {
	fsm.Changefeed
	// writers are the placements that hold a live write permission: nothing may move, split or merge them.
	writers []fsm.Pair
	packed  bool
	pool    *pool // nil until it is needed, because it costs a pass over all nodes
}

func (p *planner) feedOf(row fsm.Dispatcher) *feed {
	f := p.tables[row.Table]
	if f == nil {
		t, _ := p.in.View.Table(row.Table)
		f = p.feedByID(t.Changefeed)
		p.tables[row.Table] = f
	}
	return f
}

func (p *planner) feedByID(id fsm.ChangefeedID) *feed {
	f := p.feeds[id]
	if f != nil {
		return f
	}
	f = &feed{}
	f.Changefeed, _ = p.in.View.ChangefeedByID(id)
	f.packed = p.in.Limits.PackRate > 0 && p.in.Packed != nil && p.in.Packed(f.Changefeed)
	for b := range p.in.View.Barriers(id) {
		if b.Status == fsm.BarrierInWriting {
			f.writers = append(f.writers, fsm.Pair{Dispatcher: b.Writer, Epoch: b.WriterEpoch})
		}
	}
	p.feeds[id] = f
	return f
}

func (p *planner) supports(f *feed, n *node) bool {
	return p.in.Supports == nil || p.in.Supports(n.incarnation, f.Changefeed)
}

// eligible reports whether the node may run the changefeed.
func (p *planner) eligible(f *feed, n *node) bool {
	return (f.Placement.Require == "" || n.labels.Includes(f.Placement.Require)) && p.supports(f, n)
}

// pool is the set of usable nodes that are eligible for a changefeed. Every destination is chosen from it.
type pool struct {
	members   []member // by node number
	zones     []zone   // only one unless the changefeed has a spread-by label
	firstMean float64  // see estimatedMean
}

// member is a node as one changefeed sees it.
type member struct {
	*node
	// held is how many of the changefeed's dispatchers the node will have. share estimates their load, for a packed changefeed.
	held  int
	share float64
	zone  int // index in pool.zones
	trust trust
	// proven means that the node runs some of the changefeed and is not suspect. probed means that it does not, and that a
	// dispatcher is on its way there.
	proven, probed bool
}

// zone is the set of members that have the same value of the changefeed's spread-by label.
type zone struct {
	name string
	held int
	// usable means that a member is trusted. A zone of broken nodes is not entitled to a share of the work.
	usable bool
}

func (p *planner) pool(f *feed) *pool {
	if f.pool != nil {
		return f.pool
	}
	f.pool = &pool{members: make([]member, 0, len(p.nodes))}
	for _, n := range p.nodes {
		if p.eligible(f, n) {
			f.pool.members = append(f.pool.members, member{node: n})
		}
	}
	for inc := range p.in.View.RunningIncarnations(f.ID) {
		if m := f.pool.member(p.nodeOf[inc]); m != nil {
			running, _ := p.in.View.RunningSet(f.ID, inc)
			m.held = int(running)
			m.proven = p.hasLastingWork(m.node)
		}
	}
	for inc, change := range p.ops.changes[f.Name] { // each iteration changes another member, so the order does not matter
		if m := f.pool.member(p.nodeOf[inc]); m != nil {
			m.held += change
			m.probed = change > 0
		}
	}
	p.judgeMembers(f)
	p.estimateShares(f)
	f.pool.formZones(f.Placement.SpreadBy)
	return f.pool
}

// member returns the node's membership, or nil if it is not in the pool.
func (o *pool) member(n *node) *member {
	if n == nil || n.number < 0 {
		return nil
	}
	if n.number < len(o.members) && o.members[n.number].node == n { // usually every node is a member
		return &o.members[n.number]
	}
	i, found := slices.BinarySearchFunc(o.members, n.number, func(m member, number int) int { return m.number - number })
	if !found {
		return nil
	}
	return &o.members[i]
}

// count records that a member gains or loses dispatchers of the changefeed.
func (o *pool) count(m *member, dispatchers int, load float64) {
	m.held += dispatchers
	m.share = max(0, m.share+load)
	o.zones[m.zone].held += dispatchers
}

// estimateShares estimates the load of a packed changefeed on each of its nodes, from their busiest dispatchers.
func (p *planner) estimateShares(f *feed) {
	if !f.packed {
		return
	}
	for i := range f.pool.members {
		m := &f.pool.members[i]
		m.share = float64(m.held) * p.idle
		if m.held > 0 {
			m.share += p.busiestByFeed(m.node)[f]
		}
	}
}

// busiestByFeed sums the rates of a node's busiest dispatchers by changefeed.
func (p *planner) busiestByFeed(n *node) map[*feed]float64 {
	if n.busiest != nil || p.in.Loads == nil {
		return n.busiest
	}
	n.busiest = make(map[*feed]float64)
	for _, b := range p.in.Loads.Busiest(n.incarnation) {
		if row, ok := p.in.View.Dispatcher(b.Dispatcher); ok {
			n.busiest[p.feedOf(row)] += float64(b.Rate)
		}
	}
	return n.busiest
}

// packLimit returns the load up to which a packed changefeed stays together on the node.
func (p *planner) packLimit(n *node) float64 { return float64(p.in.Limits.PackRate) * n.weight }

// formZones groups the members by the value of a label. Those that lack it form one zone.
func (o *pool) formZones(label string) {
	if label == "" {
		o.zones = []zone{{}}
		return
	}
	index := make(map[string]int)
	for i := range o.members {
		m := &o.members[i]
		name, _ := m.labels.Get(label)
		number, known := index[name]
		if !known {
			number = len(o.zones)
			index[name] = number
			o.zones = append(o.zones, zone{name: name})
		}
		m.zone = number
		o.zones[number].held += m.held
		o.zones[number].usable = o.zones[number].usable || m.trust == trusted
	}
}

// keepsSpread reports whether moving a net number of dispatchers from one member to another, or back if the number is
// negative, leaves their zones no further apart than they are.
func (o *pool) keepsSpread(from, to *member, net int) bool {
	if from.zone == to.zone {
		return true
	}
	gap := o.zones[from.zone].held - o.zones[to.zone].held
	return abs(gap-2*net) <= abs(gap)
}

func abs(n int) int { return max(n, -n) }

// mean returns the pressure that the trusted members would have if the load were divided perfectly.
func (o *pool) mean() float64 {
	load, weight := 0.0, 0.0
	for i := range o.members {
		if m := &o.members[i]; m.trust == trusted {
			load += m.load
			weight += m.weight
		}
	}
	if weight == 0 {
		return 0
	}
	return load / weight
}

// estimatedMean returns the mean as it was when this plan first asked for it, which avoids a pass over the members.
func (o *pool) estimatedMean() float64 {
	if o.firstMean == 0 {
		o.firstMean = o.mean()
	}
	return o.firstMean
}

// coldStart reports whether all members of the pool have only just registered.
func (p *planner) coldStart(o *pool) bool {
	return !slices.ContainsFunc(o.members, func(m member) bool { return m.ageMS >= p.in.Limits.ColdStartMS })
}

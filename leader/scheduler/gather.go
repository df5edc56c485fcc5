package scheduler

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// part is what one node runs of a packed changefeed.
type part struct {
	on   *member
	rows []fsm.Dispatcher
	load float64
	// fixed means that the part must stay where it is, because it has a pinned dispatcher or a part of a split table.
	fixed bool
	// apart means that a user has moved one of its dispatchers here, presumably away from the others.
	apart bool
	// ready means that all of it may be moved now.
	ready bool
}

// gather moves one part of a packed changefeed to a node that has another, which frees a replication slot and a decoder at the
// source. The two must fit into half of the load at which balancing would divide them again. It returns the number of
// dispatchers that it has read.
func (p *planner) gather(f *feed) int {
	if p.paused || !p.hasTwoLightParts(f) {
		return 0
	}
	parts, read := p.partsOf(f)
	var from, to *part
	lowest := 0.0
	for _, a := range parts {
		for _, b := range parts {
			// The busier node gives its part away. Balancing decides likewise, so this also completes a move of the whole
			// changefeed of which only the probe has arrived.
			pressure := (b.on.load + a.load) / b.on.weight
			if a != b && p.mayJoin(f, a, b) && (from == nil || pressure < lowest) {
				from = a
				to = b
				lowest = pressure
			}
		}
	}
	if from == nil || !from.ready {
		return read
	}
	for _, row := range from.rows {
		if p.moveRoom(to.on.node) == 0 || !p.accepts(f, to.on) {
			break
		}
		p.move(row, from.on.node, to.on, "the changefeed's load needs fewer nodes, and each node costs its source a replication slot")
	}
	return read
}

// hasTwoLightParts rules out most changefeeds without reading their dispatchers. A share never overestimates a part.
func (p *planner) hasTwoLightParts(f *feed) bool {
	heaviest := 0.0
	var shares []float64
	for _, m := range p.pool(f).members {
		if m.held > 0 {
			shares = append(shares, m.share)
			heaviest = max(heaviest, p.packLimit(m.node))
		}
	}
	slices.Sort(shares)
	return len(shares) > 1 && shares[0]+shares[1] <= heaviest/2
}

func (p *planner) mayJoin(f *feed, a, b *part) bool {
	if a.fixed || a.apart || b.apart || a.on.zone != b.on.zone || !a.on.rateKnown || !b.on.rateKnown {
		return false
	}
	return a.load+b.load <= p.packLimit(b.on.node)/2 && p.worthTrying(f, b.on) && !p.restartsNext(b.on.node)
}

// partsPerChangefeed limits the parts that gather compares with each other.
const partsPerChangefeed = 16

// partsOf returns the lightest parts of a changefeed, and the number of dispatchers read. It returns no parts for a changefeed
// that is too large to read in one plan, or while one of its dispatchers is not running.
func (p *planner) partsOf(f *feed) (parts []*part, read int) {
	pool := p.pool(f)
	holders := len(slices.Collect(p.in.View.RunningIncarnations(f.ID)))
	byNode := make(map[*member]*part)
	for table := range p.in.View.Tables(f.ID) {
		for row := range p.in.View.DispatchersOfTable(table.ID) {
			read++
			if read > p.in.Limits.Scan/2 || row.Phase != fsm.Running || p.taken[row.ID] {
				return nil, read
			}
			m := pool.member(p.nodeOf[row.Incarnation])
			if m == nil {
				continue
			}
			if byNode[m] == nil {
				byNode[m] = &part{on: m, ready: true}
				parts = append(parts, byNode[m])
			}
			p.addToPart(byNode[m], row)
			if len(parts) == holders && !slices.ContainsFunc(parts, func(a *part) bool { return !a.fixed }) {
				return nil, read
			}
		}
	}
	slices.SortStableFunc(parts, func(a, b *part) int { return cmp.Compare(a.load, b.load) })
	return parts[:min(len(parts), partsPerChangefeed)], read
}

func (p *planner) addToPart(a *part, row fsm.Dispatcher) {
	a.load += p.rateOf(row) + p.idle
	a.fixed = a.fixed || isSplit(row) || p.pinned(row) || a.load > p.packLimit(a.on.node)
	a.apart = a.apart || (!isSplit(row) && p.movedByUser(row))
	if !a.fixed {
		a.rows = append(a.rows, row)
		a.ready = a.ready && p.movable(row) && p.cooledDown(row)
	}
}

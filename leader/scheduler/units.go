package scheduler

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// unit is what balancing moves as a whole: one dispatcher, or all unsplit tables that a node has of a packed changefeed.
type unit struct {
	feed *feed
	rows []fsm.Dispatcher
	load float64
	// divides means that the unit is one table of a packed changefeed that has outgrown its node.
	divides bool
	// cooling means that only a cold start or a new worker justifies moving the unit, and placedAt is its latest placement.
	cooling  bool
	placedAt uint64
}

// stock lists the units of a node, heaviest first.
type stock struct {
	units []unit
	// unread is the load of the dispatchers that were not read. They are lighter than the node's busiest, so balancing can
	// count on finding small units among them in later plans.
	unread float64
}

const (
	// unitsPerNode limits the movable dispatchers that are read besides a node's busiest. A packed changefeed can only be moved
	// once all its dispatchers on the node have been read, so packedPerNode applies to those.
	unitsPerNode  = 64
	packedPerNode = 1_024
)

// stockOf reads the units of the wanted changefeeds on a node.
func (b *balancer) stockOf(n *node, wanted func(*feed) bool) stock {
	r := stockReader{balancer: b, node: n, seen: make(map[fsm.DispatcherID]bool), packed: make(map[*feed]*packedRows)}
	if b.in.Loads != nil {
		for _, busy := range b.in.Loads.Busiest(n.incarnation) {
			row, ok := b.in.View.Dispatcher(busy.Dispatcher)
			if ok && row.Incarnation == n.incarnation && wanted(b.feedOf(row)) {
				r.read(row)
			}
		}
	}
	limit := len(r.units) + unitsPerNode
	if b.hasNewWorker {
		limit = max(limit, min(b.stopRoom(), b.in.Limits.InFlight))
	}
	for row := range b.dispatchersOf(n, wanted) {
		if b.budget <= 0 || len(r.units) >= limit || r.packedRows >= packedPerNode {
			r.unread = max(0, n.load-r.load)
			break
		}
		if !r.seen[row.ID] {
			b.budget--
			r.read(row)
		}
	}
	for _, f := range r.order {
		r.addPacked(f, r.packed[f])
	}
	slices.SortStableFunc(r.units, func(x, y unit) int { return cmp.Compare(y.load, x.load) })
	return r.stock
}

type stockReader struct {
	*balancer
	stock
	node       *node
	seen       map[fsm.DispatcherID]bool
	load       float64 // of all dispatchers read
	packed     map[*feed]*packedRows
	order      []*feed // the keys of packed
	packedRows int
}

// packedRows collects a node's dispatchers of one packed changefeed.
type packedRows struct {
	tables []unit // the unsplit ones that may be moved
	load   float64
	read   int
	// held means that an unsplit table may not be moved, so that moving the others would divide the changefeed.
	held bool
}

func (r *stockReader) read(row fsm.Dispatcher) {
	r.seen[row.ID] = true
	u := unit{feed: r.feedOf(row), load: r.rateOf(row) + r.idle, cooling: !r.cooledDown(row), placedAt: row.PlacedAt}
	r.load += u.load
	movable := r.movable(row) && r.undisturbed(row) && !r.pinned(row)
	if movable && u.cooling {
		movable = (r.hasNewWorker || r.node.ageMS < r.in.Limits.ColdStartMS) && !r.movedByUser(row)
	}
	if movable {
		u.rows = []fsm.Dispatcher{row}
	}
	if u.feed.packed {
		r.readPacked(row, u)
	}
	if movable && (!u.feed.packed || isSplit(row)) {
		r.units = append(r.units, u)
	}
}

func (r *stockReader) readPacked(row fsm.Dispatcher, u unit) {
	rows := r.packed[u.feed]
	if rows == nil {
		rows = &packedRows{}
		r.packed[u.feed] = rows
		r.order = append(r.order, u.feed)
	}
	r.packedRows++
	rows.read++
	rows.load += u.load
	switch {
	case isSplit(row):
	case u.rows == nil:
		rows.held = true
	default:
		rows.tables = append(rows.tables, u)
	}
}

// addPacked adds the tables of a packed changefeed: singly if they are too much for the node, and otherwise as one unit.
func (r *stockReader) addPacked(f *feed, rows *packedRows) {
	running, _ := r.in.View.RunningSet(f.ID, r.node.incarnation)
	missing := max(0, int(running)-rows.read)
	if rows.load+float64(missing)*r.idle > r.packLimit(r.node) {
		for _, u := range rows.tables {
			u.divides = true
			r.units = append(r.units, u)
		}
		return
	}
	if rows.held || missing > 0 || len(rows.tables) == 0 {
		return
	}
	if m := r.pool(f).member(r.node); m == nil || m.held != int(running) {
		return // dispatchers are arriving or leaving, so these are not the whole
	}
	whole := unit{feed: f}
	for _, u := range rows.tables {
		whole.rows = append(whole.rows, u.rows...)
		whole.load += u.load
		whole.cooling = whole.cooling || u.cooling
		whole.placedAt = max(whole.placedAt, u.placedAt)
	}
	r.units = append(r.units, whole)
}

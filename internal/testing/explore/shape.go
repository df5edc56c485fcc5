package explore

import (
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// shape is a state machine state in which objects are identified by their rank, that is, their index in id order. Ids grow
// without bound, whereas ranks repeat, which makes the state space finite. A shape also retains the ids and epochs of one
// representative state, for building commands.
type shape struct {
	meta       fsm.Meta
	nodes      []nodeShape // by node index
	feeds      []fsm.Changefeed
	tabs       []tableShape
	rows       []rowShape // by dispatcher id
	ops        []fsm.Operator
	open       []fsm.Barrier
	finished   []fsm.Barrier // records of barriers that have ended
	stragglers []stragglerShape
	writes     []fsm.BarrierOrder // the pending write orders
	// groupBarriers are a group's barriers, newest first. The open one is also in open.
	groupBarriers []groupBarrierShape
	// onHold is set while placement is suspended after a restore, because nodes of earlier generations may still write.
	onHold bool
}

// nodeShape is a node's row in the state machine.
type nodeShape struct {
	status      fsm.NodeStatus // zero if unknown; gone is mapped to expired
	incarnation fsm.Incarnation
	lastTick    uint64
	draining    bool
	drained     bool
	// barrierAction is that of a worker's order about its group's newest barrier.
	barrierAction fsm.BarrierAction
}

type tableShape struct {
	fsm.Table
	feed int
}

// rowShape is a dispatcher.
type rowShape struct {
	fsm.Dispatcher
	node  int // index of the placement's node, or -1
	table int
	op    int // rank of the operator that holds the slot, or -1
	held  bool
	cells cells
	// newcomer is set only in a world whose shards report numbers, since nothing else depends on it.
	newcomer bool
	// latecomer is set for a named shard that was added after the newest barrier had opened, and has never been placed.
	latecomer bool
	// write and pass are the barriers (index + 1) that the dispatcher is ordered to write and to pass, or 0.
	write, pass uint8
	// hold is the number of the barrier at which a shard's start order holds it, or 0.
	hold uint8
	// earlier is the epoch of the last placement in the dispatcher's history, or zero.
	earlier fsm.Epoch
}

// cells is a bit set over World.Cells.
type cells uint16

// cell is the smallest key span that a world distinguishes.
type cell struct {
	table string
	span  fsm.Span
}

func (w *World) shapeOf(s *fsm.State) *shape {
	sh := &shape{meta: s.Meta(), onHold: s.HoldLeftMS() > 0}
	for i := range w.Nodes {
		sh.nodes = append(sh.nodes, nodeShapeOf(s, w.nodeName(i)))
	}
	for feed := range s.ChangefeedsAndGroups() {
		for t := range s.Tables(feed.ID) {
			sh.tabs = append(sh.tabs, tableShape{Table: t, feed: len(sh.feeds)})
		}
		sh.feeds = append(sh.feeds, feed)
		for b := range s.Barriers(feed.ID) {
			sh.open = append(sh.open, b)
		}
	}
	for b := range s.BarrierRecords() {
		sh.finished = append(sh.finished, b)
	}
	slices.SortFunc(sh.finished, func(x, y fsm.Barrier) int { return x.Key.At.Compare(y.Key.At) })
	for op := range s.Operators() {
		sh.ops = append(sh.ops, op)
	}
	for row := range s.Dispatchers() {
		sh.rows = append(sh.rows, w.rowShapeOf(s, sh, row))
	}
	for straggler, working := range s.Stragglers() {
		sh.stragglers = append(sh.stragglers, stragglerShape{straggler, working})
	}
	w.readOrders(s, sh)
	w.readGroupBarriers(s, sh)
	return sh
}

// readOrders records each placement's barrier orders.
func (w *World) readOrders(s *fsm.State, sh *shape) {
	if len(sh.open) == 0 || w.Workers > 0 {
		return
	}
	for i := range sh.nodes {
		for o := range s.BarrierOrders(sh.nodes[i].incarnation) {
			number := uint8(w.barrierIndex(o.Key.At) + 1)
			if o.Action == fsm.ActionWrite {
				sh.writes = append(sh.writes, o)
			}
			for _, p := range o.Pairs {
				row := &sh.rows[sh.rank(p.Dispatcher)]
				if o.Action == fsm.ActionWrite {
					row.write = number
				} else {
					row.pass = number
				}
			}
		}
	}
}

func nodeShapeOf(s *fsm.State, name fsm.NodeName) nodeShape {
	n, ok := s.Node(name)
	if !ok {
		return nodeShape{}
	}
	if n.Status == fsm.NodeStatusGone {
		n.Status = fsm.NodeStatusExpired
	}
	return nodeShape{
		status: n.Status, incarnation: n.Incarnation, lastTick: n.LastTick, draining: n.Draining, drained: n.DrainedAt != 0,
	}
}

func (w *World) rowShapeOf(s *fsm.State, sh *shape, row fsm.Dispatcher) rowShape {
	r := rowShape{Dispatcher: row, node: -1, table: -1, op: -1}
	for i := range sh.tabs {
		if sh.tabs[i].ID == row.Table {
			r.table = i
			r.cells = w.cellsOf(sh.tabs[i].Name, row.Span)
			if w.Resizable {
				r.cells = w.cellsOfShard(sh.feeds[0].KeysOf(&sh.tabs[i].Table))
			}
		}
	}
	for i := range sh.ops {
		if sh.ops[i].ID == row.Slot {
			r.op = i
		}
	}
	for past := range s.History(row.ID) {
		r.earlier = past.Epoch
	}
	if row.Phase != fsm.Absent {
		r.node = sh.nodeOf(row.Incarnation)
	} else {
		_, r.held = s.HeldBy(row)
		r.newcomer = w.Work > 0 && slices.Contains(w.Requests, doAdvance) && s.IsNewcomer(&sh.feeds[0], row)
	}
	return r
}

// nodeOf returns the node whose newest incarnation is inc, or -1.
func (sh *shape) nodeOf(inc fsm.Incarnation) int {
	for i := range sh.nodes {
		if sh.nodes[i].incarnation == inc {
			return i
		}
	}
	return -1
}

// placed reports whether the dispatcher has a placement.
func (r *rowShape) placed() bool { return r.Phase != fsm.Absent }

func (w *World) cellsOf(table string, span fsm.Span) cells {
	var set cells
	for i, c := range w.Cells {
		if c.table == table && span.Overlaps(c.span) {
			set |= 1 << i
		}
	}
	return set
}

func (w *World) nodeName(i int) fsm.NodeName {
	name := "n" + string(rune('1'+i))
	if i < w.Workers {
		return fsm.WorkerName(feedName, name)
	}
	return fsm.NodeName(name)
}

func nodeIndex(name fsm.NodeName) int {
	if digit, ok := strings.CutPrefix(strings.TrimPrefix(string(name), feedName+"/"), "n"); ok && len(digit) == 1 {
		return int(digit[0] - '1')
	}
	return -1
}

// hasRunningSet reports whether any node has confirmed a start, and so reports a minimum position.
func (sh *shape) hasRunningSet() bool {
	return slices.ContainsFunc(sh.rows, func(row rowShape) bool { return row.placed() && row.HasRun })
}

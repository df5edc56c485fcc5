package scheduler

import "github.com/weir-project/weir/fsm"

// operatorStats summarizes the running operators of a fleet.
type operatorStats struct {
	count     int
	overflow  bool // there are more than Limits.Operators, so the other fields are incomplete
	moves     int
	splits    int
	merges    int
	reshards  int                     // splits and merges of shards, which the two fields above leave out
	movesFrom map[fsm.NodeName]int    // moves by origin, including those that have already stopped there
	leaving   map[fsm.Incarnation]int // placements that are being stopped, removed or moved away
	stopping  map[fsm.Incarnation]int // those of them that a move has ordered to stop
	// stopped counts the shards that moves are interrupting, and arrivals what moves and reshards are bringing to each node. reshardedKeys
	// is the share of the group's keys that its reshards cover, and stoppedKeys the part of it that has stopped. See pace.go.
	stopped                    int
	arrivals                   map[fsm.Incarnation]int
	reshardedKeys, stoppedKeys float64
	// changes holds, by changefeed name, how many running placements each node will gain or lose.
	changes map[string]map[fsm.Incarnation]int
	// running are the oldest moves.
	running []runningMove
	stuck   []fsm.Operator // oldest first
	warming []fsm.Operator // the operators whose origins still work
	// arriving has the destinations of the other moves, and of starts.
	arriving map[fsm.Incarnation]bool
}

type runningMove struct {
	dispatcher fsm.DispatcherID
	from, to   fsm.Incarnation
	stopped    bool // at its origin
}

const (
	// stuckPerPlan limits the stuck operators that one plan handles.
	stuckPerPlan = 64
	// movesPerPlan limits the running moves whose rates and destinations one plan looks up.
	movesPerPlan = 256
)

func (r *round) scanOperators() {
	name, f := "", r.agents
	for op := range r.in.View.Operators() {
		if op.Changefeed != name {
			name, f = op.Changefeed, r.fleetOf(op.Changefeed)
		}
		if f.ops.count < r.in.Limits.Operators {
			f.ops.add(r.in.View, &op)
			continue
		}
		f.ops.overflow = true
		if len(r.groups) == 0 {
			return
		}
	}
}

func (c *operatorStats) countMoveFrom(name fsm.NodeName) {
	if c.movesFrom == nil {
		c.movesFrom = make(map[fsm.NodeName]int)
	}
	c.movesFrom[name]++
}

func (c *operatorStats) add(view *fsm.View, op *fsm.Operator) {
	if c.count == 0 {
		c.leaving, c.changes = make(map[fsm.Incarnation]int), make(map[string]map[fsm.Incarnation]int)
		c.arriving, c.stopping = make(map[fsm.Incarnation]bool), make(map[fsm.Incarnation]int)
	}
	c.count++
	if op.Warming {
		c.warming = append(c.warming, *op)
	} else {
		c.arriving[op.ToIncarnation] = true
	}
	if op.StuckAt != 0 && len(c.stuck) < stuckPerPlan {
		c.stuck = append(c.stuck, *op)
	}
	if op.IsReshard() {
		c.addReshard(view, op)
		return
	}
	switch op.Kind {
	case fsm.OpMove:
		c.addMove(op)
	case fsm.OpRemove, fsm.OpStop:
		c.leaving[op.FromIncarnation]++
	case fsm.OpSplit:
		c.splits++
	case fsm.OpMerge:
		c.merges++
	case fsm.OpAdd:
		c.change(op.Changefeed, op.ToIncarnation, 1)
	}
}

// countReshard counts a split or a merge that creates some of a group's count shards.
func (c *operatorStats) countReshard(children int, count uint32, stops bool) {
	c.reshards++
	c.reshardedKeys += float64(children) / float64(count)
	if stops {
		c.stoppedKeys += float64(children) / float64(count)
	}
}

func (c *operatorStats) countArrival(to fsm.Incarnation) {
	if c.arrivals == nil {
		c.arrivals = make(map[fsm.Incarnation]int)
	}
	c.arrivals[to]++
}

func (c *operatorStats) addReshard(view *fsm.View, op *fsm.Operator) {
	c.countReshard(len(op.Children), op.Count, !op.Warming && op.StuckAt == 0)
	for _, id := range op.Subjects() {
		if row, _ := view.Dispatcher(id); row.Slot == op.ID && row.Phase != fsm.Absent {
			c.leaving[row.Incarnation]++
			c.change(op.Changefeed, row.Incarnation, -1)
		}
	}
	for to := range op.Destinations {
		c.change(op.Changefeed, to, 1)
		c.countArrival(to)
	}
}

func (c *operatorStats) addMove(op *fsm.Operator) {
	c.moves++
	c.countMoveFrom(op.From)
	if op.StuckAt == 0 { // a stuck move would hold up all others
		c.countArrival(op.ToIncarnation)
		if !op.Warming {
			c.stopped++
		}
	}
	c.change(op.Changefeed, op.ToIncarnation, 1)
	if !op.Moved {
		c.leaving[op.FromIncarnation]++
		c.change(op.Changefeed, op.FromIncarnation, -1)
	}
	if !op.Moved && !op.Warming {
		c.stopping[op.FromIncarnation]++
	}
	if len(c.running) < movesPerPlan {
		c.running = append(c.running, runningMove{op.Dispatcher, op.FromIncarnation, op.ToIncarnation, op.Moved})
	}
}

func (c *operatorStats) change(changefeed string, inc fsm.Incarnation, by int) {
	changes := c.changes[changefeed]
	if changes == nil {
		changes = make(map[fsm.Incarnation]int)
		c.changes[changefeed] = changes
	}
	changes[inc] += by
}

// movedBy returns who asked for the move that brought a dispatcher to its node. It returns false if there was no such move,
// or if its record is no longer retained.
func (p *planner) movedBy(row fsm.Dispatcher) (string, bool) {
	var last fsm.PlacementRecord
	for record := range p.in.View.History(row.ID) {
		last = record
	}
	op, ok := p.in.View.Operator(last.Operator)
	return op.By, ok && op.Kind == fsm.OpMove && op.Epoch == row.Epoch
}

// movedByUser reports whether someone other than the scheduler chose the dispatcher's node.
func (p *planner) movedByUser(row fsm.Dispatcher) bool {
	by, moved := p.movedBy(row)
	return moved && by != By
}

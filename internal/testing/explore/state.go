package explore

import "github.com/weir-project/weir/fsm"

// maxNodes bounds the nodes of a world.
const maxNodes = 3

// state is a global state: the state machine, the nodes and the sink.
type state struct {
	at    *fsmState
	nodes [maxNodes]node
	// done holds the track index up to which each cell is written to the sink. written and skipped are bit sets of the
	// barriers that were written to the sink and skipped by an administrator. In a group, done holds the cells' counters,
	// and written the barriers whose actions have committed.
	done             [maxCells]uint8
	written, skipped uint8
	// backup is the backup in its restored form, or nil. restored counts the restores.
	backup   *fsmState
	restored uint8
}

// maxCells bounds the cells of a world.
const maxCells = 6

// encode appends the state's canonical encoding to c.
func (s *state) encode(w *World, c []byte) []byte {
	n := s.at.number
	c = append(c, byte(n), byte(n>>8), byte(n>>16), byte(n>>24))
	for i := range w.Nodes {
		c = s.nodes[i].encode(c)
	}
	if s.backup != nil {
		n = s.backup.number
		c = append(c, s.restored+1, byte(n), byte(n>>8), byte(n>>16), byte(n>>24))
	}
	if w.Work > 0 {
		c = s.encodeWork(w, c)
	} else if len(w.Track) == 0 {
		return c
	}
	c = append(c, s.written, s.skipped)
	return append(c, s.done[:len(w.Cells)]...)
}

func (s *state) normalize(w *World) {
	for i := range w.Nodes {
		s.nodes[i].normalize(&w.Node)
	}
}

// overlap returns the cells with more than one writer. The main safety property is that there are none.
func (s *state) overlap(w *World) cells {
	var seen, twice cells
	write := func(c cells) {
		twice |= seen & c
		seen |= c
	}
	for i := range w.Nodes {
		n := &s.nodes[i]
		write(n.zombie | n.sent)
		write(n.old)
		for j := range n.count {
			if n.records[j].phase.writes() && !n.paused {
				write(n.records[j].cells)
			}
		}
	}
	return twice
}

// follow updates the nodes for a state machine transition. It returns false if that exceeds the world's bounds.
func (s *state) follow(w *World, e *edge) bool {
	before, after := s.at.shape, e.to.shape
	s.at = e.to
	for i := range w.Nodes {
		if !s.nodes[i].registered {
			s.nodes[i].registered = live(after.nodes[i].status)
			continue
		}
		if !live(after.nodes[i].status) || e.replaced[i] {
			s.nodes[i].end()
			s.nodes[i].registered = e.replaced[i]
			continue
		}
		s.nodes[i].follow(before, after, e)
	}
	s.initNewTables(w, before, after)
	return len(after.stragglers) <= maxStragglers && s.placements(w, after, e)
}

// initNewTables marks a new table's cells as written up to its start position.
func (s *state) initNewTables(w *World, before, after *shape) {
	for d := range after.rows {
		row := &after.rows[d]
		if len(w.Track) == 0 || before.hasTable(row.Table) {
			continue
		}
		for i := range w.Cells {
			if row.cells&(1<<i) != 0 {
				s.done[i] = uint8(w.trackIndex(row.Position))
			}
		}
	}
}

func (sh *shape) hasTable(id fsm.TableID) bool {
	for i := range sh.tabs {
		if sh.tabs[i].ID == id {
			return true
		}
	}
	return false
}

// live reports whether an incarnation has not ended.
func live(st fsm.NodeStatus) bool { return st == fsm.NodeStatusLive || st == fsm.NodeStatusFenced }

// end handles the end of the node's incarnation in the state machine. The process itself may still be writing.
func (n *node) end() {
	for i := range n.count {
		switch r := &n.records[i]; {
		case !r.phase.writes():
		case n.paused:
			n.late |= r.cells
		default:
			n.zombie |= r.cells
		}
	}
	*n = node{zombie: n.zombie, late: n.late, sent: n.sent, old: n.old}
}

// follow updates the intervals in which the node's placements have start and stop orders.
func (n *node) follow(before, after *shape, e *edge) {
	now := n.latest() + 1
	for i := range n.count {
		r := &n.records[i]
		if r.row < 0 {
			continue
		}
		was := &before.rows[r.row]
		row := e.rows[r.row]
		kept := e.kept[r.row]
		starting := kept && after.rows[row].Phase == fsm.Starting
		stopping := kept && after.rows[row].Phase == fsm.Stopping
		if was.Phase == fsm.Starting && !starting {
			r.startsEnd = now
		}
		if was.Phase != fsm.Stopping && stopping {
			r.stops, r.stopsEnd = now, open
		}
		if was.Phase == fsm.Stopping && !stopping {
			r.stopsEnd = now
		}
		if !kept {
			row, r.ended = -1, now
		} else if is := &after.rows[row]; is.write|is.pass != 0 {
			r.write, r.pass = max(is.write, r.write), max(is.pass, r.pass)
		}
		r.row = row
	}
}

// placements adds a record for each new placement. It returns false if that exceeds the world's bounds.
func (s *state) placements(w *World, after *shape, e *edge) bool {
	for d := range after.rows {
		row := &after.rows[d]
		if !row.placed() || e.keeps(d) {
			continue
		}
		n := &s.nodes[row.node]
		r := record{row: int8(d), cells: row.cells, starts: n.latest() + 1, startsEnd: open, ended: open, shard: shardRecord{waitsAt: row.hold}}
		if n.past() > w.Remembered || !n.add(r) {
			return false
		}
	}
	return true
}

// keeps reports whether the dispatcher with rank d after the transition kept its placement.
func (e *edge) keeps(d int) bool {
	for i, to := range e.rows {
		if int(to) == d {
			return e.kept[i]
		}
	}
	return false
}

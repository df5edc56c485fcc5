package explore

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// Liveness. Once user requests and faults stop, all work in progress must be able to finish. A state with no unfinished work
// is quiescent. A progress step is one that servers, nodes or the scheduler take on their own. A hang is a state from which
// no sequence of progress steps reaches a quiescent state.

// progress reports whether the system eventually takes the step on its own.
func (t *stepper) progress(s *state, a action) bool {
	//exhaustive:ignore
	switch a.kind {
	case doAdd, doWarm, doHandOver, doRegister, doResume, doExpire, doReport, doBarrierReport, doBarrierAll, doAdvance, doTick, doExpireLate,
		nodeLapses, proposeExpiry, nodeLands, doWait, doArrive, doActed, nodeArrives,
		nodeStarts, nodeToldStop, nodeBuilt, nodeAcked, nodeAdvances, nodeBegins, nodeWrites, nodePasses, nodeUnblocks:
		return true
	case doDecide: // an administrator eventually decides correctly
		return a.decision() != fsm.DecideSkip
	case nodeFenced: // a fence takes effect
		return s.at.shape.nodes[a.node()].status == fsm.NodeStatusFenced
	case nodeStops: // as ordered, or after a barrier write with an unknown outcome
		r := &s.nodes[a.node()].records[a.record()]
		return r.row >= 0 && (s.at.shape.rows[r.row].Phase == fsm.Stopping || r.barrier == unsure)
	default:
		return false
	}
}

// quiescent reports whether no operator or barrier is open and every dispatcher is running at the end of the track. If
// nothing can be placed, it requires only that no operator is open.
func (t *stepper) quiescent(s *state) bool {
	sh := s.at.shape
	if len(sh.ops) > 0 {
		return false
	}
	if !t.placeable(s) {
		return true
	}
	if len(sh.open) > 0 {
		return false
	}
	for d := range sh.rows {
		row := &sh.rows[d]
		if t.world.idle(sh, d) {
			continue
		}
		if row.Phase != fsm.Running {
			return false
		}
		r := s.recordOf(int8(d))
		if r == nil || r.phase != running || r.shard.waitsAt != 0 || len(t.world.Track) > 0 && int(r.at) != len(t.world.Track)-1 {
			return false
		}
	}
	return true
}

// placeable reports whether the scheduler can eventually place a dispatcher: the world allows it, the changefeed is running
// or can resume, and some node is available or can register again.
func (t *stepper) placeable(s *state) bool {
	sh := s.at.shape
	if len(sh.feeds) == 0 || sh.feeds[0].Status != fsm.ChangefeedRunning && !t.world.allows(doResume) || !t.world.allows(doAdd) {
		return false
	}
	for i := range sh.nodes {
		n := &sh.nodes[i]
		back := t.world.allows(doRegister)
		if !n.draining && (back || n.status == fsm.NodeStatusLive && !s.nodes[i].fenced) {
			return true
		}
	}
	return false
}

// graph holds the progress steps between states, and the quiescent states.
type graph struct {
	from, to  []uint32
	quiescent []uint32
}

func (g *graph) join(o *graph) {
	g.from, g.to, g.quiescent = append(g.from, o.from...), append(g.to, o.to...), append(g.quiescent, o.quiescent...)
}

// hang returns the lowest-numbered state that cannot reach a quiescent one.
func (g *graph) hang(states int) (number uint32, found bool) {
	// Build the reverse adjacency lists: the predecessors of state i are back[first[i]:first[i+1]].
	first := make([]uint32, states+1)
	for _, to := range g.to {
		first[to+1]++
	}
	for i := range states {
		first[i+1] += first[i]
	}
	back := make([]uint32, len(g.to))
	at := append([]uint32(nil), first...)
	for i, to := range g.to {
		back[at[to]] = g.from[i]
		at[to]++
	}
	good := make([]bool, states)
	todo := append([]uint32(nil), g.quiescent...)
	for _, i := range todo {
		good[i] = true
	}
	for len(todo) > 0 {
		i := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		for _, from := range back[first[i]:first[i+1]] {
			if !good[from] {
				good[from] = true
				todo = append(todo, from)
			}
		}
	}
	for i, ok := range good {
		if !ok {
			return uint32(i), true
		}
	}
	return 0, false
}

// waitsFor describes the unfinished work in a state.
func (t *stepper) waitsFor(s *state) string {
	sh := s.at.shape
	parts := []string{fmt.Sprintf("%d operators and %d barriers are open", len(sh.ops), len(sh.open))}
	for d := range sh.rows {
		parts = append(parts, fmt.Sprintf("dispatcher %d is %s at %s", sh.rows[d].ID, sh.rows[d].Phase, sh.rows[d].Position))
	}
	return strings.Join(parts, ", ")
}

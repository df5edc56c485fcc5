package scheduler

import (
	"math"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// In a rolling restart every dispatcher has to leave its node once, and any further move is wasted. Nobody announces such a
// restart, so the scheduler infers it from the placements that ended with a graceful shutdown, and reacts in two ways:
//
//   - For Limits.RestartMS, work goes to the nodes that have restarted already.
//   - For Limits.JoinMS, nothing is moved for an optimization. The node is about to return, and the next one to leave.

// restartLoopMS is the period in which only the first shutdown of a node pauses optimizations. A node that restarts over and
// over would otherwise pause them forever.
const restartLoopMS = 60_000

// shutdowns summarizes the recent graceful shutdowns of nodes that had work.
type shutdowns struct {
	// latestAgeMS is the time since the latest one.
	latestAgeMS uint64
	// ageMS is, for each node, the time since its first one within restartLoopMS.
	ageMS map[fsm.NodeName]uint64
}

func newShutdowns() shutdowns {
	return shutdowns{latestAgeMS: math.MaxUint64, ageMS: make(map[fsm.NodeName]uint64)}
}

func (s *shutdowns) record(name fsm.NodeName, ageMS uint64) {
	s.latestAgeMS = min(s.latestAgeMS, ageMS)
	if ageMS < restartLoopMS {
		s.ageMS[name] = max(s.ageMS[name], ageMS)
	}
}

// restarting reports whether a rolling restart may be under way.
func (p *planner) restarting() bool { return p.past.shutdowns.latestAgeMS < p.in.Limits.RestartMS }

// restartsNext reports whether a rolling restart may be under way and has not reached the node yet.
func (p *planner) restartsNext(n *node) bool {
	return p.restarting() && n.ageMS >= p.in.Limits.RestartMS
}

// pausedForRestart reports whether optimizations must wait because a node has just shut down. They need not wait if all nodes have
// just started and none is missing, because the restart is then over.
func (p *planner) pausedForRestart() bool {
	recent := false
	for name, ageMS := range p.past.shutdowns.ageMS {
		if ageMS >= p.in.Limits.JoinMS {
			continue
		}
		if n, _ := p.in.View.Node(name); n.Status != fsm.NodeStatusLive {
			return true
		}
		recent = true
	}
	return recent && slices.ContainsFunc(p.nodes, func(n *node) bool { return n.ageMS >= p.in.Limits.ColdStartMS })
}

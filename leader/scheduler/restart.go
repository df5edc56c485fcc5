package scheduler

import "github.com/weir-project/weir/fsm"

// In a rolling restart every dispatcher has to leave its node once, and any further move is wasted. Nobody announces such a
// restart, so the scheduler infers it from the placements that ended with a graceful shutdown, and reacts in two ways:
//
//   - For Limits.RestartMS, work goes to the nodes that have restarted already.
//   - For Limits.JoinMS, nothing is moved for an optimization. The node is about to return, and the next one to leave.
//
// Both apply only to the fleet of that node. An autoscaled group may lose a worker every few seconds, which says nothing about
// the others.

// restartLoopMS is the period in which only the first shutdown of a node pauses optimizations. A node that restarts over and
// over would otherwise pause them forever.
const restartLoopMS = 60_000

// shutdowns holds the recent graceful shutdowns of the nodes that had work.
type shutdowns map[fsm.NodeName]shutdownAges

// shutdownAges are the times since a node's latest shutdown, and since its first one within restartLoopMS.
type shutdownAges struct{ latestMS, firstMS uint64 }

// record adds a shutdown. Shutdowns arrive newest first.
func (s shutdowns) record(name fsm.NodeName, ageMS uint64) {
	ages, known := s[name]
	if !known {
		ages.latestMS = ageMS
	}
	if !known || ageMS < restartLoopMS {
		ages.firstMS = ageMS
	}
	s[name] = ages
}

// inferRestarts marks the fleet if one of its nodes has recently shut down. Optimizations need not pause if all its nodes have just
// started and none is missing, because the restart is then over.
func (p *planner) inferRestarts() {
	for name, ages := range p.past.shutdowns { // flags are only ever set, so the order does not matter
		n, known := p.in.View.Node(name)
		if !known || n.Group != p.group.Name {
			continue // a node that has been removed is not about to return
		}
		if ages.latestMS < p.in.Limits.RestartMS {
			p.restarting = true
		}
		if ages.firstMS < p.in.Limits.JoinMS && (n.Status != fsm.NodeStatusLive || p.established) {
			p.paused = true
		}
	}
}

// restartsNext reports whether a rolling restart may be under way and has not reached the node yet.
func (p *planner) restartsNext(n *node) bool {
	return p.restarting && n.ageMS >= p.in.Limits.RestartMS
}

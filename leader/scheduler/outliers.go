package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// The shards of a service can run while their callers are not served. Package outlier finds the workers that are to blame for that.

// vacateEjected moves the shards of ejected workers to the others.
func (p *planner) vacateEjected() {
	for _, n := range p.nodes {
		if n.ejected {
			p.vacate(n, "its worker does not serve its requests", func(*feed) bool { return true })
		}
	}
}

// warmsUpInVain reports whether one of the scheduler's moves leads to a worker that has been ejected since, while another has room. An
// owner that is shutting down has no time for a second warm-up after this one.
func (p *planner) warmsUpInVain(op *fsm.Operator) bool {
	if to := p.nodeOf[op.ToIncarnation]; op.By != By || to == nil || !to.ejected {
		return false
	}
	return slices.ContainsFunc(p.pool(p.feedByID(p.group.ID)).members, func(m member) bool { return !m.ejected && m.placements < m.capacity })
}

// hasTrialShard reports whether a worker that was ejected has the one shard with which it must show that it serves again.
func (n *node) hasTrialShard() bool { return n.onTrial && n.dispatchers > 0 }

// needsComparison reports whether the requests of a shard's worker fail while all its peers are idle. Only a peer's error rate can show that the
// worker is the cause, so balancing must not wait for the cooldown.
func (p *planner) needsComparison(row fsm.Dispatcher) bool {
	if p.in.Failing == nil || !p.isGroup() || !p.in.Failing(row.Incarnation) {
		return false
	}
	return !slices.ContainsFunc(p.nodes, func(n *node) bool { return n.incarnation != row.Incarnation && n.placements > 0 })
}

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

// judgeOutliers keeps shards away from ejected workers, and further shards from those on trial.
func (o *pool) judgeOutliers() {
	for i := range o.members {
		o.members[i].judgeOutlier()
	}
}

// judgeOutlier is repeated after each assignment, because one plan can place many shards.
func (m *member) judgeOutlier() {
	switch {
	case m.ejected:
		m.trust, m.proven = ejected, false
	case m.onTrial && m.dispatchers > 0:
		m.trust, m.proven = max(m.trust, onProbation), false
	}
}

// needsComparison reports whether the requests of a shard's worker fail while all its peers are idle. Only a peer's error rate can show that the
// worker is the cause, so balancing must not wait for the cooldown.
func (p *planner) needsComparison(row fsm.Dispatcher) bool {
	if p.in.Failing == nil || !p.isGroup() || !p.in.Failing(row.Incarnation) {
		return false
	}
	return !slices.ContainsFunc(p.nodes, func(n *node) bool { return n.incarnation != row.Incarnation && n.placements > 0 })
}

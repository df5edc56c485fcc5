package scheduler

// The shards of a service can run while their callers are not served. Package outlier finds the workers that are to blame for that.

// vacateEjected moves the shards of ejected workers to the others.
func (p *planner) vacateEjected() {
	for _, n := range p.nodes {
		if n.ejected {
			p.vacate(n, "its worker does not serve its requests", func(*feed) bool { return true })
		}
	}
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

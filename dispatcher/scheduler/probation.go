package scheduler

// A worker that crashes costs its shards a whole lease, and a release that crashes after every start would cost that again and
// again. While a group's workers keep dying young (fsm.WorkerCrashes), a new worker is therefore on probation until it has outlived
// them. It gets shards only if no other worker can take them.

func (p *planner) outliveMS() uint64 { return p.group.WorkerCrashes.OutliveMS(p.nowMS) }

// doomedMS returns the age below which a worker is likely to crash whatever shards it has, or zero. The usual age of the crashes
// counts only if some worker has passed it, because otherwise none is safer than another.
func (p *planner) doomedMS() uint64 {
	c := &p.group.WorkerCrashes
	if usualEndMS := c.UsualEndMS(p.nowMS); usualEndMS <= p.oldestMS() {
		return max(c.DoomedMS(p.nowMS), usualEndMS)
	}
	return c.DoomedMS(p.nowMS)
}

func (p *planner) oldestMS() (ageMS uint64) {
	for _, n := range p.nodes {
		ageMS = max(ageMS, n.ageMS)
	}
	return ageMS
}

// probationMS returns the age below which a worker is on probation. Only workers that are much younger than the oldest one are,
// because otherwise nothing sets them apart.
func (p *planner) probationMS() uint64 {
	if p.outliveMS() == 0 {
		return 0
	}
	return min(p.outliveMS(), p.oldestMS()/2)
}

package scheduler

// A worker that crashes costs its shards a whole lease, and a release that crashes after every start would cost that again and
// again. While a group's workers keep dying young (fsm.WorkerCrashes), a new worker is therefore on probation until it has outlived
// them. It gets shards only if no other worker can take them.

func (p *planner) outliveMS() uint64 { return p.group.WorkerCrashes.OutliveMS(p.nowMS) }

// doomedMS returns the age below which a worker is likely to crash whatever shards it has, or zero.
func (p *planner) doomedMS() uint64 {
	c := &p.group.WorkerCrashes
	return max(c.DoomedMS(p.nowMS), c.UsualEndMS(p.nowMS))
}

// probationMS returns the age below which a worker is on probation. Only workers that are much younger than the oldest one are,
// because otherwise nothing sets them apart.
func (p *planner) probationMS() uint64 {
	if p.outliveMS() == 0 {
		return 0
	}
	oldestMS := uint64(0)
	for _, n := range p.nodes {
		oldestMS = max(oldestMS, n.ageMS)
	}
	return min(p.outliveMS(), oldestMS/2)
}

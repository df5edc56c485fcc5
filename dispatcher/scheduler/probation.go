package scheduler

import "github.com/weir-project/weir/fsm"

// A worker that crashes costs its shards a whole lease, and a release that crashes after every start would cost that again and
// again. While a group's workers keep dying young (fsm.WorkerCrashes), a new worker is therefore on probation until it has outlived
// them. It gets shards only if no other worker can take them.

const (
	// probationMarginMS is added to one and a half times the life of the crashed workers.
	probationMarginMS = 5_000
	// Two crashes of workers that lived for longer than shortLifeMS may be a coincidence, so it then takes three.
	shortLifeMS = 60_000
)

// outliveMS returns the age at which a worker has outlived those that keep crashing, or zero if none do.
func (p *planner) outliveMS() uint64 {
	c := p.group.WorkerCrashes
	if c.Count < 2 || (c.Count == 2 && c.LifeMS > shortLifeMS) || p.nowMS-c.LastMS > fsm.WorkerCrashMemoryMS {
		return 0
	}
	return c.LifeMS + c.LifeMS/2 + probationMarginMS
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

// diesWithoutShards reports whether the group's young workers have recently crashed although they had no shards.
func (p *planner) diesWithoutShards() bool {
	c := p.group.WorkerCrashes
	return c.IdleMS != 0 && p.nowMS-c.IdleMS <= 2*c.LifeMS+shortLifeMS
}

package fsm

// A bad release crashes some time after each start, and its supervisor starts it again, often under a new name. Neither names nor
// hosts tell its processes from the healthy ones. Their age does: none of them grows old. From [Level5] on, a group therefore
// records how long its crashed workers have lived, and the scheduler distrusts workers until they are older than that.

const (
	// workerCrashMemoryMS is how long a run of crashes is remembered after its latest. It exceeds the longest delay with which
	// Kubernetes restarts a container.
	workerCrashMemoryMS = 600_000
	// outliveMarginMS is added to one and a half times the life of the crashed workers.
	outliveMarginMS = 5_000
	// Two crashes of workers that lived for longer than shortLifeMS may be a coincidence, so it then takes three.
	shortLifeMS = 60_000
)

// WorkerCrashes describes a group's latest run of workers that were lost soon after they had registered. It is zero below [Level5].
type WorkerCrashes struct {
	// Count leaves out the workers that were running when the first one crashed. They may have been lost together with it.
	Count uint32
	// LifeMS is about the longest life among the recent ones.
	LifeMS uint64
	// FirstMS is by when the first one had crashed, and LastMS when the latest was found to be lost. IdleMS is the same for the latest
	// that had no shards, and so cannot have been killed by one; zero if there was none.
	FirstMS, LastMS, IdleMS uint64
	// Idle counts the occasions on which workers without shards were lost.
	Idle uint32
	// Last is the latest one's name.
	Last NodeName
}

// OutliveMS returns the age at which a worker has outlived those that keep crashing, or zero if none do.
func (c *WorkerCrashes) OutliveMS(nowMS uint64) uint64 {
	if c.Count < 2 || (c.Count == 2 && c.LifeMS > shortLifeMS) || nowMS-c.LastMS > workerCrashMemoryMS {
		return 0
	}
	return c.longestLifeMS()
}

func (c *WorkerCrashes) longestLifeMS() uint64 { return c.LifeMS + c.LifeMS/2 + outliveMarginMS }

// DoomedMS is OutliveMS if workers have repeatedly crashed even without shards, and otherwise zero. The death of a younger worker
// then says nothing about its shards.
func (c *WorkerCrashes) DoomedMS(nowMS uint64) uint64 {
	if c.Idle < 2 || nowMS-c.IdleMS > 2*c.LifeMS+shortLifeMS {
		return 0
	}
	return c.OutliveMS(nowMS)
}

// undetectedMS estimates how long ago a worker has crashed. An expiry comes one lease after the crash. If the present leader has
// never renewed the worker, its predecessor may have waited for up to another lease. Assuming that it did makes runs look too
// short rather than too long, so that an election cannot clear a guilty shard.
func (s *State) undetectedMS(n *Node, why endCause) uint64 {
	switch {
	case why.reason != EndedByExpiry:
		return 0
	case n.LastTick <= s.meta.BeganAt:
		return 2*uint64(n.LeaseMS) + proofMarginMS
	default:
		return uint64(n.LeaseMS)
	}
}

// recordCrash is called for a live worker that has expired or exited, before its placements end.
func (s *State) recordCrash(n Node, why endCause) {
	undetectedMS := s.undetectedMS(&n, why)
	group, exists := s.Group(n.Group)
	nowMS := s.meta.TimeMS
	lifeMS := nowMS - n.RegisteredMS - min(nowMS-n.RegisteredMS, undetectedMS)
	c := &group.WorkerCrashes
	if !exists || (lifeMS >= c.DoomedMS(nowMS) && s.blameShards(n, undetectedMS)) {
		return
	}
	switch {
	case lifeMS >= crashHorizonMS:
		return
	case c.Count == 0 || nowMS-c.LastMS > workerCrashMemoryMS:
		*c = WorkerCrashes{FirstMS: nowMS - min(nowMS, undetectedMS, uint64(n.LeaseMS))}
	case n.RegisteredMS+proofMarginMS < c.FirstMS:
		return
	}
	c.add(n.Name, lifeMS, nowMS, s.Load(n.Incarnation).Placements == 0)
	s.setChangefeed(group)
}

// add counts a crash. One that ends a much longer life than the others probably has another cause, such as the loss of a machine. It
// therefore raises LifeMS only by a step, and is no evidence that the others crash without shards.
func (c *WorkerCrashes) add(name NodeName, lifeMS, nowMS uint64, idle bool) {
	if c.Count < 2 { // the first may have been a healthy worker of any age, which the bad release then replaced
		c.LifeMS = lifeMS
	}
	typicalMS := c.longestLifeMS()
	if idle && c.Count > 0 && lifeMS <= typicalMS && (c.Idle == 0 || nowMS-c.IdleMS > proofMarginMS) {
		c.Idle, c.IdleMS = c.Idle+1, nowMS
	}
	c.Count++
	c.LifeMS = max(min(lifeMS, typicalMS), c.LifeMS-c.LifeMS/4)
	c.LastMS, c.Last = nowMS, name
}

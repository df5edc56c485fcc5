package fsm

// A bad release crashes some time after each start, and its supervisor starts it again, often under a new name. Neither names nor
// hosts tell its processes from the healthy ones. Their age does: none of them grows old. From [Level5] on, a group therefore
// records how long its crashed workers have lived, and the scheduler distrusts workers until they are older than that.

// WorkerCrashMemoryMS is how long a run of crashes is remembered after its latest. It exceeds the longest delay with which
// Kubernetes restarts a container.
const WorkerCrashMemoryMS = 600_000

// WorkerCrashes describes a group's latest run of workers that were lost soon after they had registered. It is zero below [Level5].
type WorkerCrashes struct {
	// Count leaves out the workers that were running when the first one crashed. They may have been lost together with it.
	Count uint32
	// LifeMS is about the longest life among the recent ones.
	LifeMS uint64
	// FirstMS is when the first one crashed, and LastMS when the latest was found to be lost. IdleMS is the same for the latest
	// that had no shards, and so cannot have been killed by one; zero if there was none.
	FirstMS, LastMS, IdleMS uint64
	// Last is the latest one's name.
	Last NodeName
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
	if !exists || s.blameShards(n, undetectedMS) {
		return
	}
	nowMS := s.meta.TimeMS
	lifeMS := nowMS - n.RegisteredMS - min(nowMS-n.RegisteredMS, undetectedMS)
	c := &group.WorkerCrashes
	switch {
	case lifeMS >= crashHorizonMS:
		return
	case c.Count == 0 || nowMS-c.LastMS > WorkerCrashMemoryMS:
		*c = WorkerCrashes{FirstMS: n.RegisteredMS + lifeMS}
	case n.RegisteredMS+proofMarginMS < c.FirstMS:
		return
	case c.Count == 1: // the first may have been a healthy worker of any age, which the bad release then replaced
		c.LifeMS = 0
	}
	c.Count++
	c.LifeMS = max(lifeMS, c.LifeMS-c.LifeMS/4)
	c.LastMS, c.Last = nowMS, n.Name
	if s.Load(n.Incarnation).Placements == 0 {
		c.IdleMS = nowMS
	}
	s.setChangefeed(group)
}

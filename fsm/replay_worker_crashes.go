package fsm

import "math"

// This file has rules of [Level5] only. They remain so that its logs replay to the same state, and must not change. Later levels use
// worker_losses.go.
//
// A bad release crashes some time after each start, and its supervisor starts it again, often under a new name. Neither names nor
// hosts tell its processes from the healthy ones. Their age does: none of them grows old. A group therefore
// records how long its crashed workers have lived, and the scheduler distrusts workers until they are older than that.

const (
	// workerCrashMemoryMS is how long a run of crashes is remembered after its latest. It exceeds the longest delay with which
	// Kubernetes restarts a container.
	workerCrashMemoryMS = 600_000
	// outliveMarginMS is added to one and a half times the life of the crashed workers.
	outliveMarginMS = 5_000
	// Two crashes of workers that lived for longer than shortLifeMS may be a coincidence, so it then takes three.
	shortLifeMS = 60_000
	// maxAlike keeps a long run of similar lives from outweighing several different ones.
	maxAlike = 4
)

// WorkerCrashes describes a group's latest run of workers that were lost soon after they had registered. Only [Level5] maintains it.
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
	// Alike grows with each crash that ends a life of about TypicalMS, and is halved by any other.
	Alike     uint32
	TypicalMS uint64
	// Last is the latest one's name.
	Last NodeName
}

// outliveMS returns the age at which a worker has outlived those that keep crashing, or zero if none do.
func (c *WorkerCrashes) outliveMS(nowMS uint64) uint64 {
	if c.Count < 2 || (c.Count == 2 && c.LifeMS > shortLifeMS) || nowMS-c.LastMS > workerCrashMemoryMS {
		return 0
	}
	return c.longestLifeMS()
}

func (c *WorkerCrashes) longestLifeMS() uint64 { return c.LifeMS + c.LifeMS/2 + outliveMarginMS }

// DoomedMS is outliveMS if workers have repeatedly crashed even without shards, and otherwise zero. The death of a younger worker
// then says nothing about its shards.
func (c *WorkerCrashes) DoomedMS(nowMS uint64) uint64 {
	if c.Idle < 2 || nowMS-c.IdleMS > 2*c.LifeMS+shortLifeMS {
		return 0
	}
	return c.outliveMS(nowMS)
}

// UsualEndMS returns the age by which the workers crash, if they keep doing so at about the same age, and otherwise zero. That
// suggests a bad release, but does not prove it: a shard that is given to each new worker at the same age has the same effect.
func (c *WorkerCrashes) UsualEndMS(nowMS uint64) uint64 {
	if c.Alike < 2 || c.outliveMS(nowMS) == 0 {
		return 0
	}
	return c.TypicalMS + toleranceMS(c.TypicalMS)
}

// isEarly reports whether a worker that crashes at the given age has lived clearly less long than is typical.
func (c *WorkerCrashes) isEarly(ageMS uint64) bool {
	return ageMS+toleranceMS(c.TypicalMS) < c.TypicalMS
}

// toleranceMS returns by how much two measurements of a duration may differ if they have the same cause.
func toleranceMS(ms uint64) uint64 { return ms/4 + proofMarginMS }

func alike(ms, referenceMS uint64) bool {
	return max(ms, referenceMS)-min(ms, referenceMS) <= toleranceMS(referenceMS)
}

// undetectedMS returns how long ago a worker has crashed: at most atMostMS, and perhaps slackMS less. An expiry comes one lease after
// the crash. If the present leader has never renewed the worker, its predecessor may have waited for up to another lease. Assuming
// that it did makes runs look too short rather than too long, so that an election cannot clear a guilty shard.
func (s *State) undetectedMS(n *Node, why endCause) (atMostMS, slackMS uint64) {
	if why.reason != EndedByExpiry {
		return uint64(why.agoMS), 0
	}
	if n.LastTick <= s.meta.BeganAt {
		slackMS = uint64(n.LeaseMS) + proofMarginMS
	}
	return uint64(n.LeaseMS) + slackMS, slackMS
}

// justLostWorker reports whether the group's latest placement to end was lost with its worker a moment ago, independently of the
// loss of n. With proofs of exit, a moment is enough for a shard to move from that worker to n, and to kill it too.
func (d *data) justLostWorker(group ChangefeedID, n *Node, why endCause) bool {
	lost := false
	for r := range d.RecentPlacementsOf(group) {
		if !r.Lost() || d.meta.TimeMS-r.EndedMS > proofMarginMS {
			break
		}
		if row, _ := d.Dispatcher(r.Dispatcher); why.reason == EndedByExit && row.Incarnation == n.Incarnation {
			return false
		}
		lost = true
	}
	return lost
}

// replayCrash is called for a live worker that has expired or exited, before its placements end.
func (s *State) replayCrash(n Node, why endCause) {
	undetectedMS, slackMS := s.undetectedMS(&n, why)
	group, exists := s.groupRow(n.Group)
	nowMS := s.meta.TimeMS
	lifeMS := nowMS - n.RegisteredMS - min(nowMS-n.RegisteredMS, undetectedMS)
	c := &group.WorkerCrashes
	if !exists {
		return
	}
	// A shard kills only its own worker, so workers that are lost together have another cause.
	s.doubtIsolations(group.ID, func(row *Dispatcher) uint32 {
		if row.Phase == Absent && nowMS-row.PhaseMS <= proofMarginMS {
			return 1
		}
		return 0
	})
	crash := workerCrash{
		undetectedMS: undetectedMS, slackMS: slackMS, together: s.justLostWorker(group.ID, &n, why),
		expired:  why.reason == EndedByExpiry,
		usualAge: lifeMS < c.UsualEndMS(nowMS) && !c.isEarly(lifeMS+slackMS),
	}
	explained := lifeMS >= c.DoomedMS(nowMS) && s.blameShards(n, crash)
	switch {
	case lifeMS >= crashHorizonMS:
		return
	case explained: // if the shard is healthy after all, its workers keep dying at one age
		c.compare(lifeMS, slackMS)
		s.setChangefeed(group)
		return
	case c.Count == 0 || nowMS-c.LastMS > workerCrashMemoryMS:
		*c = WorkerCrashes{FirstMS: nowMS - min(nowMS, undetectedMS-slackMS)}
	case n.RegisteredMS+proofMarginMS < c.FirstMS:
		return
	}
	wasDoomed := c.DoomedMS(nowMS) > 0
	c.compare(lifeMS, slackMS)
	c.add(&n, min(max(c.LifeMS, lifeMS), lifeMS+slackMS), nowMS, s.Load(n.Incarnation).Placements == 0)
	if !wasDoomed && c.DoomedMS(nowMS) > 0 {
		s.doubtIsolations(group.ID, func(*Dispatcher) uint32 { return math.MaxUint32 }) // their workers may have crashed by themselves too
	}
	s.setChangefeed(group)
}

// compare notes whether a life, which may have been up to slackMS longer, is like the earlier ones.
func (c *WorkerCrashes) compare(lifeMS, slackMS uint64) {
	nearestMS := min(max(c.TypicalMS, lifeMS), lifeMS+slackMS)
	if c.Count > 0 && alike(nearestMS, c.TypicalMS) {
		c.Alike = min(c.Alike+1, maxAlike)
		return
	}
	c.Alike /= 2
	if c.Alike == 0 {
		c.TypicalMS = lifeMS + slackMS/2
	}
}

// add counts a crash. One that ends a much longer life than the others probably has another cause, such as the loss of a machine. It
// therefore raises LifeMS only by a step, and is no evidence that the others crash without shards.
func (c *WorkerCrashes) add(n *Node, lifeMS, nowMS uint64, idle bool) {
	// The first may have been a healthy worker of any age, which the bad release then replaced. A life that is shorter by only a
	// lease is no sign of that, because a restarted worker waits so long for its name.
	if c.Count == 0 || (c.Count == 1 && c.LifeMS > lifeMS+uint64(n.LeaseMS)+proofMarginMS) {
		c.LifeMS = lifeMS
	}
	longestMS := c.longestLifeMS()
	if idle && c.Count > 0 && lifeMS <= longestMS && (c.Idle == 0 || nowMS-c.IdleMS > proofMarginMS) {
		c.Idle, c.IdleMS = c.Idle+1, nowMS
	}
	c.Count++
	c.LifeMS = max(min(lifeMS, longestMS), c.LifeMS-c.LifeMS/16)
	c.LastMS, c.Last = nowMS, n.Name
}

package leader

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// A silent worker with a failsafe limit may well be working, and its expiry would restart its handlers. The leader expires it as early
// as any other node if it alone is missing. It waits in the two situations that suggest an outage instead:
//
//   - No worker of its group is heard or tries to register, so nobody could take its shards.
//   - Workers are still returning: from a lapse, to a new leader, to a leader that has turned them away, or late and in large numbers.
//
// The number of silent workers is no such sign, because they may have died together. Only those that come back show an overload.
//
// Like the grace, this only makes expiries later, and so plays no part in safety.

const (
	// maxReturnWait bounds the second wait, so that a peer on a bad link cannot keep a dead worker's shards idle.
	maxReturnWait = time.Minute
	// applicantMemory exceeds the backoff between two attempts to register.
	applicantMemory = 5 * time.Second
	// headStart lets the workers return if one that has started during their outage is the first to reach the leader.
	headStart = 2 * time.Second
	// everyGroup is the key of returns that show an outage of the cluster itself.
	everyGroup = ""
	// Late workers show an overload if they are at least minLate, and one in lateShare of all nodes. Fewer may just have bad links.
	minLate   = 10
	lateShare = 100

	stragglersEvery = time.Second
)

// arrivals records, by group, when the latest worker has returned from a lapse or failed to register, and when the group last
// had no worker that could take shards.
type arrivals struct {
	mu                          sync.Mutex
	returned, applied, deserted map[string]clock.Reading
	// late has the workers, of any group, whose heartbeats have been late since lateSince.
	late      map[fsm.Incarnation]struct{}
	lateSince clock.Reading

	// replaceableAt belongs to expiryLoop. It says since when a worker has been spared although a peer could take over.
	replaceableAt map[fsm.Incarnation]clock.Reading
}

func newArrivals() *arrivals {
	return &arrivals{returned: map[string]clock.Reading{}, applied: map[string]clock.Reading{}, deserted: map[string]clock.Reading{}}
}

func (a *arrivals) note(times map[string]clock.Reading, group string, now clock.Reading) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, known := times[group]; !known {
		maps.DeleteFunc(times, func(_ string, at clock.Reading) bool { return clock.MinElapsed(at, now) > fence.MaxLease })
	}
	times[group] = now
}

func (a *arrivals) within(times map[string]clock.Reading, group string, now clock.Reading, d time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	at, known := times[group]
	return known && clock.MinElapsed(at, now) < d
}

// countLate records a late heartbeat, and reports whether enough workers have sent one within a lease. The count then starts again.
func (a *arrivals) countLate(n *fsm.Node, enough int, now clock.Reading) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.late == nil || clock.MinElapsed(a.lateSince, now) > leaseOf(*n) {
		a.late, a.lateSince = map[fsm.Incarnation]struct{}{}, now
	}
	a.late[n.Incarnation] = struct{}{}
	if len(a.late) < enough {
		return false
	}
	a.late = nil
	return true
}

// NoteApplicant tells the leader that a worker has failed to join a group. A silent predecessor may hold its name or its quota.
func (l *Leader) NoteApplicant(group string) {
	if r := l.current(); r != nil {
		if _, exists := r.recent().Group(group); exists {
			r.arrivals.note(r.arrivals.applied, group, r.cfg.Clock.Now())
		}
	}
}

// noteReturn must precede recordHeartbeat, after which the worker counts as one that could take its peers' shards. It counts a lapse
// only at the first heartbeat after a silence, because a worker that hears no acks keeps reporting a closed gate.
func (r *leaderTerm) noteReturn(c *peer, n *fsm.Node, hb *session.Heartbeat, now clock.Reading) {
	if n.FailsafeMS == 0 {
		return
	}
	var info LeaseInfo
	c.describe(&info, now)
	switch {
	case !info.Heard && hb.NewestAck > 0:
		r.arrivals.note(r.arrivals.returned, everyGroup, now)
	case info.Heard && !hb.GateOpen && info.HeardAge > leaseOf(*n)*3/4: // longer than a worker waits for an ack before it opens another session
		r.tracker.Returned(uint64(n.Incarnation))
		r.arrivals.note(r.arrivals.returned, n.Group, now)
	case !hb.GateOpen && r.arrivals.within(r.arrivals.returned, everyGroup, now, leaseOf(*n)) && c.sinceOpen(now) < maxReturnWait:
		r.tracker.Returned(uint64(n.Incarnation)) // in an overload, even a sound worker gets its acks too late
	}
	late := info.Heard && info.HeardAge > leaseOf(*n)/2 // the longest period is a third of the lease
	if late && r.arrivals.countLate(n, max(minLate, r.recent().ActiveNodeCount()/lateShare), now) {
		r.arrivals.note(r.arrivals.returned, everyGroup, now)
	}
}

// spareFailsafeWorkers returns the incarnations that are to be expired now.
func (r *leaderTerm) spareFailsafeWorkers(view *fsm.View, due []fence.Expirable, now clock.Reading) (expire []fence.Expirable) {
	a, takers := r.arrivals, map[string]bool{}
	previous := a.replaceableAt
	a.replaceableAt = nil
	for _, e := range due {
		n, _ := view.NodeOf(fsm.Incarnation(e.Incarnation))
		if !mayContinue(view, &n, e.Silent) || r.isBroken(&n, now) {
			expire = append(expire, e)
			continue
		}
		if _, known := takers[n.Group]; !known {
			takers[n.Group] = r.hasTaker(view, n.Group, now)
		}
		if !takers[n.Group] {
			a.note(a.deserted, n.Group, now)
		}
		if a.within(a.deserted, n.Group, now, headStart) {
			continue
		}
		since, known := previous[n.Incarnation]
		if !known {
			since = now
		}
		if a.replaceableAt == nil {
			a.replaceableAt = map[fsm.Incarnation]clock.Reading{}
		}
		a.replaceableAt[n.Incarnation] = since
		returning := a.within(a.returned, n.Group, now, leaseOf(n)) || a.within(a.returned, everyGroup, now, leaseOf(n))
		if !returning || clock.MinElapsed(since, now) >= maxReturnWait {
			expire = append(expire, e)
		}
	}
	return expire
}

// mayContinue reports whether a silent worker can still be working, and nobody has asked it to stop.
func mayContinue(view *fsm.View, n *fsm.Node, silent time.Duration) bool {
	if n.FailsafeMS == 0 || n.Status != fsm.NodeStatusLive || n.Draining {
		return false
	}
	group, _ := view.Group(n.Group)
	return group.Status == fsm.ChangefeedRunning && silent < leaseOf(*n)+time.Duration(n.FailsafeMS)*time.Millisecond
}

// isBroken reports whether a worker is due although the leader hears it, because it acts on neither acks nor orders.
func (r *leaderTerm) isBroken(n *fsm.Node, now clock.Reading) bool {
	c := r.peer(n.Incarnation)
	return c != nil && c.heardWithin(now, leaseOf(*n)) && r.tracker.IsSilenced(uint64(n.Incarnation), now)
}

func (r *leaderTerm) hasTaker(view *fsm.View, group string, now clock.Reading) bool {
	for n := range view.Workers(group) {
		if n.Status != fsm.NodeStatusLive || n.Draining {
			continue
		}
		if contact := r.contact(view, &n, now); contact.Heard && !contact.Silent {
			return true
		}
	}
	return r.arrivals.within(r.arrivals.applied, group, now, applicantMemory)
}

// stragglerLoop says goodbye for the stragglers that cannot be working any longer. That has to be recorded, because a later pause would
// hide that their shards have had successors.
func (r *leaderTerm) stragglerLoop(ctx context.Context) error {
	return r.every(ctx, stragglersEvery, func(ctx context.Context) error {
		var goodbyes []fsm.Command
		for s, working := range r.recent().Stragglers() {
			if !working && len(goodbyes) < perProposal {
				goodbyes = append(goodbyes, &fsm.Goodbye{Node: s.Node, Incarnation: s.Incarnation})
			}
		}
		if len(goodbyes) == 0 {
			return nil
		}
		if _, err := r.propose(ctx, byLeader, goodbyes...); err != nil {
			r.log.Debug("stragglers not forgotten; will retry", "error", err)
		}
		return nil
	})
}

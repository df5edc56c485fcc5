package leader

import (
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/liveness"
)

// A worker's lease is long, so that its shards outlast an election. The leader cannot reassign them any sooner, but it need not
// wait that long to doubt the worker. One that has missed a few heartbeats, or has closed its session for good, gets no further shards,
// and its shards do not count as working.

const (
	// workerHeartbeat is the longest period that package shards chooses by itself.
	workerHeartbeat  = time.Second
	missedHeartbeats = 3
)

// Contact says whether the leader hears a worker. It returns false if this server is not the leader.
func (l *Leader) Contact(view *fsm.View, n *fsm.Node) (liveness.Contact, bool) {
	r := l.current()
	if r == nil {
		return liveness.Contact{}, false
	}
	c := r.contact(view, n, r.cfg.Clock.Now())
	c.Requests = r.outliers.verdict(n.Incarnation)
	if p := r.peer(n.Incarnation); p != nil {
		c.HasTraffic = p.traffic.Load() != nil
		p.mu.Lock()
		c.LostState = p.lostState
		p.mu.Unlock()
		if watchers := p.watchers.Load(); watchers != nil {
			c.Watchers = *watchers
		}
	}
	return c, true
}

func (r *leaderTerm) contact(view *fsm.View, n *fsm.Node, now clock.Reading) liveness.Contact {
	var info LeaseInfo
	vanished := false
	period := max(r.cfg.Timing.Heartbeat, workerHeartbeat)
	if c := r.peer(n.Incarnation); c != nil {
		c.describe(&info, now)
		period = max(period, c.heartbeatPeriod())
		vanished = r.hasVanished(c, now)
	}
	c, limit := liveness.Contact{Heard: info.Heard, Silence: info.HeardAge}, missedHeartbeats*period
	if !info.Heard {
		// A worker sends a heartbeat as soon as it has found the leader. It may have died long before this term.
		registered := time.Duration(view.Meta().TimeMS-n.RegisteredMS) * time.Millisecond
		c.Silence, limit = min(clock.MinElapsed(r.began, now), registered), limit-period
		if fleetPeriod(view) > workerHeartbeat { // it looks for the leader only when its next heartbeat is due
			limit = max(limit, missedHeartbeats*fleetPeriod(view))
		}
	}
	c.Silent = vanished || c.Silence > min(limit, leaseOf(*n)/2) || r.tracker.IsSilenced(uint64(n.Incarnation), now)
	return c
}

// hasVanished reports whether a worker's session has closed, and no new one has followed in the time that a live worker needs. In a
// large fleet, a worker reconnects only when its next heartbeat is due.
func (r *leaderTerm) hasVanished(c *peer, now clock.Reading) bool {
	if c.connected() != nil || c.heartbeatPeriod() > workerHeartbeat {
		return false
	}
	gone, _ := c.sinceLastSeen(now)
	return gone > r.cfg.Timing.ReconnectGrace()
}

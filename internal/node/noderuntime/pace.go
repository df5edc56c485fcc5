package noderuntime

import (
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
)

// pace times a node's heartbeats. A leader can say in each ack when it would like the next one. It uses that to renew a small fleet
// with one quorum check, and to hear less often from a large one. A late heartbeat can only shorten the lease, so any timing is safe.
type pace struct {
	// period applies until a leader asks for another. longest is Config.MaxHeartbeat.
	period, longest time.Duration
	changed         chan struct{}

	mu     sync.Mutex
	seq    uint64        // of the latest heartbeat
	sentAt time.Duration // of that heartbeat
	dueAt  time.Duration
	// interval is the one that the leader has last asked for. It also applies while acks are missing, because the leader may be overloaded.
	interval time.Duration
}

// inherit starts an incarnation's pace with what its predecessor knew of the fleet, which matters most before the first ack.
func (p *pace) inherit(previous *pace) {
	previous.mu.Lock()
	defer previous.mu.Unlock()
	p.interval = previous.interval
}

// sent is called for every heartbeat.
func (p *pace) sent(seq uint64, now time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seq, p.sentAt = seq, now
}

// next returns the time from one periodic heartbeat to the next, unless an ack changes it.
func (p *pace) next() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.period, p.interval)
}

// observe reads the request in an ack.
func (p *pace) observe(a session.Ack, now time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.longest == 0 || a.Seq != p.seq {
		return
	}
	if a.NextHeartbeatMS == 0 {
		p.interval = 0
		return
	}
	p.interval = min(now-p.sentAt+time.Duration(a.NextHeartbeatMS)*time.Millisecond, p.longest)
	p.dueAt = p.sentAt + p.interval
	signal(p.changed)
}

// requested returns the time until the heartbeat that the leader has asked for.
func (p *pace) requested(now time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(0, p.dueAt-now)
}

// patience returns the least time between attempts to reach a server, which is zero unless the fleet is large.
func (p *pace) patience() time.Duration {
	if interval := p.next(); interval >= p.period*3/2 {
		return interval / 2
	}
	return 0
}

// reconnectIn returns the least delay before an attempt to open a session, counted from 1. After an election, a large fleet must not
// arrive all at once. Each node first tries when its next heartbeat is due, with jitter that dissolves the leader's waves. A further
// attempt suggests that the leader is overloaded, so it waits for up to a whole period.
func (p *pace) reconnectIn(node string, attempt int, now time.Duration) time.Duration {
	patience := p.patience()
	if patience == 0 {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if due := p.sentAt + p.interval - now; attempt == 1 {
		return max(due, 0) + Backoff(node, 1, patience, patience) - patience/2
	}
	return Backoff(node, attempt, p.interval, p.interval)
}

// LongestElection returns how old the lease can become in an ordinary change of the leader. The last renewal precedes that change by up to
// one period, and in a large fleet the node reconnects only with a later heartbeat.
func (inc *Incarnation) LongestElection() time.Duration {
	return inc.Timing.Election + inc.Timing.Reconnect + 2*inc.pace.next()
}

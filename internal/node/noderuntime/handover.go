package noderuntime

import (
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
)

// handover is the phase before a graceful shutdown in which a worker keeps working, while the leader moves its shards away. Their
// successors can then warm up first. The worker announces the phase in its heartbeats, so a new leader learns of it too.
type handover struct {
	requested atomic.Bool
	since     atomic.Uint64 // the first heartbeat that has announced it
	declined  atomic.Bool   // the leader does not expect any further shard to move
	warm      atomic.Bool   // see SetWarm
}

func (h *handover) announce(heartbeat *session.Heartbeat) {
	heartbeat.Leaving = h.requested.Load()
	if heartbeat.Leaving {
		h.since.CompareAndSwap(0, heartbeat.Seq)
	}
}

// observe reads the leader's response. A leader that knows nothing of handovers declines.
func (h *handover) observe(a session.Ack) {
	if since := h.since.Load(); since != 0 && a.Seq >= since && !a.HandingOver {
		h.declined.Store(true)
	}
}

// Leaving reports whether [Node.HandOver] has been called.
func (inc *Incarnation) Leaving() bool { return inc.handover.requested.Load() }

// SetWarm says whether the workload has warmed up for a placement that it has yet to get. Its origin may be stopping already, so
// [Node.HandOver] waits for that placement too, unless the leader declines.
func (inc *Incarnation) SetWarm(warm bool) { inc.handover.warm.Store(warm) }

// handoverPoll is how often HandOver looks at its progress.
const handoverPoll = 50 * time.Millisecond

// HandOver asks the leader to move all placements away, and waits until they have ended, no other node can take them, or limit has passed.
// The caller must then end the context of Run.
func (n *Node) HandOver(abandon <-chan struct{}, limit time.Duration) {
	inc := n.Current()
	if inc == nil {
		return
	}
	inc.handover.requested.Store(true)
	deadline := n.Elapsed() + limit
	poll := n.cfg.Timers.NewTicker(handoverPoll)
	defer poll.Stop()
	for inc.hasWorkToHandOver() && !inc.handover.declined.Load() && n.Elapsed() < deadline {
		signal(inc.urgent)
		select {
		case <-poll.C():
		case <-inc.ended:
			return
		case <-abandon:
			return
		}
	}
}

func (inc *Incarnation) hasWorkToHandOver() bool {
	// This comes first, because a placement becomes active before its warm-up ceases to count.
	if inc.handover.warm.Load() && inc.Gate.Allow(0) == nil {
		return true
	}
	inc.mu.Lock()
	defer inc.mu.Unlock()
	return len(inc.active) > 0
}

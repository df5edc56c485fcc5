package raftnode

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
)

// An idle leader's library sends each follower about 40 requests a second: heartbeats, and the same commit index again and again.
// Waking up for them would be most of an idle server's CPU time. Their periods cannot be configured without also delaying
// elections and the followers' states. The transport therefore holds back a request that has no news, and reports success without
// sending it if another request makes it unnecessary.
//
// Such a request has no entries, so its success commits nothing. The library only takes it as contact with the follower, which
// can delay its stepping down by less than a heartbeat timeout. Quorum checks bypass this file.

// heartbeatGap is the longest time for which a responsive follower is sent nothing. It is slightly more than the period of lease
// renewals, so that their quorum checks serve as the heartbeats.
func (t Timing) heartbeatGap() time.Duration { return t.Heartbeat() * 11 / 30 }

// commitIndexHold is how long a repeated commit index is held back. It is still sent, because it shows a follower that its state
// is current.
func (t Timing) commitIndexHold() time.Duration { return t.Heartbeat() / 2 }

// holdRedundant may delay a request, and reports whether it has become unnecessary meanwhile.
func (n *Node) holdRedundant(peer fsm.ServerID, q *raft.AppendEntriesRequest) (unnecessary bool) {
	if len(q.Entries) > 0 {
		return false
	}
	p := n.progressOf(peer)
	untilHeartbeat := n.cfg.Timing.heartbeatGap() - n.since(p.confirmed)
	if p.term != q.Term || untilHeartbeat <= 0 {
		return false
	}
	if isHeartbeat(q) {
		// Only a heartbeat fetches the follower's note, so a steady flow of entries must not replace them all.
		return n.since(p.noted) < n.cfg.Timing.Heartbeat() && n.await(p.reconfirmed.next(), untilHeartbeat)
	}
	appended := n.logs.appended.next() // before the last index is read, so that no entry is missed
	last := n.logs.last.Load()
	if p.committed != last || q.PrevLogEntry != last {
		return false
	}
	return n.await(appended, n.cfg.Timing.commitIndexHold()) && n.logs.last.Load() != last
}

// releaseHeld sends the commit indexes that are being held back.
func (n *Node) releaseHeld() { n.logs.appended.fire() }

// await reports whether the channel is closed within the limit.
func (n *Node) await(c <-chan struct{}, limit time.Duration) bool {
	timer := n.cfg.Timers.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-c:
		return true
	case <-timer.C():
	case <-n.inbox.done:
	}
	return false
}

// event wakes all goroutines that are waiting for it. The zero value is ready to use.
type event struct {
	mu    sync.Mutex
	fired chan struct{}
}

// next returns a channel that the next call of fire closes.
func (e *event) next() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.fired == nil {
		e.fired = make(chan struct{})
	}
	return e.fired
}

func (e *event) fire() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.fired != nil {
		close(e.fired)
		e.fired = nil
	}
}

package raftnode

import (
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fsm"
)

// laggingAfter is the age of an unacknowledged entry at which a follower counts as lagging. A threshold in entries would suit
// only one request rate.
const laggingAfter = 5 * time.Second

// FollowerLag is how far a follower is behind the leader.
type FollowerLag struct {
	ID fsm.ServerID
	// Entries is the number of entries that it has not acknowledged to this leader.
	Entries uint64
	// Lagging means that one of them is at least 5 seconds old.
	Lagging bool
}

// FollowerLags returns the lag of every other member, or nil unless this server leads.
func (n *Node) FollowerLags() []FollowerLag {
	if _, leads := n.lead.leading(); !leads {
		return nil
	}
	var lags []FollowerLag
	last, due := n.raft.LastIndex(), n.watchdog.lag.due.Load()
	for _, m := range n.storedMembers() {
		if m.ID != n.cfg.ID {
			matched := n.progressOf(m.ID).matched
			lags = append(lags, FollowerLag{ID: m.ID, Entries: last - min(last, matched), Lagging: matched < due})
		}
	}
	return lags
}

// lagWindow remembers the leader's last index at each recent check of its term.
type lagWindow struct {
	indexes []uint64
	// due is the last index as of laggingAfter ago.
	due atomic.Uint64
}

func (l *lagWindow) reset() {
	l.indexes = nil
	l.due.Store(0)
}

func (l *lagWindow) add(index uint64) {
	l.indexes = append(l.indexes, index)
	if len(l.indexes) > int(laggingAfter/watchPeriod) {
		l.due.Store(l.indexes[0])
		l.indexes = l.indexes[1:]
	}
}

func (w *watchdog) checkFollowers() {
	w.lag.add(w.n.raft.LastIndex())
	for _, f := range w.n.FollowerLags() {
		if f.Lagging {
			w.log.Warn("a follower is lagging: check its process, disk and network before stopping another server",
				"peer", f.ID, "entries", f.Entries, "responding", w.n.since(w.n.progressOf(f.ID).responded) < laggingAfter)
		}
	}
}

package worker

import (
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// reportLostFor is how long health shows a loss, as for one in a final report.
const reportLostFor = 10 * time.Minute

// lostState records the shards that have ended with unsaved state. A final report cannot be relied on for that: the usual cause is a
// lapse, after which the incarnation expires, and its reports are dropped. Heartbeats therefore repeat the loss, across incarnations and
// leaders.
type lostState struct {
	mu     sync.Mutex
	shards uint64
	detail string        // of the latest
	since  time.Duration // the time of the first
	// unheardAt is the latest time at which the leader may not have known of the loss.
	unheardAt time.Duration
}

// ReportLostState tells the log and the group's health that the shard has ended without saving its state.
func (s *Shard) ReportLostState(err error) {
	s.Log().Error("state is lost", "shard", s.Work().Shard, "error", err)
	l, now := &s.worker.lostState, s.worker.Node.Elapsed()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shards == 0 {
		l.since = now
	}
	l.shards, l.detail, l.unheardAt = l.shards+1, noderuntime.TruncateDetail(err.Error()), now
}

// LostState implements noderuntime.Config.LostState. The time of the report counts from the end of an outage, however long that lasts.
func (w *Worker) LostState(leased bool) (session.Progress, bool) {
	l, now := &w.lostState, w.Node.Elapsed()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !leased {
		l.unheardAt = now
	}
	if now-l.unheardAt >= reportLostFor {
		l.shards = 0
	}
	report := session.Progress{LagMS: -1, Rows: l.shards, StallReason: reasonFlush, StallDetail: l.detail, StateAgeMS: (now - l.since).Milliseconds()}
	return report, l.shards > 0
}

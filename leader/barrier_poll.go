package leader

import (
	"context"
	"maps"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// barrierPoll identifies a request to a node to retransmit its reports about a barrier.
type barrierPoll struct {
	inc fsm.Incarnation
	key fsm.BarrierKey
}

// pollTimes records when each poll was last sent. It is owned by barrierPollLoop.
type pollTimes map[barrierPoll]clock.Reading

// barrierPollLoop polls the nodes that overdue barriers are waiting for. Nodes retransmit unacknowledged reports anyway, so
// this is a safety net for a report that a node considers acknowledged or never queued.
func (r *leaderTerm) barrierPollLoop(ctx context.Context) error {
	polled := make(pollTimes)
	return r.every(ctx, pollEvery, func(context.Context) error {
		view := r.fresh()
		if r.owns(view) {
			r.pollBarriers(view, polled)
		}
		return nil
	})
}

func (r *leaderTerm) pollBarriers(view *fsm.View, polled pollTimes) {
	now := r.cfg.Clock.Now()
	maps.DeleteFunc(polled, func(q barrierPoll, _ clock.Reading) bool {
		_, open := view.Barrier(q.key)
		return !open
	})
	left := pollScanLimit
	for feed := range view.Changefeeds() {
		for b := range view.Barriers(feed.ID) {
			if left <= 0 {
				return
			}
			if isOverdue(view, b) {
				left -= r.pollBarrier(view, b, polled, now)
			}
		}
	}
}

// isOverdue reports whether the barrier has been open for pollAfter and is waiting for dispatchers.
func isOverdue(view *fsm.View, b fsm.Barrier) bool {
	_, behind, unpassed := view.BarrierProgress(b.Key)
	waits := (b.Status == fsm.BarrierCollecting && behind > 0) || (b.Status == fsm.BarrierPassing && unpassed > 0)
	return waits && view.Meta().TimeMS-b.OpenedMS >= uint64(pollAfter.Milliseconds())
}

// pollBarrier polls each node with a running dispatcher that the barrier is waiting for. It returns the number of
// dispatchers scanned.
func (r *leaderTerm) pollBarrier(view *fsm.View, b fsm.Barrier, polled pollTimes, now clock.Reading) (scanned int) {
	seen := make(map[fsm.Incarnation]bool)
	for row := range view.BarrierMissing(b) {
		scanned++
		if scanned >= pollScanLimit {
			break
		}
		q := barrierPoll{row.Incarnation, b.Key}
		if row.Phase != fsm.Running || seen[q.inc] {
			continue
		}
		seen[q.inc] = true
		if at, before := polled[q]; before && clock.MinElapsed(at, now) < repollAfter {
			continue
		}
		c := r.peer(q.inc)
		if c == nil {
			continue
		}
		if k := c.connected(); k != nil && k.pollBarrier(b.Key) {
			polled[q] = now
			r.counters.barriersAsked.Add(1)
			r.log.Debug("barrier is overdue; polling the node", "barrier", b.Key, "node", k.hello.Node)
		}
	}
	return scanned
}

package leader

import (
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// A worker that is about to shut down can ask in its heartbeats to be emptied first, so that its successors warm up while it still works.
// The scheduler then treats it like a draining node. The worker cannot see whether that gets anywhere, so each ack tells it whether
// waiting is still worthwhile.

// handoverPatience covers the gaps between the moves of a handover, of which the longest is the run of a probe on a new worker.
const handoverPatience = 4 * time.Second

// handover is the leader's view of one worker's request.
type handover struct {
	mu        sync.Mutex
	requested bool
	activeAt  clock.Reading // when it was requested, or a move was last seen
	failureAt uint64        // the log index of the latest failed warm-up of one of its shards
	hopeful   bool
}

func (h *handover) state() (requested, hopeful bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.requested, h.hopeful
}

// update counts a new failure as a move, because a warm-up that fails at once begins and ends between two heartbeats.
func (h *handover) update(now clock.Reading, failureAt uint64, moving, hasSuccessor bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if moving || !h.requested || failureAt > h.failureAt {
		h.requested, h.activeAt = true, now
	}
	h.failureAt = max(h.failureAt, failureAt)
	h.hopeful = moving || hasSuccessor && clock.MinElapsed(h.activeAt, now) < handoverPatience
}

// followHandover is called for each heartbeat of a worker that is leaving.
func (r *leaderTerm) followHandover(c *peer, view *fsm.View, n *fsm.Node, now clock.Reading) {
	moving, owns := isReceivingShard(view, n), false
	for row := range view.DispatchersOn(n.Incarnation) {
		owns = true
		if row.Slot != 0 {
			moving = true
			break
		}
	}
	c.handover.update(now, latestWarmUpFailure(view, n), moving, moving || owns && r.hasSuccessor(view, n))
}

// latestWarmUpFailure returns the log index at which a warm-up has last failed for a shard that the worker owns, or 0.
func latestWarmUpFailure(view *fsm.View, n *fsm.Node) (index uint64) {
	group, _ := view.Group(n.Group)
	for failure := range view.WarmUpFailures(group.ID) {
		if row, ok := view.Dispatcher(failure.Shard); ok && row.Incarnation == n.Incarnation {
			index = max(index, failure.At)
		}
	}
	return index
}

// isReceivingShard reports whether a shard that the worker has warmed up may already be stopping at its origin. Only this worker can then
// take it without a gap, so it should do that and pass the shard on.
func isReceivingShard(view *fsm.View, n *fsm.Node) bool {
	for order := range view.Orders(n.Incarnation) {
		if order.Kind != fsm.OrderWarmUp {
			continue
		}
		if op, _ := view.Operator(order.Operator); op.Warm || !op.Warming {
			return true
		}
	}
	return false
}

// hasSuccessor counts a worker that this leader has not heard yet, because that is the state of all after an election.
func (r *leaderTerm) hasSuccessor(view *fsm.View, n *fsm.Node) bool {
	for other := range view.Workers(n.Group) {
		if other.Name != n.Name && other.Status == fsm.NodeStatusLive && !other.Draining && !r.isHandingOver(other) {
			return true
		}
	}
	return false
}

func (r *leaderTerm) isHandingOver(n fsm.Node) bool {
	if n.Group == "" {
		return false
	}
	c := r.peer(n.Incarnation)
	if c == nil {
		return false
	}
	requested, _ := c.handover.state()
	return requested
}

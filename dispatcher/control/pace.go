package control

import (
	"cmp"
	"slices"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Heartbeats are most of an idle leader's work, so each ack tells a worker when to send the next. In a small fleet, the quorum checks
// cost more than the heartbeats, and the leader has all workers send at the same moment of each second. In a large fleet, it
// lengthens the period instead. A worker follows only as far as its lease allows, and older workers and agents do not follow at all.

// heartbeatsPerSecond is the rate beyond which the leader asks for longer periods.
const heartbeatsPerSecond = 500

// heartbeatPace is the timing that the leader asks for.
type heartbeatPace struct {
	period time.Duration
	next   time.Duration // from now
}

func (r *leaderTerm) heartbeatPace(view *fsm.View, now clock.Reading) heartbeatPace {
	if period := time.Duration(view.ActiveNodeCount()) * time.Second / heartbeatsPerSecond; period > workerHeartbeat {
		return heartbeatPace{period: period, next: period}
	}
	// Renewals happen at multiples of the tick period. Heartbeats that are sent between two of them all make the second.
	phase := (clock.MinElapsed(r.began, now) + r.cfg.Timing.Tick/2) % workerHeartbeat
	return heartbeatPace{period: workerHeartbeat, next: max(workerHeartbeat-phase, time.Millisecond)}
}

// commitTimeout returns how long a proposal or a quorum check may take before the leader gives up on it. That is normally half of the
// servers' own lease. With many nodes or dispatchers, the leader can be that slow merely because it is busy, and a successor would be
// busier still, with every worker reconnecting. It therefore waits for a third of the fleet's shortest lease, if that is longer.
func (r *leaderTerm) commitTimeout() time.Duration {
	return max(r.cfg.Timing.StepDownAfter(), time.Duration(r.shortestLease.Load())/3)
}

// manyDispatchers is the size of a state whose garbage collection alone can delay a commit by a good part of a second.
const manyDispatchers = 100_000

func (r *leaderTerm) noteLeases(nodes []fence.Node, dispatchers int) {
	var shortest time.Duration
	if len(nodes) > heartbeatsPerSecond || (len(nodes) > 0 && dispatchers > manyDispatchers) {
		shortest = slices.MinFunc(nodes, func(a, b fence.Node) int { return cmp.Compare(a.Lease, b.Lease) }).Lease
	}
	r.shortestLease.Store(int64(min(shortest, stuckAfter)))
}

package leader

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
// lengthens the period, and has them send in waves.
//
// A worker follows only as far as its lease allows, and older workers and agents do not follow at all.

// heartbeatsPerSecond is the rate beyond which the leader asks for longer periods.
const heartbeatsPerSecond = 500

// heartbeatPace is the timing that the leader asks for.
type heartbeatPace struct {
	period time.Duration
	next   time.Duration // from now
}

// wavePeriod is the time between the waves of a large fleet. Each costs one quorum check, and wakes the leader's threads once.
const wavePeriod = 400 * time.Millisecond

// earlyArrival allows for acks that round down to milliseconds, and for the drift of the workers' timers.
const earlyArrival = 10 * time.Millisecond

// fleetPace is the part of the timing that all acks of one renewal share.
type fleetPace struct {
	period time.Duration // before a worker's lease limits it
	now    clock.Reading
	// position is now on a scale whose multiples of wavePeriod and workerHeartbeat fall between two renewals. Heartbeats that are sent
	// then all make the second.
	position time.Duration
}

func (r *leaderTerm) fleetPace(view *fsm.View, now clock.Reading) fleetPace {
	return fleetPace{period: fleetPeriod(view), now: now, position: clock.MinElapsed(r.began, now) + r.cfg.Timing.Tick/2}
}

func fleetPeriod(view *fsm.View) time.Duration {
	return time.Duration(view.ActiveNodeCount()) * time.Second / heartbeatsPerSecond
}

// of returns the timing for a worker whose heartbeat has the given age. Each worker stays in its wave, however late its ack is, so
// that the waves do not merge.
func (f fleetPace) of(lease, age time.Duration) heartbeatPace {
	period := min(f.period+wavePeriod-1, lease/3).Truncate(wavePeriod)
	if min(f.period, period) <= workerHeartbeat {
		return heartbeatPace{period: workerHeartbeat, next: max(workerHeartbeat-f.position%workerHeartbeat, time.Millisecond)}
	}
	wave := (f.position - age + earlyArrival).Truncate(wavePeriod)
	return heartbeatPace{period: period, next: max(wave+period-f.position, time.Millisecond)}
}

// commitTimeout returns how long a proposal or a quorum check may take before the leader gives up on it. That is half of the servers'
// own lease, or a third of the nodes' shortest lease if that is longer. A leader can be slow because it is busy, or its machine is.
// Stepping down earlier would save no lease, and a successor would be busier still, with every worker reconnecting.
func (r *leaderTerm) commitTimeout() time.Duration {
	return max(r.cfg.Timing.StepDownAfter(), r.commitPatience())
}

func (r *leaderTerm) commitPatience() time.Duration { return time.Duration(r.shortestLease.Load()) / 3 }

// CommitPatience returns how long the leases of the nodes let the leader wait for a commit before it steps down, or zero without nodes.
func (l *Leader) CommitPatience() time.Duration {
	if r := l.current(); r != nil {
		return r.commitPatience()
	}
	return 0
}

func (r *leaderTerm) noteLeases(nodes []fence.Node) {
	var shortest time.Duration
	if len(nodes) > 0 {
		shortest = slices.MinFunc(nodes, func(a, b fence.Node) int { return cmp.Compare(a.Lease, b.Lease) }).Lease
	}
	r.shortestLease.Store(int64(min(shortest, stuckAfter)))
}

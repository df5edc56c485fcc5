package leader

import (
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// The state machine has no clock. Its deadlines, and the scheduler's backoffs, count the time that ticks carry. A tick in every
// period would be most of what a cluster ever writes, so the leader lets the time accumulate, and hands it over in three ways:
//
//   - While work is being scheduled, short timers are running, and it proposes a tick in every period.
//   - Otherwise it proposes one every idleTick, so a long timer may end that much late. That entry also shows whether the disks
//     still accept writes.
//   - Any other entry begins with the accumulated time. Without that, a command would be dated up to idleTick too early, and so
//     would its deadline.

const (
	idleTick = 2 * time.Second
	// settleTime is how long scheduling counts as in progress after its last step. It covers the first backoffs after a failure.
	settleTime = 5 * time.Second
)

// logTime is the time that has passed in a term, and is not in the log yet.
type logTime struct {
	pending atomic.Int64 // a time.Duration

	// The remaining fields belong to tickLoop. The durations count from began.
	began       clock.Reading
	measured    time.Duration
	scheduling  schedulingCounters
	scheduledAt time.Duration // when scheduling last changed
}

// schedulingCounters change when a node registers, a dispatcher is created, or a placement or operator begins or ends.
type schedulingCounters struct {
	incarnation fsm.Incarnation
	dispatcher  fsm.DispatcherID
	epoch       fsm.Epoch
	record      uint64
}

// advance adds the time since the previous call, and reports whether a tick should carry it now.
func (t *logTime) advance(view *fsm.View, now clock.Reading) (due bool) {
	since := clock.MinElapsed(t.began, now).Truncate(time.Millisecond)
	// A leader that was paused gave nobody a chance to meet a deadline, so most of a long pause does not count.
	pending := time.Duration(t.pending.Add(int64(min(since-t.measured, fsm.MaxTickMS*time.Millisecond))))
	t.measured = since
	meta := view.Meta()
	if counters := (schedulingCounters{meta.LastIncarnation, meta.LastDispatcher, meta.LastEpoch, meta.LastRecord}); counters != t.scheduling {
		t.scheduling, t.scheduledAt = counters, since
	}
	return pending >= idleTick || since-t.scheduledAt < settleTime || waitsForTime(view)
}

// waitsForTime reports whether the state has a deadline running, or something that only the passage of log time unblocks.
func waitsForTime(view *fsm.View) bool {
	if view.OperatorCount() > 0 || view.HoldLeftMS() > 0 || view.Meta().RequestFloorMS > view.RequestTimeMS() {
		return true
	}
	for feed := range view.ChangefeedsAndGroups() {
		for b := range view.Barriers(feed.ID) {
			if feed.Status == fsm.ChangefeedRunning && b.StuckAt == 0 && (!b.OfGroup() || !b.Begun()) {
				return true
			}
		}
	}
	return false
}

// take returns the accumulated time, which the caller has to propose. If that fails, the time is lost. Proposing it again could
// count it twice, and the hold after a restore relies on log time never running ahead.
func (t *logTime) take() time.Duration { return time.Duration(t.pending.Swap(0)) }

// PendingTicks returns the ticks that bring log time up to date, if any. The log calls it when it builds an entry of the given
// term, and puts them before the entry's other commands.
func (l *Leader) PendingTicks(term uint64) []fsm.Proposal {
	if r := l.current(); r != nil && r.term == term {
		return r.pendingTicks()
	}
	return nil
}

func (r *leaderTerm) pendingTicks() []fsm.Proposal {
	elapsed := r.logTime.take()
	if elapsed <= 0 {
		return nil
	}
	return r.proposals(byLeader, tickCommands(nil, elapsed))
}

package leader

import (
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// GroupRate returns the load per second that a group's workers count; false unless this server has led long enough to measure it.
func (l *Leader) GroupRate(view *fsm.View, group fsm.ChangefeedID) (rate uint64, measured bool) {
	r := l.current()
	if r == nil {
		return 0, false
	}
	now := r.cfg.Clock.Now()
	for _, row := range view.Shards(group) {
		rate += r.rateOf(row, now)
	}
	return rate, clock.MinElapsed(r.began, now) >= 2*rateWindow
}

// ShardRate returns the load per second that a shard's owner counts, or 0 if this server does not know it.
func (l *Leader) ShardRate(row fsm.Dispatcher) uint64 {
	r := l.current()
	if r == nil {
		return 0
	}
	return r.rateOf(row, r.cfg.Clock.Now())
}

package fsm

import "math"

// Every operator and barrier has a deadline in state-machine time. Missing it only marks the operator or barrier as stuck, so
// that a user or the scheduler can cancel the operator or fence the node. It never reassigns work, because the slow node may
// still be writing. The deadline of a warm-up is different: it ends that phase; see warmUpOverdue.

// deadlineAfter returns the state-machine time ms from now.
func (d *data) deadlineAfter(ms uint64) uint64 {
	if d.saturatesDeadlines() {
		ms = min(ms, math.MaxUint64-d.meta.TimeMS)
	}
	return d.meta.TimeMS + ms
}

// maxStuckPerTick bounds the work of one tick.
const maxStuckPerTick = 256

func (s *State) markStuck(x entryContext) {
	for range maxStuckPerTick {
		next, ok := s.operatorsByDeadline.first()
		if !ok || next.a > s.meta.TimeMS {
			break
		}
		op, _ := s.operators.get(OpID(next.b))
		if op.Warming {
			s.warmUpOverdue(op, x)
			continue
		}
		op.StuckAt = x.index
		s.setOperator(op)
	}
	var late, ofGroups []Barrier
	for b := range s.barriers.all() {
		if b.OfGroup() { // it is canceled instead; see settleGroupBarrier
			s.markDirty(b.Key)
			ofGroups = append(ofGroups, b)
			continue
		}
		feed, _ := s.ChangefeedByID(b.Key.Changefeed)
		newlyLate := b.StuckAt == 0 && b.DeadlineMS <= s.meta.TimeMS
		if newlyLate && feed.Status == ChangefeedRunning && len(late) < maxStuckPerTick {
			late = append(late, b)
		}
	}
	for _, b := range ofGroups {
		s.cancelForOutage(b, x)
	}
	for _, b := range late {
		b.StuckAt = x.index
		s.setBarrier(b)
	}
}

// WaitsFor returns the dispatcher whose start or stop the operator is waiting for.
func (d *data) WaitsFor(op Operator) (Dispatcher, bool) {
	if op.Kind != OpMerge {
		row, ok := d.Dispatcher(op.Dispatcher)
		return row, ok && row.Slot == op.ID
	}
	for _, row := range d.sourcesIn(op) {
		if row.Phase != Absent {
			return row, true
		}
	}
	return Dispatcher{}, false
}

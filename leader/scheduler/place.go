package scheduler

import "github.com/weir-project/weir/fsm"

// placeAbsent proposes an Add for each absent dispatcher of a running changefeed. It skips those that belong to an operator
// (such as an absent source of a Merge), are held by a removal, or are backing off after a failure.
func (p *planner) placeAbsent() {
	if p.room() == 0 || !anyFree(p.nodes) {
		return
	}
	from := p.from
	done := p.walk(func(at Cursor) bool { return at.after(from) }) && p.walk(func(at Cursor) bool { return !at.after(from) })
	if done {
		p.next.Changefeed, p.next.Dispatcher = 0, 0
	}
}

// walk scans the absent dispatchers in the wanted cursor range, and reports whether the scan completed.
func (p *planner) walk(wanted func(Cursor) bool) bool {
	for f := range p.work() {
		if f.Status != fsm.ChangefeedRunning || !reaches(f.ID, wanted) {
			continue
		}
		p.placeTriggerFirst(f)
		if !p.walkFeed(f.ID, wanted) {
			return false
		}
	}
	return true
}

// placeTriggerFirst places the trigger of a changefeed whose dispatchers may need several plans. A new changefeed writes nothing
// until its trigger has claimed at the sink, and the trigger has the highest id, so all tables would poll the sink until the last
// of them has started.
func (p *planner) placeTriggerFirst(f fsm.Changefeed) {
	trigger, ok := p.in.View.Dispatcher(f.Trigger)
	if !ok || trigger.Phase != fsm.Absent || p.room() == 0 || p.taken[trigger.ID] {
		return
	}
	ahead := 0
	for row := range p.in.View.AbsentDispatchers(f.ID) {
		if row.ID >= trigger.ID {
			return
		}
		ahead++
		if ahead == manyStarts {
			p.taken[trigger.ID] = p.place(trigger)
			return
		}
	}
}

// manyStarts is the default of Limits.InFlight.
const manyStarts = 256

// walkFeed is walk for one changefeed. A changefeed without a free node is skipped, so that it cannot block the others.
func (p *planner) walkFeed(id fsm.ChangefeedID, wanted func(Cursor) bool) bool {
	for row := range p.in.View.AbsentDispatchers(id) {
		if !wanted(Cursor{Changefeed: id, Dispatcher: row.ID}) {
			continue
		}
		if p.room() == 0 || p.scanned == p.in.Limits.Scan {
			return false
		}
		p.scanned++
		if !p.place(row) {
			return anyFree(p.nodes)
		}
		p.next.Changefeed, p.next.Dispatcher = id, row.ID
	}
	return true
}

// reaches reports whether the changefeed overlaps the wanted cursor range.
func reaches(f fsm.ChangefeedID, wanted func(Cursor) bool) bool {
	return wanted(Cursor{Changefeed: f}) || wanted(Cursor{Changefeed: f, Dispatcher: ^fsm.DispatcherID(0)})
}

// place proposes to start the dispatcher if it is eligible. It returns false if the rest of its changefeed must wait too,
// because no suitable node has room.
func (p *planner) place(row fsm.Dispatcher) bool {
	if !p.placeable(row) {
		return true
	}
	to := p.choose(row, isSplit(row))
	if to == nil {
		return p.pinned(row) || row.Failures > 0 // these have their own preferences
	}
	if !p.awaitsWave(row, to) {
		p.start(row, to, "it has no owner")
	}
	return true
}

func (p *planner) start(row fsm.Dispatcher, to *member, why string) {
	p.admit(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: to.name, ExpectEpoch: row.Epoch}, why)
	p.assign(row, to, p.rateOf(row))
}

func (p *planner) placeable(row fsm.Dispatcher) bool {
	if row.Slot != 0 || p.taken[row.ID] || p.nowMS < p.retryDueMS(row) {
		return false
	}
	if p.in.Skip != nil && p.in.Skip(row) {
		return false
	}
	if p.parked(row) || p.awaitsWatermark(row) || p.wouldProlongBarrier(row) {
		return false
	}
	_, held := p.in.View.HeldBy(row)
	return !held
}

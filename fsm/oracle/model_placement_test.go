package oracle

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// end is the cause of a placement's end.
type end struct {
	failure, fatal bool
	lost           bool // its node has expired or exited
	shared         bool // it must not fail the changefeed
}

// placed finds a dispatcher by its current placement.
func (m *model) placed(id fsm.DispatcherID, inc fsm.Incarnation, epoch fsm.Epoch) *dispatcher {
	d := m.dispatchers[id]
	if d == nil || d.phase == fsm.Absent || d.inc != inc || d.epoch != epoch {
		return nil
	}
	return d
}

func (m *model) enter(d *dispatcher, p fsm.Phase) {
	if p == fsm.Stopping && m.level >= fsm.Level4 && m.healthy(d) {
		d.failures = 0
	}
	d.phase, d.phaseMS = p, m.timeMS
}

// startsAt returns the start position, which is never below the watermark.
func (m *model) startsAt(d *dispatcher) fsm.Position { return later(d.at, m.feedOf(d).watermark) }

func (m *model) place(d *dispatcher, inc fsm.Incarnation, op fsm.OpID) {
	d.inc, d.epoch, d.slot, d.hasRun, d.waits = inc, fsm.Epoch(m.next()), op, false, false
	d.at, d.placedAt = m.startsAt(d), m.index
	m.enter(d, fsm.Starting)
}

func (m *model) leave(d *dispatcher, slot fsm.OpID) {
	d.inc, d.epoch, d.hasRun, d.waits, d.slot, d.placedAt = 0, 0, false, false, slot, 0
	m.enter(d, fsm.Absent)
}

func (m *model) finish(op *operator, result fsm.OpResult) {
	op.result, op.ended, op.warming = result, m.index, false
	delete(m.operators, op.id)
	m.finished[op.id] = op
	atOnce := 1
	if m.level >= fsm.Level2 {
		atOnce = 4
	}
	for ; atOnce > 0 && len(m.finished) > int(m.policy.KeepOperators); atOnce-- {
		oldest := slices.MinFunc(slices.Collect(maps.Values(m.finished)), func(a, b *operator) int {
			return cmp.Or(cmp.Compare(a.ended, b.ended), cmp.Compare(a.id, b.id))
		})
		delete(m.finished, oldest.id)
	}
}

func (m *model) reportPlacements(c *fsm.ReportPlacements) modelVerdict {
	n, a := m.current(c.Node, c.Incarnation)
	if n == nil {
		return a
	}
	for i := range c.Reports {
		a.reports = append(a.reports, m.report(n, &c.Reports[i]))
	}
	return a
}

func (m *model) report(n *node, r *fsm.PlacementReport) fsm.Reason {
	if r.What == fsm.ReportWarm {
		return m.reportWarm(n, r)
	}
	d := m.placed(r.Dispatcher, n.inc, r.Epoch)
	switch {
	case d == nil && r.What == fsm.ReportRunning:
		return fsm.ReportStale
	case d == nil:
		return fsm.ReportInert
	case r.What == fsm.ReportRunning && d.phase == fsm.Starting:
		op := m.operators[d.slot]
		d.slot, d.hasRun = 0, true
		m.enter(d, fsm.Running)
		m.finish(op, fsm.OpDone)
	case r.What == fsm.ReportStopped, r.What == fsm.ReportStartFailed && d.phase != fsm.Running:
		if r.What == fsm.ReportStopped && r.HasPosition && known(r.Position) {
			d.at = m.stoppedAt(d, r.Position)
		}
		planned := r.Reason == fsm.EndedByGoodbye || r.Reason == fsm.EndedByLapse
		m.placementEnded(d, end{failure: r.Fatal || !planned || m.level < fsm.Level4, fatal: r.Fatal})
	default:
		return fsm.ReportInert
	}
	return fsm.ReportCounted
}

// stoppedAt caps a reported position before the first unwritten barrier.
func (m *model) stoppedAt(d *dispatcher, barrierReport fsm.Position) fsm.Position {
	for _, b := range m.barriersOf(m.feedOf(d).id) {
		if b.status != fsm.BarrierPassing && m.concerns(b, d) && before(d.at, b.key.At) && before(reached(b.key), barrierReport) {
			barrierReport = reached(b.key)
		}
	}
	return later(d.at, barrierReport)
}

// placementEnded handles a confirmed stop, a failed start or an expiry.
func (m *model) placementEnded(d *dispatcher, why end) {
	phase, op := d.phase, m.operators[d.slot]
	for _, b := range m.barriers {
		if b.heldBy(d) {
			b.status = fsm.BarrierCollecting
			if b.unknown {
				b.status = fsm.BarrierUndecided
			}
		}
	}
	f, leaving := m.feedOf(d), d.leaving
	m.remember(d, why)
	if f.group != "" && why.fatal && !leaving {
		m.park(d)
	}
	switch {
	case phase == fsm.Stopping:
		m.stopConfirmed(d, op)
	case op != nil && op.warming:
		m.countFailure(d, why)
		m.originGone(d, op)
	default:
		m.countFailure(d, why)
		m.leave(d, 0)
		if op != nil {
			m.finish(op, fsm.OpFailed)
		}
	}
	tooOften := m.policy.FailAfter > 0 && d.failures >= m.policy.FailAfter && phase != fsm.Stopping
	if f.group == "" && !leaving && why.failure && !why.shared && (why.fatal || tooOften) {
		m.fail(f, d.id)
	}
}

// stopConfirmed advances an operator after its dispatcher has stopped.
func (m *model) stopConfirmed(d *dispatcher, op *operator) {
	switch {
	case op.kind == fsm.OpRemove:
		delete(m.dispatchers, d.id)
		m.sweep(d.table)
		m.finish(op, fsm.OpDone)
	case op.kind == fsm.OpMerge:
		m.leave(d, op.id)
		if op.aborting {
			m.leaveMerge(op)
		} else {
			m.mergeIfStopped(op)
		}
	case op.aborting:
		m.leave(d, 0)
		m.finish(op, op.abortResult)
	case op.kind == fsm.OpMove:
		if n := m.nodeOf(op.to); n == nil || n.status != fsm.NodeStatusLive {
			m.leave(d, 0)
			m.finish(op, fsm.OpFailed)
			return
		}
		op.moved = true
		m.place(d, op.to, op.id)
	case op.count != 0:
		m.completeReshard(op)
	case op.kind == fsm.OpSplit:
		m.splitUp(d, op)
	case op.kind == fsm.OpStop:
		m.leave(d, 0)
		m.finish(op, fsm.OpDone)
	default:
		panic("an operator of kind " + op.kind.String() + " stops something")
	}
}

func (m *model) splitUp(d *dispatcher, op *operator) {
	at := m.startsAt(d)
	delete(m.dispatchers, d.id)
	for i, span := range op.spans {
		child := m.newDispatcher(d.table, span, at)
		child.pin = d.pin
		op.made = append(op.made, child.id)
		if len(op.targets) == 0 {
			continue
		}
		if n := m.nodeOf(op.targets[i]); n != nil {
			_ = m.startAdd(child, n, fsm.OpAdd)
		}
	}
	m.finish(op, fsm.OpDone)
}

// in lists the sources that are still in a Merge, in key order.
func (m *model) in(op *operator) []*dispatcher {
	var rows []*dispatcher
	for _, id := range op.sources {
		if d := m.dispatchers[id]; d != nil && d.slot == op.id {
			rows = append(rows, d)
		}
	}
	return rows
}

func (m *model) mergeIfStopped(op *operator) {
	rows, at := m.in(op), endOfTime()
	for _, d := range rows {
		if d.phase != fsm.Absent {
			return
		}
		if from := m.startsAt(d); before(from, at) {
			at = from
		}
	}
	if op.count != 0 {
		m.completeReshard(op)
		return
	}
	for _, d := range rows {
		delete(m.dispatchers, d.id)
	}
	span := fsm.Span{Start: rows[0].span.Start, End: rows[len(rows)-1].span.End}
	merged := m.newDispatcher(rows[0].table, span, at)
	merged.pin = rows[0].pin
	op.made = []fsm.DispatcherID{merged.id}
	m.finish(op, fsm.OpDone)
}

// leaveMerge frees the sources that have stopped. The Merge finishes with the last one.
func (m *model) leaveMerge(op *operator) {
	for _, d := range m.in(op) {
		if d.phase == fsm.Absent {
			d.slot = 0
		}
	}
	if len(m.in(op)) == 0 {
		m.finish(op, op.abortResult)
	}
}

// abort ends an operator once its placement has stopped, leaving the dispatcher absent.
func (m *model) abort(op *operator, result fsm.OpResult) {
	if op.warming {
		for _, d := range m.subjects(op) {
			d.slot = 0
		}
		m.finish(op, result)
		return
	}
	op.aborting, op.abortResult = true, result
	if op.kind == fsm.OpMerge {
		m.leaveMerge(op)
		return
	}
	if d := m.dispatchers[op.dispatcher]; d.phase == fsm.Starting {
		m.enter(d, fsm.Stopping)
	}
}

// removal removes a dispatcher, replacing any operator.
func (m *model) removal(d *dispatcher, drop bool) modelVerdict {
	old := m.operators[d.slot]
	if old != nil && old.kind == fsm.OpRemove {
		old.drop = old.drop || drop
		return modelVerdict{reason: fsm.Accepted, operator: old.id}
	}
	op := m.open(&operator{kind: fsm.OpRemove, dispatcher: d.id, drop: drop})
	if d.phase == fsm.Absent {
		delete(m.dispatchers, d.id)
		m.sweep(d.table)
		m.finish(op, fsm.OpDone)
	} else {
		d.slot, d.leaving = op.id, true
		if d.phase != fsm.Stopping {
			m.enter(d, fsm.Stopping)
		}
	}
	switch {
	case old == nil:
	case old.kind != fsm.OpMerge:
		old.replacedBy = op.id
		m.finish(old, fsm.OpReplaced)
	default:
		old.replacedBy = op.id
		if old.aborting {
			m.leaveMerge(old)
		} else {
			m.abort(old, fsm.OpReplaced)
		}
	}
	return modelVerdict{reason: fsm.Accepted, operator: op.id}
}

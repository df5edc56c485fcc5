package dispatcher

import (
	"maps"
	"slices"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// The methods in this file give workers and the session synchronized access to the barrier tracker and the running sets.

// enterBarrier registers a worker as blocked at its barrier.
func (l *incarnation) enterBarrier(w *worker) *barrierWait {
	bw := &barrierWait{
		pair: w.pair, key: w.barrier.key, spec: w.barrier.spec(), trigger: w.order.Work.Trigger, earlier: w.lastBarrier,
		changed: make(chan struct{}, 1),
	}
	l.mu.Lock()
	l.barriers.enter(bw, l.node.elapsed(), l.participants)
	l.mu.Unlock()
	signal(l.wake)
	return bw
}

// participants counts the local dispatchers that a barrier concerns. l.mu must be held.
func (l *incarnation) participants(bw *barrierWait) (n int) {
	for _, w := range l.workers {
		work := &w.order.Work
		if work.ChangefeedID == bw.key.Changefeed && bw.spec.Concerns(fsm.Table{Schema: work.Schema, Name: work.Table, Trigger: work.Trigger}) {
			n++
		}
	}
	return n
}

// pollBarrier returns the state of a wait. If ordered is true, the caller has taken write permission p and must report the
// outcome.
func (l *incarnation) pollBarrier(bw *barrierWait) (s StandState, p permission, ordered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, ordered = l.barriers.takePermission(bw)
	return bw.state, p, ordered
}

func (l *incarnation) reportWrite(bw *barrierWait, outcome fsm.BarrierReportKind) {
	l.mu.Lock()
	l.barriers.reportWrite(bw, outcome, l.node.elapsed())
	l.mu.Unlock()
	signal(l.wake)
}

func (l *incarnation) leaveBarrier(bw *barrierWait) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.barriers.leave(bw)
}

// awaitWriterAck closes the barrier wait of a stopping dispatcher, and waits up to Limits.LastWord for the response to its
// writer report. That report counts only while the placement is current, so it must be applied before "stopped".
func (l *incarnation) awaitWriterAck(p session.Pair) {
	l.mu.Lock()
	bw := l.barriers.waits[p]
	if bw != nil {
		l.barriers.close(bw, l.node.elapsed())
	}
	l.mu.Unlock()
	if bw == nil {
		return
	}
	signal(l.wake)
	timer := l.node.cfg.Timers.NewTimer(l.node.cfg.Limits.LastWord)
	defer timer.Stop()
	for l.writerReportPending(bw) {
		select {
		case <-bw.changed:
		case <-timer.C():
			l.log.Warn("barrier report not acknowledged in time", "dispatcher", uint64(p.Dispatcher), "event", bw.key.At.String())
			return
		case <-l.ended:
			return
		}
	}
}

func (l *incarnation) writerReportPending(bw *barrierWait) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.barriers.writerReportPending(bw)
}

func (l *incarnation) handleBarrierResponse(a *session.BarrierAnswer) {
	l.mu.Lock()
	l.barriers.handleResponse(a.Seq, a.Answers, l.node.elapsed(), l.node.cfg.Limits.ReportRepeat)
	l.mu.Unlock()
	signal(l.wake)
}

// resendBarrier retransmits the reports about a barrier, at the leader's request.
func (l *incarnation) resendBarrier(key fsm.BarrierKey) {
	l.mu.Lock()
	l.barriers.retransmit(key, l.node.elapsed())
	l.mu.Unlock()
	signal(l.wake)
}

// runningSets returns the hash and minimum position of each changefeed's running set. l.mu must be held.
func (l *incarnation) runningSets() []session.RunningSet {
	out := make([]session.RunningSet, 0, len(l.placements.RunningSets))
	for _, feed := range slices.Sorted(maps.Keys(l.placements.RunningSets)) {
		c := l.placements.RunningSets[feed]
		set := session.RunningSet{Changefeed: feed, SetHash: c.Hash}
		first := true
		for p, e := range c.Members {
			at := e.At
			if w := l.workers[p]; w != nil {
				at = w.position()
			}
			if first || at.Less(set.Minimum) {
				set.Minimum, first = at, false
			}
		}
		out = append(out, set)
	}
	return out
}

// release passes a watermark to the changefeed's trigger, if it runs here, replacing any unconsumed one.
func (l *incarnation) release(m *session.Release) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.workers {
		if work := &w.order.Work; !work.Trigger || work.ChangefeedID != m.Changefeed || work.Run != m.Run {
			continue
		}
		select {
		case <-w.released:
		default:
		}
		w.released <- m.Watermark // cannot block: the channel is empty and has no other sender
	}
}

// position returns the position up to which all rows are written and all barriers passed.
func (w *worker) position() fsm.Position {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state.Position
}

package dispatcher

import (
	"fmt"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// The barrier tracker has no lock of its own. The methods in this file let the workers and the session use it under the
// incarnation's lock, which also guards the placement table that the tracker reads.

// enterBarrier registers a worker as blocked at a barrier. earlier is the last one that it has passed.
func (l *workload) enterBarrier(a *assignment, at *barrier, earlier fsm.Position) *barrierWait {
	bw := &barrierWait{
		pair: a.pair, key: at.key, spec: at.spec(), trigger: a.work.Trigger, earlier: earlier,
		changed: make(chan struct{}, 1),
	}
	l.Lock()
	l.barriers.enter(bw, l.node.elapsed(), l.participants)
	l.Unlock()
	l.Wake()
	return bw
}

// participants counts the local dispatchers that a barrier concerns. The incarnation's lock must be held.
func (l *workload) participants(bw *barrierWait) (n int) {
	for r := range l.Runners() {
		work := workerOf(r).work
		table := fsm.Table{Schema: work.Schema, Name: work.Table, Trigger: work.Trigger}
		if work.ChangefeedID == bw.key.Changefeed && bw.spec.Concerns(table) {
			n++
		}
	}
	return n
}

// pollBarrier returns the state of a wait. If ordered is true, the caller has taken write permission p and must report the
// outcome.
func (l *workload) pollBarrier(bw *barrierWait) (s WaitState, p permission, ordered bool) {
	l.Lock()
	defer l.Unlock()
	p, ordered = l.barriers.takePermission(bw)
	return bw.state, p, ordered
}

func (l *workload) reportWrite(bw *barrierWait, outcome fsm.BarrierReportKind) {
	l.Lock()
	l.barriers.reportWrite(bw, outcome, l.node.elapsed())
	l.Unlock()
	l.Wake()
}

func (l *workload) leaveBarrier(bw *barrierWait) {
	l.Lock()
	defer l.Unlock()
	l.barriers.leave(bw)
}

// awaitWriterAck ends the barrier wait of a stopping dispatcher. If the dispatcher has reported the outcome of a barrier's
// write, it waits up to Limits.LastWord for the response. The state machine counts that report only while the placement is
// current, so it must be applied before the final report.
func (l *workload) awaitWriterAck(p session.Pair) {
	l.Lock()
	bw := l.barriers.waits[p]
	if bw != nil {
		l.barriers.close(bw, l.node.elapsed())
	}
	l.Unlock()
	if bw == nil {
		return
	}
	l.Wake()
	timer := l.node.cfg.Timers.NewTimer(l.node.cfg.Limits.LastWord)
	defer timer.Stop()
	for l.writerReportPending(bw) {
		select {
		case <-bw.changed:
		case <-timer.C():
			l.Log.Warn("barrier report not acknowledged in time", "dispatcher", uint64(p.Dispatcher), "event", bw.key.At.String())
			return
		case <-l.Ended():
			return
		}
	}
}

func (l *workload) writerReportPending(bw *barrierWait) bool {
	l.Lock()
	defer l.Unlock()
	return l.barriers.writerReportPending(bw)
}

func (l *workload) handleBarrierResponse(a *session.BarrierAnswer) {
	l.Lock()
	l.barriers.handleResponse(a.Seq, a.Answers, l.node.elapsed(), l.node.cfg.Limits.ReportRepeat)
	l.Unlock()
	l.Wake()
}

// resendBarrier retransmits the reports about a barrier, at the leader's request.
func (l *workload) resendBarrier(key fsm.BarrierKey) {
	l.Lock()
	l.barriers.retransmit(key, l.node.elapsed())
	l.Unlock()
	l.Wake()
}

// SessionOpened implements noderuntime.Extension.
func (l *workload) SessionOpened() { l.barriers.resend(l.node.elapsed()) }

// OrdersAccepted implements noderuntime.Extension.
func (l *workload) OrdersAccepted(o *session.Orders) {
	now := l.node.elapsed()
	for i := range o.Barriers {
		l.barriers.applyOrder(&o.Barriers[i], l.Table(), now)
	}
}

// ReportsAcked implements noderuntime.Extension. A placement's barrier reports are held back until its "running" report is
// acknowledged, so some may be due now.
func (l *workload) ReportsAcked() { l.barriers.updateNextDue(l.Table()) }

// PlacementEnded implements noderuntime.Extension.
func (l *workload) PlacementEnded(p session.Pair) { l.barriers.forget(p) }

// Flush implements noderuntime.Extension. It sends one message of the barrier reports that are due.
func (l *workload) Flush(stream session.NodeStream) (wait time.Duration, err error) {
	now := l.node.elapsed()
	l.Lock()
	m, more := l.barriers.due(now, l.node.cfg.Limits.ReportRepeat, l.Table())
	wait = min(l.Timing.Heartbeat, max(l.barriers.next-now, time.Millisecond))
	l.Unlock()
	if m == nil {
		return wait, nil
	}
	if err := stream.Send(session.FromNode{Barrier: m}); err != nil {
		return 0, fmt.Errorf("send %d barrier reports: %w", len(m.Reports), err)
	}
	if more {
		l.Wake()
	}
	return wait, nil
}

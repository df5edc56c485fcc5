package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/warmup"
)

// A warm-up interrupts nothing, but the handover after it does. The scheduler decides on both:
//
//  1. After a failed warm-up, its worker and its shard or resize back off; see package warmup.
//  2. A worker that is being emptied has its shards warmed up together, even on a destination that has yet to pass its probe. Only
//     the handovers wait for that probe.
//  3. A worker that is shutting down loses its shards in any case, so it tries the best destination that there is, however poor.
//  4. A shard whose owner is departing or gone does not wait for a worker on which a warm-up has timed out, if a proven one has room.
//     On a worker that runs nothing yet, its own start can be that warm-up.

// leavingRetryMS replaces a shard's backoff while its owner is shutting down. The owner does not wait that long, so even after a
// crash the backoff would spare no worker the shard, and only cost the shard its warm-up.
const leavingRetryMS = 1_000

// steerWarmUps hands over the shards whose destinations are ready. It cancels the operators whose destination has become unsuitable, as
// in a rolling deploy, so that the shard can warm up elsewhere.
func (p *planner) steerWarmUps() {
	for i := range p.ops.warming {
		op := &p.ops.warming[i]
		switch {
		case p.left == 0 || (p.in.SkipOperator != nil && p.in.SkipOperator(*op)):
		case p.losesDestination(op):
			p.propose(&fsm.CancelOperator{Op: op.ID}, "its destination is draining or shutting down")
		case p.warmsUpInVain(op):
			p.propose(&fsm.CancelOperator{Op: op.ID}, "its destination does not serve its requests")
		case op.Warm && p.nodeOf[op.ToIncarnation] != nil && p.mayInterrupt() && p.mayStopAnother(op.FromIncarnation):
			p.handOver(op)
		}
	}
	p.leaveHangingWorkers()
}

// leaveHangingWorkers applies rule 4. Nothing else would end a start whose warm-up hangs.
func (p *planner) leaveHangingWorkers() {
	if !p.hasWarmUpFailures && !p.hasStartOnIdleWorker() {
		return
	}
	pool := p.pool(p.feedByID(p.group.ID))
	if !slices.ContainsFunc(pool.members, func(m member) bool { return m.proven && m.placements < m.capacity }) {
		return
	}
	for op := range p.in.View.Operators() {
		to := p.nodeOf[op.ToIncarnation]
		if to == nil || op.Changefeed != p.group.Name || p.left == 0 || (p.in.SkipOperator != nil && p.in.SkipOperator(op)) {
			continue
		}
		f := p.warmUpFailureOn(to)
		if timedOut := f.Reason == fsm.WarmUpTimedOut && warmup.Recent(p.in.View, f) || p.startTimedOut(&op, to); timedOut && p.cannotWait(&op) {
			p.propose(&fsm.CancelOperator{Op: op.ID}, "a warm-up has timed out at its destination, and its shard cannot wait")
		}
	}
}

func (p *planner) hasStartOnIdleWorker() bool {
	isStarting := func(n *node) bool { return n.warms && p.ops.arriving[n.incarnation] && p.runsNothing(n) }
	return slices.ContainsFunc(p.nodes, isStarting) || slices.ContainsFunc(p.draining, isStarting)
}

func (p *planner) runsNothing(n *node) bool {
	running, _ := p.in.View.RunningSet(p.group.ID, n.incarnation)
	return running == 0
}

// startTimedOut leaves a slow cold start of the whole group alone, in which a running shard may only have begun to load earlier. Such a
// shard shows that another worker does better if it ran before this start, has overtaken it in time, or is ahead by a whole timeout.
func (p *planner) startTimedOut(op *fsm.Operator, to *node) bool {
	row, _ := p.in.View.Dispatcher(op.Dispatcher)
	worker, _ := p.in.View.NodeOf(to.incarnation)
	timeoutMS := uint64(worker.WarmUpMS)
	if !to.warms || row.Phase != fsm.Starting || p.nowMS < op.SinceMS+timeoutMS || !p.runsNothing(to) {
		return false
	}
	for _, other := range p.in.View.Shards(p.group.ID) {
		overtook := other.Epoch > row.Epoch && other.PhaseMS <= op.SinceMS+timeoutMS
		if other.Phase == fsm.Running && (other.PhaseMS <= row.PhaseMS || overtook || other.PhaseMS+timeoutMS <= p.nowMS) {
			return true
		}
	}
	return false
}

// startWasCanceled reports whether an absent shard has last been stopped before it ran. It then prefers a proven worker, where rule 4
// does not interrupt it again.
func (p *planner) startWasCanceled(row fsm.Dispatcher) (canceled bool) {
	if !p.isGroup() {
		return false
	}
	for r := range p.in.View.History(row.ID) {
		canceled = !r.HasRun && r.Reason == fsm.EndedByOperator
	}
	return canceled
}

// cannotWait reports whether an operator still needs a warm-up for a shard that has no owner, or is about to lose it.
func (p *planner) cannotWait(op *fsm.Operator) bool {
	row, _ := p.in.View.Dispatcher(op.Dispatcher)
	if op.Aborting || op.Warm || op.IsReshard() || p.pinned(row) || p.crashesOf(row).Isolated() {
		return false
	}
	if op.Warming {
		return p.ownerIsLeaving(row) && !p.losesDestination(op)
	}
	// A move stops its own origin only after the warm-up, unless a drain forces it.
	origin, _ := p.in.View.NodeOf(op.FromIncarnation)
	for r := range p.in.View.History(row.ID) {
		if r.Operator == op.ID && !origin.Draining {
			return false
		}
	}
	return row.Phase == fsm.Starting
}

func (p *planner) losesDestination(op *fsm.Operator) bool {
	for inc := range op.Destinations {
		if to := p.nodeOf[inc]; to != nil && to.number < 0 {
			return true
		}
	}
	return false
}

// handOver continues a move whose destination is warm. Only the moves of rule 2 have skipped the probe, so only they can have to wait.
func (p *planner) handOver(op *fsm.Operator) {
	f, from := p.feedByID(p.group.ID), p.nodeOf[op.FromIncarnation]
	to := p.pool(f).member(p.nodeOf[op.ToIncarnation])
	ahead := op.By == By && from != nil && from.number < 0 && to != nil && (!to.onTrial || to.dispatchers > 1)
	if ahead && !to.proven && p.in.Limits.ProbeMS > 0 {
		// Another shard's failed warm-up does not count against one that has succeeded.
		distrusted := !p.worthTrying(f, to) && (to.trust != failsToLoad || p.justInterrupted(to.node))
		if distrusted && !p.isLastResort(f, from, to) {
			p.propose(&fsm.CancelOperator{Op: op.ID}, "its destination is no longer trusted")
		}
		if distrusted || p.ops.arriving[to.incarnation] || p.isOnTrial(to.node) {
			return
		}
	}
	isPaced := op.By == By && from != nil && !from.shuttingDown && !from.ejected
	if isPaced && p.stopRoom() == 0 {
		return
	}
	p.propose(&fsm.HandOver{Op: op.ID}, "its destination has warmed up")
	p.ops.stopped++
	p.ops.arriving[op.ToIncarnation] = true
	p.ops.stopping[op.FromIncarnation]++
	p.noteInterruption(op.Dispatcher)
}

// mayWarmAhead reports whether a move may begin although its destination accepts no handover yet.
func (p *planner) mayWarmAhead(f *feed, from *node, to *member) bool {
	if to.onTrial && to.trust == trusted { // it gets only one shard; see outliers.go
		return false
	}
	return from.number < 0 && to.warms && (p.worthTrying(f, to) || p.isLastResort(f, from, to))
}

func (p *planner) isLastResort(f *feed, from *node, to *member) bool {
	return from.leaving && !slices.ContainsFunc(p.pool(f).members, func(m member) bool {
		return m.trust < to.trust && m.placements < m.capacity
	})
}

func (p *planner) warmUpFailureOn(n *node) *fsm.WarmUpFailure {
	return new(p.in.View.WarmUpFailureOf(fsm.WarmUpSubject{Group: p.group.ID, Worker: n.incarnation}))
}

// awaitsWarmUpRetry reports whether the moves of a shard are backing off.
func (p *planner) awaitsWarmUpRetry(row fsm.Dispatcher) bool {
	if !p.hasWarmUpFailures {
		return false
	}
	f := p.in.View.WarmUpFailureOf(fsm.WarmUpSubject{Group: p.group.ID, Shard: row.ID})
	dueMS := warmup.RetryAtMS(&f)
	if p.ownerIsLeaving(row) {
		dueMS = min(dueMS, f.AtMS+leavingRetryMS)
	}
	return p.nowMS < dueMS
}

func (p *planner) ownerIsLeaving(row fsm.Dispatcher) bool {
	owner := p.nodeOf[row.Incarnation]
	return owner != nil && owner.leaving
}

package leader

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// The scheduler is a pure function of the state and of the leader's measurements. This file calls it once per planEvery and
// after changes (replan.go), and proposes the commands that it returns. Apply may reject one, and the scheduler would then return the
// same command in every round. The leader therefore remembers each rejection, and has the scheduler skip its subject for a while.

// planning is the state kept between scheduler rounds.
type planning struct {
	next     scheduler.Cursor
	rejected map[subject]rejection
	scans    scanLimiter
	// followedAt is when a round may last have left work over; see followPlan.
	followedAt clock.Reading
	averages   *averages // nil while nothing is split or merged by load
}

// subject is the target of a scheduler command. Exactly one field is set.
type subject struct {
	dispatcher  fsm.DispatcherID
	operator    fsm.OpID
	incarnation fsm.Incarnation
}

// subjectState is the part of a subject's state that is compared to detect a change.
type subjectState struct {
	row      fsm.Dispatcher
	moved    bool
	aborting bool
	status   fsm.NodeStatus
}

// rejection records a command that Apply rejected. The command is retried when its subject changes, or else with exponential
// backoff, because the cause may lie outside the subject.
type rejection struct {
	state   subjectState
	untilMS uint64
	waitMS  uint64
}

func (p *planning) skip(s subject, f subjectState, nowMS uint64) bool {
	r, ok := p.rejected[s]
	return ok && r.state == f && nowMS < r.untilMS
}

func (p *planning) reject(s subject, f subjectState, nowMS uint64) {
	wait := uint64(rejectionBackoffMS)
	if r, ok := p.rejected[s]; ok && r.state == f {
		wait = min(2*r.waitMS, maxRejectionBackoffMS)
	}
	p.rejected[s] = rejection{state: f, untilMS: nowMS + wait, waitMS: wait}
}

// sweep evicts rejections whose subject has changed or is gone, and those whose backoff ended long ago.
func (p *planning) sweep(view *fsm.View) {
	nowMS := view.Meta().TimeMS
	maps.DeleteFunc(p.rejected, func(s subject, r rejection) bool {
		f, ok := stateOf(view, s)
		return !ok || f != r.state || nowMS > r.untilMS+maxRejectionBackoffMS
	})
}

// stateOf returns the state of a subject, or false if it no longer exists.
func stateOf(view *fsm.View, s subject) (subjectState, bool) {
	switch {
	case s.dispatcher != 0:
		row, ok := view.Dispatcher(s.dispatcher)
		return subjectState{row: row}, ok
	case s.operator != 0:
		op, ok := view.Operator(s.operator)
		return subjectState{moved: op.Moved, aborting: op.Aborting}, ok && op.Result == 0
	default:
		n, ok := view.NodeOf(s.incarnation)
		return subjectState{status: n.Status}, ok
	}
}

func subjectsOf(c fsm.Command) []subject {
	switch c := c.(type) {
	case *fsm.CancelOperator:
		return []subject{{operator: c.Op}}
	case *fsm.HandOver:
		return []subject{{operator: c.Op}}
	case *fsm.FenceNode:
		return []subject{{incarnation: c.Incarnation}}
	case *fsm.AdmitOperator:
		if c.Op != fsm.OpMerge {
			return []subject{{dispatcher: c.Dispatcher}}
		}
		return dispatcherSubjects(c.Sources)
	case *fsm.Reshard:
		return dispatcherSubjects(c.Sources)
	default:
		return nil
	}
}

func dispatcherSubjects(ids []fsm.DispatcherID) []subject {
	out := make([]subject, len(ids))
	for i, id := range ids {
		out[i] = subject{dispatcher: id}
	}
	return out
}

func (r *leaderTerm) scheduleLoop(ctx context.Context) error {
	return r.everyOrWhen(ctx, planEvery, r.planDue, r.plan)
}

func (r *leaderTerm) plan(ctx context.Context) error {
	requested := r.planRequested.Swap(false)
	view := r.fresh()
	requested = r.findOutliers(view) || requested
	due := r.planning.scans.begin(r.cfg.Clock, view, maxPlanRest)
	if !r.owns(view) || !due && !requested {
		return nil
	}
	if len(r.planning.rejected) >= maxRejections/2 {
		r.planning.sweep(view)
	}
	if len(r.planning.rejected) >= maxRejections {
		return nil // pause scheduling until rejections are evicted
	}
	plan := scheduler.Make(r.planningInput(view))
	r.planning.next = plan.Next
	r.planning.scans.end(r.cfg.Clock, view)
	defer r.yield(ctx, r.planning.scans.took)
	if len(plan.Proposals) > 0 || view.OperatorCount() > 0 {
		r.planning.scans = scanLimiter{} // one step often leads to the next
	}
	r.checks.request(plan.Checks)
	for batch := range slices.Chunk(plan.Proposals, perProposal) {
		if !r.proposePlan(ctx, view, batch) {
			return nil
		}
	}
	r.followPlan(view, plan.Proposals)
	return nil
}

// yield leaves the CPU to the renewals after a round in a large fleet, however urgent the next round is.
func (r *leaderTerm) yield(ctx context.Context, took time.Duration) {
	if took > 0 {
		_ = clock.Sleep(ctx, r.cfg.Timers, min(idleFactor*took, maxPlanRest))
	}
}

// ExplainPlacement says why a dispatcher is on its node. It returns false if the dispatcher does not exist, or if this server
// is not the leader.
func (l *Leader) ExplainPlacement(id fsm.DispatcherID) (scheduler.Explanation, bool) {
	r := l.current()
	if r == nil {
		return scheduler.Explanation{}, false
	}
	return scheduler.Explain(r.input(l.cfg.Viewer.View()), id)
}

// NextAttempts returns the result of [scheduler.NextAttempts], or nil if this server is not the leader.
func (l *Leader) NextAttempts(group fsm.ChangefeedID) map[fsm.DispatcherID]uint64 {
	r := l.current()
	if r == nil {
		return nil
	}
	return scheduler.NextAttempts(r.input(l.cfg.Viewer.View()), group)
}

// DryRun returns the scheduler's next placements and moves without proposing them, even if balancing is switched off. It
// returns false if this server is not the leader.
func (l *Leader) DryRun() (scheduler.Plan, bool) {
	r := l.current()
	if r == nil {
		return scheduler.Plan{}, false
	}
	in := r.input(l.cfg.Viewer.View())
	in.DryRun = true
	return scheduler.Make(in), true
}

// input returns the scheduler's input, without the parts that belong to the scheduling loop. Any goroutine may call it.
func (r *leaderTerm) input(view *fsm.View) scheduler.Input {
	loads := r.loads(view, r.cfg.Clock.Now())
	eligible := r.eligibility(view)
	return scheduler.Input{
		View: view, Limits: r.cfg.Limits, Usable: r.usable(view), Leaving: r.isHandingOver, Packed: costsSlots,
		Loads: loads, Speed: loads.speed, InLongWrite: loads.inLongWrite, Outlier: r.outliers.standing, Failing: r.outliers.failing,
		Works:            r.works,
		ReportsNumbers:   func(group fsm.ChangefeedID) bool { return r.hearsNumbers(view, group) },
		WatermarkIsStuck: r.watermarkIsStuck,
		// A new leader does not know a node's schemes until the node has sent its Hello. The node is not usable before that, so
		// unknown schemes are never mistaken for a node that supports everything.
		Supports: eligible.supports, WhyUnsupported: eligible.whyNot,
		Checks: r.checks.forScheduler(view, r.cfg.Clock.Now()), CanCheck: r.canCheck,
		// Splits and merges are based on long-term averages, which belong to the scheduling loop; planningInput adds them. With
		// empty ones, a dry run proposes no split or merge.
		Averages: &averages{},
	}
}

func (r *leaderTerm) works(inc fsm.Incarnation) bool {
	c := r.peer(inc)
	return c != nil && c.works.Load()
}

// costsSlots reports whether each node of a changefeed needs its own replication slot and decoder at the source.
func costsSlots(f fsm.Changefeed) bool { return fsm.HasSlot(f.Source) }

// planningInput returns the input of the scheduling loop's next plan.
func (r *leaderTerm) planningInput(view *fsm.View) scheduler.Input {
	nowMS := view.Meta().TimeMS
	in := r.input(view)
	in.From = r.planning.next
	in.Skip = func(row fsm.Dispatcher) bool {
		return r.planning.skip(subject{dispatcher: row.ID}, subjectState{row: row}, nowMS)
	}
	in.SkipOperator = func(op fsm.Operator) bool {
		return r.planning.skip(subject{operator: op.ID}, subjectState{moved: op.Moved, aborting: op.Aborting}, nowMS) ||
			r.skipFence(view, op, nowMS)
	}
	in.SplitKeys = r.cfg.SplitKeys
	in.Averages = in.Loads
	a := r.updateAverages(view)
	if a != nil {
		in.ShardAverages = a
	}
	if resizesSpans(view) {
		in.Averages = a
		if in.SplitKeys == nil {
			in.SplitKeys = a.splitKeys
		}
	}
	return in
}

// skipFence reports whether fencing the node that op waits for was rejected and is backing off.
func (r *leaderTerm) skipFence(view *fsm.View, op fsm.Operator, nowMS uint64) bool {
	row, waits := view.WaitsFor(op)
	s := subject{incarnation: row.Incarnation}
	f, exists := stateOf(view, s)
	return waits && exists && r.planning.skip(s, f, nowMS)
}

// usable returns a filter for reachable nodes. Assigning work to a node that is about to expire would only delay it.
func (r *leaderTerm) usable(view *fsm.View) func(fsm.Node) bool {
	now := r.cfg.Clock.Now()
	silenced := r.tracker.Silenced(now)
	return func(n fsm.Node) bool {
		if _, is := slices.BinarySearch(silenced, uint64(n.Incarnation)); is {
			return false
		}
		c := r.peer(n.Incarnation)
		return c != nil && c.alive(now, leaseOf(n)) && (n.Group == "" || !r.contact(view, &n, now).Silent)
	}
}

func (r *leaderTerm) proposePlan(ctx context.Context, view *fsm.View, batch []fsm.Proposal) bool {
	commands := make([]fsm.Command, len(batch))
	for i := range batch {
		commands[i] = batch[i].Command
	}
	verdicts, err := r.propose(ctx, scheduler.By, commands...)
	if err != nil || len(verdicts) != len(batch) {
		r.log.Debug("plan not applied; will plan again", "error", err)
		return false
	}
	for i, v := range verdicts {
		r.recordVerdict(view, commands[i], v)
	}
	r.kick()
	return true
}

func (r *leaderTerm) recordVerdict(view *fsm.View, command fsm.Command, v fsm.Verdict) {
	if v.OK() {
		r.counters.planned.Add(1)
		for _, s := range subjectsOf(command) {
			delete(r.planning.rejected, s)
		}
		return
	}
	r.counters.plansRefused.Add(1)
	r.log.Debug("scheduler command rejected", "command", command.Kind(), "about", subjectsOf(command), "reason", v.Reason)
	for _, s := range subjectsOf(command) {
		if f, exists := stateOf(view, s); exists {
			r.planning.reject(s, f, view.Meta().TimeMS)
		}
	}
}

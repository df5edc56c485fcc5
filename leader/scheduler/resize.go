package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/warmup"
)

// autoResizeEveryMS paces the search for hot and cold shards, which reads the whole group.
const autoResizeEveryMS = 1_000

// resize proposes the splits and merges that a group's resize still needs, or else those that its loads call for. Only the latter wait
// for long writes: a requested step can have hundreds of shards, which might never all be between two transactions.
func (p *planner) resize() {
	failure := p.in.View.WarmUpFailureOf(fsm.WarmUpSubject{Group: p.group.ID})
	if p.group.Status != fsm.ChangefeedRunning || !p.mayInterrupt() || p.nowMS < warmup.RetryAtMS(&failure) {
		return
	}
	switch r := p.group.Resizing; {
	case !p.hasRoomForStep(0):
	case r.Left > 0:
		p.paceSuccessors(r.Count)
		for _, step := range p.resizeSteps() {
			if !p.reshard(step, r.Count, "the group is being resized") {
				return
			}
		}
	case r.Auto != fsm.AutoResize{} && p.in.ShardAverages != nil && p.nowMS >= p.from.ResizeAtMS && !p.paused:
		p.next.ResizeAtMS = p.nowMS + autoResizeEveryMS
		for shard, row := range p.in.View.Shards(p.group.ID) {
			if !p.resizeByLoad(p.group.KeysOf(&shard.Table), row) {
				return
			}
		}
	}
}

// paceSuccessors counts the new shards that have yet to start as stopped. A step's operator ends before that.
// One that fails or takes too long no longer counts, so that it does not hold up the other keys.
func (p *planner) paceSuccessors(count uint32) {
	starting := 0
	for shard, row := range p.in.View.Shards(p.group.ID) {
		isStarting := !row.HasRun && row.Failures == 0 && p.nowMS-row.PhaseMS < firstStartMS
		if isStarting && p.group.KeysOf(&shard.Table).Count == count {
			starting++
			p.ops.countArrival(row.Incarnation)
		}
	}
	p.ops.stoppedKeys += float64(starting) / float64(count)
}

// resizeSteps returns the steps that the group's resize still needs.
func (p *planner) resizeSteps() []fsm.ResizeStep {
	if p.steps == nil {
		p.steps = p.in.View.ResizeSteps(&p.group.Changefeed, p.group.Resizing.Count)
	}
	return p.steps
}

// resizeByLoad halves a hot shard, or merges a cold one with its other half. A rate is known only after a whole load window on one
// placement, which keeps a new shard from changing again at once. It returns false if the plan can take no more.
func (p *planner) resizeByLoad(keys fsm.ShardKeys, row fsm.Dispatcher) bool {
	auto := p.group.Resizing.Auto
	rate, known := p.in.ShardAverages.Rate(row)
	if (!known && rate == 0) || p.pinned(row) || p.inLongWrite(row) {
		return true
	}
	if rate >= uint64(auto.SplitRate) && 2*keys.Count <= auto.MaxCount {
		return p.reshard(fsm.ResizeStep{Sources: []fsm.Dispatcher{row}, Children: 2}, 2*keys.Count, "its load is at or above that for a split")
	}
	other, even := keys.Sibling()
	if !known || !even || other.Number < keys.Number || keys.Count/2 < auto.MinCount {
		return true
	}
	shard, sibling, exists := p.in.View.Shard(p.group, other.Name())
	more, known := p.in.ShardAverages.Rate(sibling)
	if !exists || p.group.KeysOf(&shard.Table) != other || !known || rate+more > uint64(auto.MergeRate) || p.pinned(sibling) || p.inLongWrite(sibling) {
		return true
	}
	return p.reshard(fsm.ResizeStep{Sources: []fsm.Dispatcher{row, sibling}, Children: 1}, keys.Count/2,
		"the load of both halves is at or below that for a merge")
}

// reshard proposes one step if all its shards work, so that a failing shard or a silent worker does not hold up other keys. It returns
// false if the plan can take no more.
func (p *planner) reshard(step fsm.ResizeStep, count uint32, why string) bool {
	unfit := func(row fsm.Dispatcher) bool {
		return !p.movable(row) || !p.settled(row) || p.nodeOf[row.Incarnation] == nil
	}
	if slices.ContainsFunc(step.Sources, unfit) {
		return true
	}
	if !p.hasRoomForStep(float64(step.Children) / float64(count)) {
		return false
	}
	command, placed := p.chooseTargets(step, count)
	// Full workers can give a child the place of an old shard, without a warm-up. Any further child would have no owner.
	if len(p.pool(p.feedByID(p.group.ID)).members) == 0 || step.Children-placed > len(step.Sources) {
		return false
	}
	p.proposeReshard(command, why)
	p.noteInterruption(command.Sources...)
	return p.mayInterrupt()
}

// chooseTargets returns the command for a step, and how many of its new shards have a worker.
func (p *planner) chooseTargets(step fsm.ResizeStep, count uint32) (command *fsm.Reshard, placed int) {
	pool, first := p.pool(p.feedOf(step.Sources[0])), step.Sources[0]
	command, rate := &fsm.Reshard{Count: count, Targets: make([]fsm.NodeName, step.Children)}, 0.0
	for _, row := range step.Sources {
		command.Sources = append(command.Sources, row.ID)
		p.taken[row.ID] = true
		rate += p.rateOf(row)
		if m := pool.member(p.nodeOf[row.Incarnation]); m != nil {
			p.adjust(m.node, -1, -p.rateOf(row))
			pool.count(m, -1, -p.rateOf(row)-p.idle)
		}
	}
	for ; placed < step.Children; placed++ {
		to := p.choose(first, false)
		if to == nil {
			break
		}
		command.Targets[placed] = to.name
		p.ops.countArrival(to.incarnation)
		p.assign(first, to, rate/float64(step.Children))
	}
	return command, placed
}

func (p *planner) proposeReshard(command *fsm.Reshard, why string) {
	p.propose(command, why)
	p.slots--
	warmsUp := func(n *node) bool { return n.warms && slices.Contains(command.Targets, n.name) }
	p.ops.countReshard(len(command.Targets), command.Count, !slices.ContainsFunc(p.nodes, warmsUp))
}

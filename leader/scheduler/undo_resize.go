package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

// A resize replaces only working shards, so that a broken one cannot take other keys with it. But a shard may be broken because of its
// count. A resize back to the count of its predecessors therefore replaces it too, and waits neither for a warm-up nor for other steps.

const (
	// brokenFailures is the number of failures in a row that are no longer taken for rare errors.
	brokenFailures = 3
	// firstStartMS is how long a new shard may take to start. It has usually warmed up before.
	firstStartMS = 5_000
)

// undoResize must run before absent shards are placed, because a failing shard is absent only between its attempts.
func (p *planner) undoResize() {
	r := p.group.Resizing
	if r.Left == 0 || p.group.Status != fsm.ChangefeedRunning || len(p.nodes) == 0 || p.room() == 0 {
		return
	}
	// If the earlier count cannot be loaded either, it is no remedy. A crash does not show that: a broken shard may have caused it.
	if f := p.in.View.WarmUpFailureOf(fsm.WarmUpSubject{Group: p.group.ID}); f.Attempts > 0 && f.Reason != fsm.WarmUpCrashed {
		return
	}
	for _, step := range p.resizeSteps() {
		if p.room() > 0 && slices.ContainsFunc(step.Sources, p.needsUndo) && p.canFree(step.Sources) && p.freeSlotsOf(step.Sources) {
			command, _ := p.chooseTargets(step, r.Count)
			p.proposeReshard(command, "it fails, and the group is being resized to its earlier count")
		}
	}
}

// needsUndo reports whether a shard is broken, and was made from shards of the count to which its group is being resized.
func (p *planner) needsUndo(row fsm.Dispatcher) bool {
	if row.Phase == fsm.Running {
		return false
	}
	shard, _ := p.in.View.Table(row.Table)
	broken := shard.IsParked() || row.Failures >= brokenFailures || p.crashesOf(row).Strikes >= crashpolicy.Repeated || p.neverStarts(row)
	return broken && slices.ContainsFunc(shard.Descent.Predecessors.Of(p.group.KeysOf(&shard)), func(k fsm.ShardKeys) bool {
		return k.Count == p.group.Resizing.Count
	})
}

func (p *planner) neverStarts(row fsm.Dispatcher) bool {
	for r := range p.in.View.History(row.ID) {
		if r.HasRun {
			return false
		}
	}
	return !row.HasRun && (row.Phase != fsm.Starting || p.nowMS-row.PhaseMS >= firstStartMS)
}

// canFree reports whether only starts keep a step from being admitted.
func (p *planner) canFree(sources []fsm.Dispatcher) bool {
	if slices.ContainsFunc(sources, p.parkedOnRequest) {
		return false
	}
	firstPin, _ := p.in.View.Pin(sources[0].ID)
	return !slices.ContainsFunc(sources, func(row fsm.Dispatcher) bool {
		op, _ := p.in.View.Operator(row.Slot)
		pin, _ := p.in.View.Pin(row.ID)
		return pin != firstPin || (row.Slot != 0 && row.Phase != fsm.Starting && !op.Aborting) || (p.in.Skip != nil && p.in.Skip(row))
	})
}

// freeSlotsOf cancels the starts of the shards, and keeps this plan from beginning others. It returns true once none has an operator.
func (p *planner) freeSlotsOf(sources []fsm.Dispatcher) bool {
	free := true
	for _, row := range sources {
		p.taken[row.ID] = true
		free = free && row.Slot == 0
		if row.Phase == fsm.Starting && p.left > 0 {
			p.propose(&fsm.CancelOperator{Op: row.Slot}, "its shard is about to be replaced")
		}
	}
	return free
}

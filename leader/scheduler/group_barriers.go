package scheduler

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// A group's barrier needs a moment at which all shards have arrived, and its watermark one at which all have reported a number. Each
// new placement postpones that moment, so a steady flow of them would prevent it. The policies in this file leave gaps in that flow.
// Each wait is bounded, so that one shard which never arrives or reports cannot block the scheduler.

const (
	// barrierWaitMS is how long drains, resizes, optimizations and new shards wait for one barrier.
	barrierWaitMS = 60_000
	// watermarkWaitMS is how long a new shard waits for an advance of the watermark.
	watermarkWaitMS = 5_000
)

// awaitsBarrier reports whether the group's barrier is collecting arrivals, which a move, a split or a merge would drop.
// Checkpoints do not count: they can follow each other without a pause, and only the moved shard has to arrive again.
func (p *planner) awaitsBarrier() bool {
	b, isRecent := p.recentBarrier()
	return isRecent && b.GathersAllShards()
}

// postponesOptimizations also holds while the barrier asks only late shards. A move that is slow to stop could outlast that round, and all
// shards would wait for it in the next.
func (p *planner) postponesOptimizations() bool {
	b, isRecent := p.recentBarrier()
	return isRecent && (b.GathersAllShards() || b.AsksOnlyLateShards())
}

func (p *planner) recentBarrier() (fsm.Barrier, bool) {
	b, open := p.in.View.OpenGroupBarrier(p.group.ID)
	return b, open && p.nowMS-b.OpenedMS < barrierWaitMS
}

// wouldProlongBarrier reports whether the barrier would have to wait for a new shard, if that were placed; see fsm/group_latecomers.go.
func (p *planner) wouldProlongBarrier(row fsm.Dispatcher) bool {
	if !p.isGroup() || !p.awaitsBarrier() || !p.in.View.IsExempt(row) {
		return false
	}
	_, behind, _ := p.in.View.BarrierProgress(p.group.BarrierKey(p.group.Chain.TS))
	return behind > 0 // otherwise the barrier lacks a shard for its action
}

// isBlocked reports whether a dispatcher waits at a barrier. A shard that has arrived at a checkpoint works.
func (p *planner) isBlocked(row fsm.Dispatcher) bool {
	if !row.Waits || !p.isGroup() {
		return row.Waits
	}
	b, _ := p.in.View.OpenGroupBarrier(p.group.ID)
	return b.StopsShards()
}

// supplyActor moves a shard to a worker that has the group's action, if a barrier needs that and no such worker has a shard. Balancing
// would not, because it leaves waiting shards alone.
func (p *planner) supplyActor() {
	b, open := p.in.View.OpenGroupBarrier(p.group.ID)
	if !open || b.Status == fsm.BarrierInWriting || p.room() == 0 {
		return
	}
	to := p.idleWorkerWithAction(&b)
	if to == nil {
		return
	}
	for _, from := range slices.Concat(p.draining, p.nodes) { // the shards of a draining worker have to move anyway
		for row := range p.in.View.DispatchersOn(from.incarnation) {
			if p.movable(row) && !p.pinned(row) {
				p.move(row, from, to, "no worker with the action of the group's barrier has a shard")
				return
			}
		}
	}
}

// idleWorkerWithAction returns the most trusted worker with the action that can take a shard. It returns nil if a worker with the action
// has a shard, or is about to get one.
func (p *planner) idleWorkerWithAction(b *fsm.Barrier) (best *member) {
	pool := p.pool(p.feedByID(p.group.ID))
	for worker := range p.in.View.Workers(p.group.Name) {
		n := p.nodeOf[worker.Incarnation]
		if n == nil || worker.Supports(b) != fsm.BarriersAct {
			continue
		}
		if n.placements > 0 {
			return nil
		}
		if m := pool.member(n); m != nil && m.free() && (best == nil || m.trust < best.trust) {
			best = m
		}
	}
	return best
}

// awaitsWatermark reports whether a new named shard waits for the next advance of the watermark; see fsm/watermark.go. The group's
// oldest newcomer decides for all, so that they are placed together.
func (p *planner) awaitsWatermark(row fsm.Dispatcher) bool {
	if !p.in.View.IsNewcomer(&p.group.Changefeed, row) {
		return false
	}
	if p.holdsNewcomers == nil {
		usesWatermark := p.group.Watermark.TS > 0 || (p.in.ReportsNumbers != nil && p.in.ReportsNumbers(p.group.ID))
		isInVain := p.in.WatermarkIsStuck != nil && p.in.WatermarkIsStuck(p.group.ID)
		p.holdsNewcomers = new(usesWatermark && !isInVain && p.isWaveUnderWay())
	}
	return *p.holdsNewcomers
}

// isWaveUnderWay reports whether the shard before the oldest newcomer has just started, and the watermark has not advanced since. A single
// new shard therefore starts at once. Barriers wait for the wave too, or frequent ones would leave no gap. Only one in the stream ends
// that wait, after the time at which a requested one lets its shards continue.
func (p *planner) isWaveUnderWay() bool {
	if b, open := p.in.View.OpenGroupBarrier(p.group.ID); open && !b.Requested() && p.nowMS-b.OpenedMS >= fsm.RoundMS {
		return false
	}
	for row := range p.in.View.AbsentDispatchers(p.group.ID) {
		if p.in.View.IsNewcomer(&p.group.Changefeed, row) && !p.parked(row) {
			placedAt, changedMS := p.placementBefore(row.ID)
			return placedAt > p.group.WatermarkAt && p.nowMS-min(changedMS, row.PhaseMS) < watermarkWaitMS
		}
	}
	return false
}

// placementBefore returns the log index at which the group's newest shard below an id was placed, and the time of its last change.
// That includes a dropped shard, which has held the watermark too. Both are zero if a bounded search finds none.
func (p *planner) placementBefore(id fsm.DispatcherID) (placedAt, changedMS uint64) {
	for back := range min(id, fsm.DispatcherID(p.in.Limits.Scan)) {
		if row, exists := p.in.View.Dispatcher(id - back - 1); exists && p.feedOf(row).ID == p.group.ID {
			return row.PlacedAt, row.PhaseMS
		}
		for record := range p.in.View.History(id - back - 1) {
			if record.Group == p.group.ID {
				placedAt, changedMS = record.PlacedAt, record.EndedMS
			}
		}
		if placedAt != 0 {
			break
		}
	}
	return placedAt, changedMS
}

package explore

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// In a world with World.Work, the shards do work: each cell has a store with one counter (state.done), which its owner raises at any
// time. A shard arrives at a barrier with the counters of its cells, and reports the lowest of them for the watermark. The properties
// are therefore about the stores, and not about the state machine's own records:
//
//   - From the first permission until a barrier ends, and when it completes, the stores equal the values of the arrivals.
//   - An action runs only under the permission, so at most one runs at a time. With an action, no barrier completes without it.
//   - The watermark never passes the counter of any shard, whether or not that has an owner. A shard that is added begins at
//     the highest counter so far.
//
// A worker learns of barriers only from orders and responses, as a real one does.

// counters packs the counters of up to four cells, with two bits for each.
type counters uint8

func (c counters) String() string { return fmt.Sprintf("%#x", uint8(c)) }

func (s *state) counters(set cells) (c counters) {
	for i := range s.done {
		if set&(1<<i) != 0 {
			c |= counters(s.done[i] << (2 * i))
		}
	}
	return c
}

// lowestCounter returns the number that all cells of a shard have reached.
func (s *state) lowestCounter(w *World, set cells) uint8 {
	lowest := w.Work
	for i := range s.done {
		if set&(1<<i) != 0 {
			lowest = min(lowest, s.done[i])
		}
	}
	return lowest
}

// beginAtPresent lets a new shard begin at the highest number so far, like one that reads from the time of its addition on. In a world
// without a watermark, it begins where it has stopped.
func (s *state) beginAtPresent(w *World, shard string) {
	if w.Work == 0 || !slices.Contains(w.Requests, doAdvance) {
		return
	}
	present, own := slices.Max(s.done[:]), w.cellsOf(shard, fsm.WholeTable())
	for i := range s.done {
		if own&(1<<i) != 0 {
			s.done[i] = present
		}
	}
}

// shardRecord is a placement's part in its group's barriers. The progress of its action is in record.barrier.
type shardRecord struct {
	// waitsAt is the number of the barrier at which the shard has arrived or is held, or zero while it may work.
	waitsAt uint8
	// arrivedAt and value are its latest arrival, which may enter the log at any later time.
	arrivedAt uint8
	value     counters
	// actsAt is the number of the checkpoint whose action the shard has begun.
	actsAt uint8
}

func (s *state) encodeWork(w *World, c []byte) []byte {
	for i := range w.Nodes {
		for j := range s.nodes[i].count {
			r := &s.nodes[i].records[j].shard
			c = append(c, r.waitsAt|r.actsAt<<2|r.arrivedAt<<4, byte(r.value))
		}
	}
	return c
}

// shardReportActions appends the reports that a current placement has sent about barriers.
func (r *record) shardReportActions(buf []action) []action {
	if r.shard.arrivedAt != 0 {
		buf = append(buf, doArrive.with(uint8(r.row), r.shard.arrivedAt, uint8(r.shard.value)))
	}
	if number := cmp.Or(r.shard.actsAt, r.shard.arrivedAt); number != 0 && r.barrier == wrote {
		buf = append(buf, doActed.with(uint8(r.row), number))
	}
	return buf
}

// shardActions appends the local steps of a running shard. It can stop at any time, which interrupts its action.
func (t *stepper) shardActions(s *state, r *record, i, j uint8, buf []action) []action {
	step := func(k kind, c uint8) { buf = append(buf, k.with(i, j, c)) }
	step(nodeStops, 0)
	if t.world.Checkpoints {
		t.checkpointSteps(s, r, i, step)
		return buf
	}
	order, newest := s.at.shape.nodes[i].barrierAction, s.at.shape.newestBarrier()
	switch at := r.shard.waitsAt; {
	case at == 0:
		for c := range t.world.Cells {
			if r.cells&(1<<c) != 0 && s.done[c] < t.world.Work {
				step(nodeWorks, uint8(c))
			}
		}
		if order == fsm.ActionArrive || order == fsm.ActionFind {
			step(nodeArrives, 0)
		}
	case r.barrier == writes:
		step(nodeWrites, 0)
	case at == newest && (order == fsm.ActionPass || order == fsm.ActionCancel):
		step(nodePasses, 0)
	case r.barrier == waits && r.write == at:
		step(nodeBegins, 0)
	}
	return buf
}

// shardStep executes a local step that only a shard takes.
func (s *state) shardStep(r *record, a action) {
	//exhaustive:ignore
	switch a.kind {
	case nodeWorks:
		s.done[a.cell()]++
	case nodeArrives:
		number := s.at.shape.newestBarrier()
		r.shard = shardRecord{waitsAt: number, arrivedAt: number, value: s.counters(r.cells)}
		if s.at.shape.groupBarrier(number).Checkpoint {
			r.shard.waitsAt = 0
		}
	case nodeBegins:
		r.barrier = writes
		if r.shard.waitsAt == 0 {
			r.shard.actsAt = r.write
		}
	case nodeWrites:
		r.barrier = wrote
		s.commitAction(r)
	default: // nodePasses
		r.leaveBarrier()
	}
}

func (s *state) commitAction(r *record) { s.written |= 1 << cmp.Or(r.shard.actsAt, r.shard.waitsAt) }

func (r *record) leaveBarrier() { r.shard.waitsAt, r.barrier, r.write = 0, waits, 0 }

// startShard executes a start order. If any version of that order did not hold the shard, the worker may have received that one.
// A held shard arrives without a value.
func (s *state) startShard(r *record) {
	if r.row < 0 {
		return
	}
	if row := &s.at.shape.rows[r.row]; row.Phase == fsm.Starting && row.hold != r.shard.waitsAt {
		r.shard.waitsAt = 0
	}
	r.shard.arrivedAt = r.shard.waitsAt
}

// hearResult lets a shard continue if the response to its report says that the barrier has ended.
func (s *state) hearResult(a action, e *edge) bool {
	if a.kind != doArrive && a.kind != doActed {
		return false
	}
	r, answer := s.recordOf(int8(a.dispatcher())), e.reports[0]
	hasEnded := answer == fsm.BarrierPass || answer == fsm.BarrierCanceled || answer == fsm.BarrierForget
	if !hasEnded || r.phase != running || r.shard.waitsAt != a.barrier() || r.barrier == writes {
		return false
	}
	r.leaveBarrier()
	return true
}

// shardWatermarkActions proposes any number that all placements in running sets have reached, even one below the watermark. The other
// shards report nothing.
func (t *stepper) shardWatermarkActions(s *state, buf []action) []action {
	sh, least := s.at.shape, t.world.Work
	if !sh.hasRunningSet() && len(t.world.Tables) > 0 {
		return buf // a leader proposes only a number that some shard has reported, and a new shard relies on that
	}
	for d := range sh.rows {
		if sh.rows[d].HasRun {
			least = min(least, s.lowestCounter(t.world, sh.rows[d].cells))
		}
	}
	for to := range least + 1 {
		buf = append(buf, doAdvance.with(to))
	}
	return buf
}

// checkWork checks the properties at the top of this file that hold in every state.
func (s *state) checkWork(w *World) error {
	sh := s.at.shape
	for d := range sh.rows {
		row := &sh.rows[d]
		if reached := s.lowestCounter(w, row.cells); sh.feeds[0].Watermark.TS > uint64(reached) {
			return violation("the watermark never passes a shard", "it is at %d, and dispatcher %d, which is %s, has reached %d",
				sh.feeds[0].Watermark.TS, row.ID, row.Phase, reached)
		}
	}
	b := sh.groupBarrier(sh.newestBarrier())
	if w.Checkpoints {
		return s.checkCheckpoint(w, &b)
	}
	if err := s.checkActions(&b); err != nil {
		return err
	}
	if b.Begun() && b.Status != fsm.BarrierEnded {
		return s.checkStores(w, &b)
	}
	return nil
}

func (s *state) checkActions(b *groupBarrierShape) error {
	for i := range s.nodes {
		for j := range s.nodes[i].count {
			r := &s.nodes[i].records[j]
			if r.barrier != writes {
				continue
			}
			id := s.at.shape.rows[r.row].ID
			if b.Status != fsm.BarrierInWriting || b.Writer != id || b.number() != cmp.Or(r.shard.actsAt, r.shard.waitsAt) {
				return violation("an action runs only under the one permission", "dispatcher %d runs that of barrier %d", id, b.number())
			}
		}
	}
	return nil
}

func (s *state) checkCompletion(w *World, b *groupBarrierShape) error {
	if w.Support == fsm.BarriersAct && s.written&(1<<b.number()) == 0 {
		return violation("a barrier completes only after its action", "barrier %s", b.Name)
	}
	if w.Checkpoints {
		return s.checkCheckpoint(w, b)
	}
	return s.checkStores(w, b)
}

func (s *state) checkStores(w *World, b *groupBarrierShape) error {
	for _, a := range b.arrivals {
		if stored := s.counters(a.cells); stored.String() != a.value {
			return violation("the stores equal the arrivals", "%s has arrived at barrier %s with %s, and is at %s",
				w.cellNames(a.cells), b.Name, a.value, stored)
		}
	}
	return nil
}

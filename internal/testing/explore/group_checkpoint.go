package explore

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// In a world with World.Checkpoints, a shard keeps working after its arrival, and during its action. Such a world has one checkpoint.
// The properties of group_barrier.go hold as they are, and these replace those of group_work.go about the stores and the action:
//
//   - The final values cover each cell exactly once, and describe work that the stores have.
//   - No shard is held, or counts as waiting once the action has begun.
//   - An action runs only under the permission, unless its checkpoint has been canceled.

// checkpointSteps offers the local steps of a running shard.
func (t *stepper) checkpointSteps(s *state, r *record, node uint8, step func(kind, uint8)) {
	for c := range t.world.Cells {
		if r.cells&(1<<c) != 0 && s.done[c] < t.world.Work {
			step(nodeWorks, uint8(c))
		}
	}
	switch {
	case r.barrier == writes:
		step(nodeWrites, 0)
	case r.barrier == waits && r.write != 0:
		step(nodeBegins, 0)
	case s.at.shape.nodes[node].barrierAction == fsm.ActionArrive && r.shard.arrivedAt == 0:
		step(nodeArrives, 0)
	}
}

func (s *state) checkCheckpoint(w *World, b *groupBarrierShape) error {
	sh := s.at.shape
	for d := range sh.rows {
		if row := &sh.rows[d]; row.hold != 0 || (row.Waits && b.Begun()) {
			return violation("a checkpoint holds no shard", "dispatcher %d waits at %s", row.ID, b.Name)
		}
	}
	if b.Result != fsm.BarrierVoid {
		if err := s.checkActions(b); err != nil {
			return err
		}
	}
	if b.Arrived == 0 {
		return nil
	}
	return s.checkValues(w, b)
}

func (s *state) checkValues(w *World, b *groupBarrierShape) error {
	const coverage = "the values cover each key once"
	var covered cells
	for _, a := range b.arrivals {
		if covered&a.cells != 0 {
			return violation(coverage, "checkpoint %s has %s twice", b.Name, w.cellNames(covered&a.cells))
		}
		covered |= a.cells
		if stored := s.counters(a.cells); !slices.Contains(valuesUpTo(stored), a.value) {
			return violation("a value describes stored work", "%s has arrived with %s, and is at %s", w.cellNames(a.cells), a.value, stored)
		}
	}
	if missing := (1<<len(w.Cells) - 1) &^ covered; missing != 0 {
		return violation(coverage, "checkpoint %s lacks %s", b.Name, w.cellNames(missing))
	}
	return nil
}

// valuesUpTo returns the values that the cells may have had earlier. It relies on counters that rise only once.
func valuesUpTo(stored counters) (values []string) {
	for earlier := range stored + 1 {
		if earlier&^stored == 0 {
			values = append(values, earlier.String())
		}
	}
	return values
}

func asCheckpoints(w *World, name string) *World {
	w.Name, w.Checkpoints = name, true
	w.Bounds += "; the barrier is a checkpoint, so the shards keep working"
	return w
}

func checkpointMoveWorld() *World {
	return asCheckpoints(groupBarrierMoveWorld(), "checkpoint with moves")
}

func checkpointSplitWorld() *World {
	return asCheckpoints(groupBarrierSplitWorld(), "checkpoint with splits")
}

func checkpointCancelWorld() *World {
	w := asCheckpoints(groupBarrierCancelWorld(), "canceled checkpoint")
	w.Short = false
	return w
}

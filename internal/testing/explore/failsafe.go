package explore

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// In a world with World.Failsafe, a lapse stops only the writes that need the lease. Fenced writes continue, even after the expiry, until
// a successor claims the keys at the store. The model has no time, so their limit never passes. node.late holds the keys of those writers.

// maxStragglers bounds the stragglers in the state machine.
const maxStragglers = 2

func failsafeWorld() *World {
	shard := []fsm.TableSpec{{Name: "a"}}
	return &World{
		Short:  true,
		Name:   "failsafe",
		Bounds: "one named shard, removed and added again; 2 workers that keep writing after a lapse and an expiry; moves, fatal errors, pauses",
		Nodes:  2, Workers: 2, Cells: []cell{whole("a")}, First: shard, Tables: shard, MaxDispatchers: 1,
		Requests: []kind{doAdd, doMove, doPause, doResume, doDropTable, doAddTable, doRegister, doForget},
		Leases:   true, Failsafe: true,
	}
}

type stragglerShape struct {
	fsm.Straggler

	working bool
}

func (c *canon) stragglers(sh *shape) {
	for _, s := range sh.stragglers {
		c.num(nodeIndex(s.Node))
		c.bool(s.working)
		c.num(len(s.Shards))
		for _, id := range s.Shards {
			c.num(slices.IndexFunc(sh.tabs, func(t tableShape) bool { return t.ID == id }))
		}
	}
}

// forgettable returns the goodbyes that a leader would propose.
func forgettable(sh *shape) (all []action) {
	for i, s := range sh.stragglers {
		if !s.working {
			all = append(all, doForget.with(uint8(i)))
		}
	}
	return all
}

// claim makes the store reject the expired incarnations, whose tokens are lower.
func (s *state) claim(w *World, keys cells) {
	if w.Failsafe && !w.Node.ClaimsLate {
		for i := range w.Nodes {
			s.nodes[i].late &^= keys
		}
	}
}

func (s *state) checkFailsafe(w *World) error {
	if !w.Failsafe {
		return nil
	}
	var late, handled cells
	for i := range w.Nodes {
		n := &s.nodes[i]
		reported := slices.ContainsFunc(s.at.shape.stragglers, func(r stragglerShape) bool { return r.working && r.Node == w.nodeName(i) })
		if n.late != 0 && !reported {
			return violation("a worker that may still write is reported", "%s is not", w.nodeName(i))
		}
		late |= n.late
		for _, r := range n.records[:n.count] {
			if r.phase == running {
				late |= handled & r.cells
				handled |= r.cells
			}
		}
	}
	if both := late & handled; both != 0 {
		return violation("no former owner commits beside a handler", "one does in %s", w.cellNames(both))
	}
	return nil
}

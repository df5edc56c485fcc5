package explore

import (
	"errors"
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// ErrRule is wrapped by violations of the model checker's own properties. State machine violations wrap fsm.ErrInvariant.
var ErrRule = errors.New("rule broken")

func violation(rule, format string, args ...any) error {
	return fmt.Errorf("%w: %s: %s", ErrRule, rule, fmt.Sprintf(format, args...))
}

// apply runs an action on a fork of the real state machine and checks the result. Requires at.mu.
func (m *machine) apply(at *fsmState, a action) *edge {
	w := m.world
	c := concrete{state: at.state.Fork()}
	proposals := c.parse(w.script(at.shape, a))
	v := c.apply(proposals...)
	m.applied.Add(1)
	e := &edge{verdict: v.Reason, reports: v.Reports, rejected: len(v.RefusedNames)}
	if a.kind == doRepeat {
		m.repeated(c, proposals[0], v, e)
		return e
	}
	w.forgetFailures(c)
	after := w.shapeOf(c.state)
	e.follow(at.shape, after)
	e.to, e.completed = m.intern(c.state, after), completedBarrier(at.shape, after)
	e.unchanged = e.to == at && sameNumbers(at.shape.meta, after.meta)
	if a.kind == doRestore {
		e.err = errors.Join(c.state.CheckInvariants(), checkGeneration(at.shape, after), checkPositions(at.shape, after, a, e))
		return e
	}
	e.err = errors.Join(c.state.CheckInvariants(), checkStep(at.shape, after, a, e, v), w.checkGroup(at.shape, after, a))
	return e
}

// repeated retries a request, and checks that it returns the original verdict and changes nothing.
func (m *machine) repeated(c concrete, p fsm.Proposal, first fsm.Verdict, e *edge) {
	before := m.world.shapeOf(c.state)
	again := c.apply(p)
	if !again.Replayed || again.Reason != first.Reason || again.Facts != first.Facts {
		e.err = violation("one request takes effect once", "the first verdict was %s, the second %s", first.Reason, again.Reason)
	}
	if after := m.world.shapeOf(c.state); digestOf(canonOf(before)) != digestOf(canonOf(after)) || !sameNumbers(before.meta, after.meta) {
		e.err = violation("one request takes effect once", "the retry changed the state")
	}
}

// follow records how nodes and dispatchers map from before to after.
func (e *edge) follow(before, after *shape) {
	for i := range before.nodes {
		was := &before.nodes[i]
		e.replaced[i] = live(was.status) && after.nodes[i].incarnation != was.incarnation
	}
	e.rows, e.kept = make([]int8, len(before.rows)), make([]bool, len(before.rows))
	for i := range before.rows {
		was := &before.rows[i]
		to := after.rank(was.ID)
		e.rows[i] = int8(to)
		if to < 0 || !was.placed() {
			continue
		}
		is := &after.rows[to]
		e.kept[i] = is.placed() && is.Epoch == was.Epoch && is.Incarnation == was.Incarnation
	}
}

// sameNumbers reports whether no id, epoch or incarnation was issued between two states.
func sameNumbers(a, b fsm.Meta) bool {
	a.Index, a.RaftTerm, a.TimeMS, a.TickedTerm = b.Index, b.RaftTerm, b.TimeMS, b.TickedTerm
	return a == b
}

// checkStep checks the properties of a transition.
func checkStep(before, after *shape, a action, e *edge, v fsm.Verdict) error {
	switch {
	case !v.OK() && !e.unchanged:
		return violation("a rejection changes nothing", "%s did", v.Reason)
	case a.stale() && !e.unchanged:
		return violation("stale input changes nothing", "got verdict %s %v", v.Reason, v.Reports)
	case a.kind == doTickEnded && len(v.RefusedNames) != 1:
		return violation("ended incarnations are never named by a tick", "the tick got verdict %s", v.Reason)
	}
	return errors.Join(checkEnds(before, a, e), checkStarts(before, after, e),
		checkPositions(before, after, a, e), checkAdded(before, after, a), checkLateTables(before, after, a))
}

// checkEnds checks that a placement ends only by its node's report or with its node's incarnation.
func checkEnds(before *shape, a action, e *edge) error {
	for i := range before.rows {
		row := &before.rows[i]
		if !row.placed() || e.kept[i] {
			continue
		}
		byNode := a.kind == doReport && a.dispatcher() == i && a.report() != fsm.ReportRunning
		withNode := a.ends() && a.node() == row.node
		if !byNode && !withNode {
			return violation("a placement ends by its node's report or with its node", "dispatcher %d under %s", row.ID, row.Epoch)
		}
	}
	return nil
}

// ends reports whether the action can end an incarnation.
func (a action) ends() bool {
	return a.kind == doExpire || a.kind == doGoodbye || a.kind == doSucceed || a.kind == doExited
}

// checkStarts checks that a new placement has a new epoch, is on a live node and is in phase Starting.
func checkStarts(before, after *shape, e *edge) error {
	kept := map[fsm.DispatcherID]bool{}
	for i := range before.rows {
		if e.kept[i] {
			kept[before.rows[i].ID] = true
		}
	}
	for i := range after.rows {
		row := &after.rows[i]
		if !row.placed() || kept[row.ID] {
			continue
		}
		if row.Epoch <= before.meta.LastEpoch || row.Epoch.Generation() != after.meta.Generation {
			return violation("epochs are never used twice", "dispatcher %d starts under %s", row.ID, row.Epoch)
		}
		if row.node < 0 || after.nodes[row.node].status != fsm.NodeStatusLive {
			return violation("nothing starts on a node that cannot take work", "dispatcher %d under %s", row.ID, row.Epoch)
		}
		if row.Phase != fsm.Starting {
			return violation("a placement begins with a start order", "dispatcher %d is %s at once", row.ID, row.Phase)
		}
	}
	return nil
}

// checkPositions checks that positions and the watermark never decrease, and that every increase of a position has a cause.
func checkPositions(before, after *shape, a action, e *edge) error {
	for i := range before.rows {
		was := &before.rows[i]
		if e.rows[i] < 0 {
			continue
		}
		is := &after.rows[e.rows[i]]
		switch {
		case is.Position.Less(was.Position):
			return violation("positions never go back", "dispatcher %d from %s to %s", was.ID, was.Position, is.Position)
		case is.Position != was.Position && !a.reportsPosition(i, was) && !raised(was, is, after):
			return violation("a position is raised by a report of its placement", "dispatcher %d from %s to %s", was.ID, was.Position, is.Position)
		}
	}
	if len(after.feeds) > 0 && before.feeds[0].ID == after.feeds[0].ID && after.feeds[0].Watermark.Less(before.feeds[0].Watermark) {
		return violation("the watermark never goes back", "from %s to %s", before.feeds[0].Watermark, after.feeds[0].Watermark)
	}
	return nil
}

// reportsPosition reports whether the action may carry a position for dispatcher d.
func (a action) reportsPosition(d int, row *rowShape) bool {
	//exhaustive:ignore
	switch a.kind {
	case doReport:
		return a.dispatcher() == d && a.position() != 0
	case doBarrierReport, doArrive:
		return a.dispatcher() == d
	case doBarrierAll, doGoodbye:
		return a.node() == row.node
	default:
		return false
	}
}

// raised reports whether a new placement raised the position to the watermark, below which everything is already written.
func raised(was, is *rowShape, after *shape) bool {
	return is.Phase == fsm.Starting && is.Epoch != was.Epoch && is.Position == after.feeds[0].Watermark
}

// checkAdded checks that a table added by a barrier starts at that barrier, so that it reaches later barriers at the same
// ts.
func checkAdded(before, after *shape, a action) error {
	if a.kind != doBarrierReport {
		return nil
	}
	for i := range after.rows {
		row := &after.rows[i]
		if before.hasTable(row.Table) {
			continue
		}
		if e := before.writing(); e == nil || row.Position != e.Key.At {
			return violation("a table added by a barrier starts at that barrier", "dispatcher %d starts at %s", row.ID, row.Position)
		}
	}
	return nil
}

// writing returns the barrier with an outstanding write permission, or nil.
func (sh *shape) writing() *fsm.Barrier {
	for i := range sh.open {
		if sh.open[i].Status == fsm.BarrierInWriting {
			return &sh.open[i]
		}
	}
	return nil
}

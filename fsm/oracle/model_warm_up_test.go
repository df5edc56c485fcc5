package oracle

import (
	"cmp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/scenario"
)

func (m *model) reportWarm(n *node, r *fsm.PlacementReport) fsm.Reason {
	op := m.operators[fsm.OpID(r.Epoch)]
	if op != nil && op.warming && op.count != 0 {
		return m.childWarm(n, op, r.Dispatcher)
	}
	if op == nil || !op.warming || op.to != n.inc || op.dispatcher != r.Dispatcher {
		return fsm.ReportInert
	}
	m.warmedUp(op)
	return fsm.ReportCounted
}

func (m *model) lateWarmUps() []*operator {
	late := slices.DeleteFunc(inOrder(m.operators), func(op *operator) bool { return !op.warming || op.deadline > m.timeMS })
	slices.SortStableFunc(late, func(a, b *operator) int { return cmp.Compare(a.deadline, b.deadline) })
	return late
}

func (m *model) warmedUp(op *operator) {
	if slices.ContainsFunc(op.destinations(), func(inc fsm.Incarnation) bool { return m.nodeOf(inc).status != fsm.NodeStatusLive }) {
		m.abort(op, fsm.OpFailed)
		return
	}
	op.warming, op.deadline = false, m.timeMS+m.policy.OperatorDeadlineMS
	m.stopSubjects(op)
}

// originGone treats the end of a warming move's origin as its stop.
func (m *model) originGone(d *dispatcher, op *operator) {
	if op.count != 0 {
		m.abort(op, fsm.OpFailed)
		m.leave(d, 0)
		return
	}
	if m.tables[d.table].parked {
		m.leave(d, 0)
		m.finish(op, fsm.OpCanceled)
		return
	}
	op.warming, op.deadline = false, m.timeMS+m.policy.OperatorDeadlineMS
	m.stopConfirmed(d, op)
}

// warmUpCommand keeps shards moving between workers that warm up, so that the other commands meet such moves.
func (w *world) warmUpCommand() fsm.Command {
	to := []fsm.NodeName{"g1/n1", "g1/n3"}[w.pick(2)]
	if n := w.m.nodes[to]; n == nil || n.ended() {
		register := registerAs(to).(*fsm.RegisterNode)
		register.WarmUpMS = uint32(500 + 1000*w.pick(3))
		return register
	} else if n.warmUpMS == 0 || n.status == fsm.NodeStatusFenced && w.one(3) {
		return &fsm.Goodbye{Node: to, Incarnation: n.inc}
	}
	d := w.some(func(d *dispatcher) bool { return w.m.feedOf(d).group != "" })
	op := w.m.operators[d.slot]
	switch {
	case d.phase == fsm.Absent:
		return &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: d.id, To: to}
	case op == nil:
		return &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: d.id, FromAny: true, To: to}
	case !op.warming || w.one(4):
		return &fsm.ReportPlacements{Node: w.m.nameOf(d.inc), Incarnation: d.inc, Reports: []fsm.PlacementReport{{
			PlacementPosition: fsm.PlacementPosition{Dispatcher: d.id, Epoch: d.epoch}, Fatal: op.warming && w.one(4),
			What: map[bool]fsm.ReportKind{true: fsm.ReportRunning, false: fsm.ReportStopped}[d.phase == fsm.Starting],
		}}}
	default:
		return &fsm.ReportPlacements{Node: to, Incarnation: w.incOf(to), Reports: []fsm.PlacementReport{{
			PlacementPosition: fsm.PlacementPosition{Dispatcher: d.id, Epoch: fsm.Epoch(op.id) - fsm.Epoch(w.pick(2))}, What: fsm.ReportWarm,
		}}}
	}
}

func TestModelAgreesOnWarmUps(t *testing.T) {
	endedBy := map[fsm.CommandKind]int{}
	for seed := range uint64(30) {
		p := newPair(scenario.Seeded(seed))
		p.w.groups, p.w.warmUps = true, true
		for range commands {
			warming := slices.DeleteFunc(inOrder(p.w.m.operators), func(op *operator) bool { return !op.warming })
			require.NoError(t, p.step(), "seed %d", seed)
			for _, op := range warming {
				if now := p.w.m.operators[op.id]; now == nil || !now.warming {
					endedBy[p.lastCommand]++
				}
			}
			if len(warming) > 0 {
				require.Equal(t, p.s.Hash(), restored(t, p.s).Hash(), "seed %d", seed)
			}
		}
	}
	t.Log(endedBy)
	for _, kind := range []fsm.CommandKind{fsm.KindReportPlacements, fsm.KindTick, fsm.KindCancelOperator, fsm.KindPauseGroup, fsm.KindRemoveGroup} {
		assert.NotZero(t, endedBy[kind], "no %s has ended a warm-up", kind)
	}
}

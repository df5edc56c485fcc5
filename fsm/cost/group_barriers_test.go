package cost

import (
	"strings"

	"github.com/weir-project/weir/fsm"
)

// atGroupBarrier runs n shards on one worker, and requests the barrier b. It returns the report with which all of them arrive.
func (w *world) atGroupBarrier(n int, support fsm.BarrierSupport) *fsm.ReportBarrier {
	registered := registration("g/a")
	registered.Group, registered.Barriers = "g", support
	running := &fsm.ReportPlacements{Node: registered.Node, Incarnation: w.apply(registered).Facts.Incarnation}
	w.apply(&fsm.CreateGroup{Name: "g", Count: uint32(n)})
	for id := range n {
		op := w.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: fsm.DispatcherID(id + 1), To: running.Node}).Facts
		running.Reports = append(running.Reports, fsm.PlacementReport{
			Dispatcher: op.Dispatcher, Epoch: op.Epoch, What: fsm.ReportRunning,
		})
	}
	w.apply(running)
	w.apply(&fsm.RequestBarrier{Group: "g", Name: "b"})
	group, _ := w.state.Group("g")
	return &fsm.ReportBarrier{Node: running.Node, Incarnation: running.Incarnation, Reports: []fsm.BarrierReport{{
		Key: group.BarrierKey(1), What: fsm.BarrierReportWaiting, Pairs: times(n, func(i int) fsm.Pair { return w.pair(i + 1) }),
		Values: times(n, func(int) string { return strings.Repeat("v", 32) }),
	}}}
}

func groupBarrierWorkloads() []workload {
	const most = fsm.MaxBarrierShards
	// afterArrivals passes a report of the first shard, which has the permission if there is an action.
	afterArrivals := func(support fsm.BarrierSupport, command func(*world, *fsm.ReportBarrier) fsm.Command) func(*world, int) fsm.Command {
		return func(w *world, n int) fsm.Command {
			report := w.atGroupBarrier(n, support)
			w.apply(report)
			first := &report.Reports[0]
			first.Pairs, first.Values = first.Pairs[:1], nil
			return command(w, report)
		}
	}
	return []workload{
		{"arrive-and-complete", most, func(w *world, n int) fsm.Command { return w.atGroupBarrier(n, fsm.BarriersArrive) }},
		{"arrive-and-begin-the-action", most, func(w *world, n int) fsm.Command { return w.atGroupBarrier(n, fsm.BarriersAct) }},
		{"end-the-action", most, afterArrivals(fsm.BarriersAct, func(_ *world, m *fsm.ReportBarrier) fsm.Command {
			m.Reports[0].What, m.Reports[0].Permission = fsm.BarrierReportWritten, 1
			return m
		})},
		{"lose-the-worker-of-an-action", most, afterArrivals(fsm.BarriersAct, func(_ *world, m *fsm.ReportBarrier) fsm.Command {
			return &fsm.Goodbye{Node: m.Node, Incarnation: m.Incarnation}
		})},
		{"request-barrier", most, afterArrivals(fsm.BarriersArrive, func(*world, *fsm.ReportBarrier) fsm.Command {
			return &fsm.RequestBarrier{Group: "g", Name: "next"}
		})},
		{"find-barrier", most, afterArrivals(fsm.BarriersArrive, func(_ *world, m *fsm.ReportBarrier) fsm.Command {
			m.Reports[0].What, m.Reports[0].Name = fsm.BarrierReportFound, "next"
			return m
		})},
		{"cancel-barrier", most, func(w *world, n int) fsm.Command {
			report := w.atGroupBarrier(n, fsm.BarriersAct)
			report.Reports[0].Pairs = report.Reports[0].Pairs[1:]
			w.apply(report)
			return &fsm.CancelBarrier{Group: "g", Name: "b"}
		}},
	}
}

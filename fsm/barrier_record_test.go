package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestOnlyTheLastBarriersKeepTheirReports(t *testing.T) {
	l, group, arrive := newBarrierGroup(t, &fsm.CreateGroup{Name: "g", Count: 1})
	for number := uint64(1); number <= fsm.KeptReportRecords+1; number++ {
		l.do(&fsm.RequestBarrier{Group: "g", Name: fmt.Sprint(number)})
		require.Equal(t, fsm.ReportCounted, arrive(number))
	}
	restored := restoredFrom(t, l.state.View())
	require.Empty(t, slices.Collect(restored.CountedReports(group.BarrierKey(1))))
	require.Len(t, slices.Collect(restored.CountedReports(group.BarrierKey(2))), 1)
	first, _ := restored.GroupBarrier(group.BarrierKey(1))
	require.EqualValues(t, 1, first.Record.Size, "which shows that the record was deleted")

	l.do(&fsm.RemoveGroup{Name: "g"})
	l.obey(100)
	for section := range l.state.View().Rows() {
		require.NotEqual(t, fsm.SectionCountedReports, section)
	}
}

func TestAShardThatKeepsFailingDoesNotGrowTheRecord(t *testing.T) {
	l, group, _ := newBarrierGroup(t, &fsm.CreateGroup{Name: "g", Count: 2})
	_, other, _ := l.state.Shard(group, "1")
	l.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: other.ID, To: "g/w"})
	l.obey(100)
	l.do(&fsm.RequestBarrier{Group: "g", Name: "stuck"})
	for range 2 * fsm.KeptReportsEach {
		_, row, _ := l.state.Shard(group, "0")
		pairs := []fsm.Pair{{Dispatcher: row.ID, Epoch: row.Epoch}}
		l.do(&fsm.ReportBarrier{
			Node: "g/w", Incarnation: row.Incarnation, Reports: []fsm.BarrierReport{{Key: group.BarrierKey(1), What: fsm.BarrierReportWaiting, Pairs: pairs}},
		})
		worker, _ := l.state.Node("g/w")
		l.report(worker, fsm.PlacementReport{What: fsm.ReportStopped, Reason: fsm.EndedByLapse}, row.ID, row.Epoch)
		l.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "g/w"})
		l.obey(100)
	}
	reports := slices.Collect(l.state.CountedReports(group.BarrierKey(1)))
	require.Len(t, reports, fsm.KeptReportsEach)
	for _, r := range reports {
		require.Greater(t, r.DroppedAt, r.At)
	}
}

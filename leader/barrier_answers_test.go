package leader

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// answersFromView returns the leader's answers to a report batch; zero for each report that it proposes.
func answersFromView(view *fsm.View, inc fsm.Incarnation, reports ...fsm.BarrierReport) []fsm.Reason {
	return prepareResponse(view, inc, &session.BarrierReport{Reports: reports}, &barrierProposal{}).results
}

func TestReportsThatApplyWouldCountAreProposed(t *testing.T) {
	log := newFakeLog(&clock.Manual{})
	do := func(c fsm.Command) fsm.Verdict {
		v := log.Do(c)
		require.True(t, v.OK(), v.Sentence())
		return v
	}
	inc := do(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1}).Facts.Incarnation
	sendReport := func(p fsm.Pair, what fsm.ReportKind) {
		do(&fsm.ReportPlacements{Node: "n1", Incarnation: inc, Reports: []fsm.PlacementReport{report(p, what)}})
	}
	start := func() fsm.Pair {
		p := fsm.Pair{Dispatcher: 1, Epoch: do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: "n1"}).Facts.Epoch}
		sendReport(p, fsm.ReportRunning)
		return p
	}
	requireProposed := func(reports ...fsm.BarrierReport) {
		t.Helper()
		require.Equal(t, make([]fsm.Reason, len(reports)), answersFromView(log.View(), inc, reports...))
		for _, answer := range do(&fsm.ReportBarrier{Node: "n1", Incarnation: inc, Reports: reports}).Reports {
			require.Equal(t, fsm.ReportCounted, answer)
		}
	}
	do(&fsm.CreateChangefeed{
		Name: "a", Source: "file:x", Sink: "sink:a", SinkFenced: true, SyncPointEvery: 10, Tables: []fsm.TableSpec{splitTable(2)},
	})
	feed, _ := log.View().Changefeed("a")
	key, p := syncPoint(feed, 10), start()
	requireProposed(barrierReport(key, fsm.BarrierReportWaiting, p))

	// A new interval voids the barrier. It was never written, so it must reopen instead of being passed.
	do(&fsm.PauseChangefeed{Name: "a"})
	sendReport(p, fsm.ReportStopped)
	do(&fsm.UpdateChangefeed{Name: "a", HasSyncPoints: true, SyncPointEvery: 5})
	do(&fsm.ResumeChangefeed{Name: "a"})
	p = start()
	requireProposed(barrierReport(key, fsm.BarrierReportWaiting, p))

	// The second report counts only after the first.
	do(&fsm.DecideBarrier{Key: key, Decision: fsm.DecideSkip})
	requireProposed(barrierReport(key, fsm.BarrierReportPassed, p), barrierReport(syncPoint(feed, 15), fsm.BarrierReportWaiting, p))
}

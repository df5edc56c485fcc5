package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

func (f *fixture) inspect(report *inspection.Report, failure string) {
	feed, _ := f.state.Changefeed("f")
	f.source = f.source.Record(feed, int64(f.state.Meta().TimeMS), report, failure)
}

func reportOf(reason string, needsAction bool) *inspection.Report {
	return &inspection.Report{RetainedBytes: 7, Findings: []concern.Concern{{Reason: reason, NeedsAction: needsAction}}}
}

func TestOnlyFindingsThatNeedActionAffectHealth(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.inspect(reportOf(inspection.ReasonWALRetained, false), "")
	require.Len(t, f.expect(OK, "").Source.Findings, 1)

	began := int64(f.state.Meta().TimeMS)
	for range 2 {
		f.inspect(reportOf(inspection.ReasonPublicationAltered, true), "")
		require.Equal(t, began, f.expect(Degraded, inspection.ReasonPublicationAltered).Source.Findings[0].SinceMS)
		f.wait(5)
	}
	f.inspect(&inspection.Report{}, "")
	f.expect(OK, "")
}

func TestAFailedInspectionKeepsTheFindingsAndBecomesStale(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.inspect(reportOf(inspection.ReasonSlotLost, true), "")
	f.wait(10)
	f.inspect(nil, "connection refused")
	require.False(t, f.expect(Degraded, inspection.ReasonSlotLost).Source.Stale)
	f.wait(11)
	source := f.expect(Degraded, inspection.ReasonSlotLost).Source
	require.True(t, source.Stale)
	require.Equal(t, inspection.ReasonNotInspected, source.Findings[1].Reason)
	require.Contains(t, source.Findings[1].Detail, "connection refused")
}

func TestASourceThatWasNeverInspectedIsAWarning(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.inspect(nil, "no agent")
	require.Nil(t, f.expect(OK, "").Source)
	f.wait(21)
	require.Equal(t, inspection.ReasonNotInspected, f.expect(OK, "").Source.Findings[0].Reason)
}

func TestAPausedChangefeedReportsItsSource(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.apply(&fsm.PauseChangefeed{Name: "f"})
	f.inspect(reportOf(inspection.ReasonSlotLost, true), "")
	h := f.expect(Stopped, ReasonPaused)
	require.EqualValues(t, 7, h.Source.RetainedBytes)
	require.NotContains(t, h.Detail, "weir changefeed resume")

	f.source.run-- // as after a rewind
	require.Nil(t, f.expect(Stopped, ReasonPaused).Source)
}

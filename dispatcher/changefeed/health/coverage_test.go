package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestARemovedSpanDegradesTheChangefeedUntilItsTableIsDropped(t *testing.T) {
	for _, removed := range []fsm.DispatcherID{3, 4, 5} { // the first, the middle and the last span
		f := newFixture(t, fsm.At(1))
		f.apply(&fsm.AddTables{Changefeed: "f", Tables: []fsm.TableSpec{{Schema: "public", Name: "u", SplitKeys: []string{"g", "p"}}}})
		f.start(3)
		f.start(4)
		f.start(5)
		f.expect(OK, "")

		f.apply(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: removed})
		f.expect(Degraded, ReasonRangeUncovered)
		f.report(removed, fsm.PlacementReport{What: fsm.ReportStopped})
		require.Contains(t, f.expect(Degraded, ReasonRangeUncovered).Detail, "weir table drop f --table public.u")

		f.apply(&fsm.DropTables{Changefeed: "f", Tables: []fsm.TableRef{{Schema: "public", Name: "u"}}})
		f.expect(OK, "")
	}
}

func TestATableWithoutDispatchersDegradesTheChangefeed(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	f.apply(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: 1})
	f.report(1, fsm.PlacementReport{What: fsm.ReportStopped})
	f.expect(Degraded, ReasonRangeUncovered)
}

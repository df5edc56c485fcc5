package fsm_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestNotesReachTheNextOwnerUntilAResume(t *testing.T) {
	c := newCountedCluster(t)
	failWith := func(notes fsm.Notes) fsm.Notes {
		row := c.row(c.id("0"))
		c.ok(&fsm.ReportPlacements{Node: "jobs/a", Incarnation: row.Incarnation, Reports: []fsm.PlacementReport{{
			Dispatcher: row.ID, Epoch: row.Epoch, What: fsm.ReportStopped, Reason: "HANDLER_FAILED", Notes: notes,
		}}})
		c.restart()
		c.ok(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "jobs/a"})
		return c.orders("jobs/a")[0].Work.Notes
	}
	require.Empty(t, failWith("0a=1.0.7"), "below level 8")
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level8})
	c.ok(&fsm.SetFeatureLevel{Level: fsm.Level8})
	require.EqualValues(t, "0a=1.0.7", failWith("0a=1.0.7"))
	require.Empty(t, failWith("password=1"))
	require.Empty(t, failWith(fsm.Notes(strings.Repeat("1", 1025))))
	require.NotEmpty(t, failWith("0a=1.0.8"))
	c.ok(&fsm.ResumeGroup{Name: "jobs"})
	require.Empty(t, c.orders("jobs/a")[0].Work.Notes)
}

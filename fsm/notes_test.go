package fsm_test

import (
	"fmt"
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

// notedShards has the shards 0 and 1 of the group jobs running at a feature level.
type notedShards struct{ *cluster }

func newNotedShards(t *testing.T, level uint32) notedShards {
	c := notedShards{newCluster(t, 0)}
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: level})
	c.ok(&fsm.SetFeatureLevel{Level: level})
	c.ok(&fsm.CreateGroup{Name: "jobs", Count: 2})
	c.ok(&fsm.RegisterNode{Node: "jobs/a", Group: "jobs", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Resizable: true})
	for _, name := range []string{"0", "1"} {
		_, row := c.noted(name)
		c.ok(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "jobs/a"})
	}
	return c
}

func (c notedShards) noted(name string) (fsm.Notes, fsm.Dispatcher) {
	group, _ := c.s.Group("jobs")
	shard, row, _ := c.s.Shard(group, name)
	return shard.Notes, row
}

func (c notedShards) notes(name string) fsm.Notes {
	notes, _ := c.noted(name)
	return notes
}

func (c notedShards) record(row fsm.Dispatcher, notes fsm.Notes) {
	c.ok(&fsm.RecordCursors{Shards: []fsm.ShardCursors{{Dispatcher: row.ID, Epoch: row.Epoch, Notes: notes}}})
}

func (c notedShards) stop(name string, notes fsm.Notes) {
	_, row := c.noted(name)
	c.ok(&fsm.ReportPlacements{Node: "jobs/a", Incarnation: row.Incarnation, Reports: []fsm.PlacementReport{{
		Dispatcher: row.ID, Epoch: row.Epoch, What: fsm.ReportStopped, Notes: notes,
	}}})
}

func TestTheNotesOfARunningShardAreRecorded(t *testing.T) {
	c := newNotedShards(t, fsm.Level8)
	_, row := c.noted("0")
	c.record(row, "0a=1.0.7")
	require.Empty(t, c.notes("0"), "below level 9")

	c = newNotedShards(t, fsm.Level9)
	_, row = c.noted("0")
	for _, notes := range []fsm.Notes{"0a=1.0.7", "", "0a=a password"} {
		c.record(row, notes)
		require.EqualValues(t, "0a=1.0.7", c.notes("0"))
	}
	c.ok(&fsm.ResumeGroup{Name: "jobs", Failed: true})
	require.EqualValues(t, "0a=1.0.7", c.notes("0"), "its owner may not report them again")

	c.stop("0", "0a=1.0.8")
	c.record(row, "0a=1.0.7")
	c.ok(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "jobs/a"})
	c.record(row, "0a=1.0.7")
	c.stop("0", "")
	require.EqualValues(t, "0a=1.0.8", c.notes("0"), "after late records, and a placement that never began")

	c.ok(&fsm.ResumeGroup{Name: "jobs", Failed: true})
	require.Empty(t, c.notes("0"))
}

func TestNotesSurviveAMergeAndASplit(t *testing.T) {
	c := newNotedShards(t, fsm.Level9)
	c.ok(&fsm.PauseGroup{Name: "jobs"})
	c.stop("0", "0a=5.0.10 0b=5.1.-3 0c=5.0.1")
	c.stop("1", "0d=5.0.2 0a=6.0.9 0b=4.2.-4")
	for _, count := range []uint32{1, 4} {
		c.ok(&fsm.ResizeGroup{Name: "jobs", Count: count})
		require.EqualValues(t, "0a=6.0.9 0b=5.1.-3 0c=5.0.1 0d=5.0.2", c.notes(fmt.Sprint(count-1)))
	}
}

func TestMergedNotesKeepTheLimit(t *testing.T) {
	c := newNotedShards(t, fsm.Level9)
	long := fsm.Notes("0a=" + strings.Repeat("1", 1020))
	c.ok(&fsm.PauseGroup{Name: "jobs"})
	c.stop("0", long)
	c.stop("1", "0b=1.0.7")
	c.ok(&fsm.ResizeGroup{Name: "jobs", Count: 1})
	require.Equal(t, long, c.notes("0"))
}

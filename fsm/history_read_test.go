package fsm_test

import (
	"iter"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestOnlyAnUnbrokenSeriesOfQuickFailuresCounts(t *testing.T) {
	c := newCrashCluster(t, fsm.Level5)
	failAfter := func(seconds int) uint32 {
		c.start("jobs/w", "a")
		c.pass(seconds)
		_, row := c.shard("a")
		c.ok(&fsm.ReportPlacements{Node: "jobs/w", Incarnation: c.inc("jobs/w"), Reports: []fsm.PlacementReport{{
			Dispatcher: row.ID, Epoch: row.Epoch, What: fsm.ReportStopped, Reason: "HANDLER_FAILED",
		}}})
		return c.s.QuickFailures(c.row(row.ID))
	}
	require.EqualValues(t, 1, failAfter(0))
	require.EqualValues(t, 2, failAfter(0))
	require.Zero(t, failAfter(2), "the shard has worked")
	require.EqualValues(t, 1, failAfter(0))

	c.start("jobs/w", "a")
	c.expire("jobs/w")
	_, row := c.shard("a")
	require.Zero(t, c.s.QuickFailures(row), "the loss of its worker is not a failure of the shard")
}

func TestRecentPlacementsAreListedNewestFirst(t *testing.T) {
	c := newCrashCluster(t, fsm.Level5)
	c.crash(1, "b")
	c.runs(1, "n1")
	c.expire("n1")
	c.crash(1, "a")
	dispatchers := func(records iter.Seq[fsm.PlacementRecord]) (ids []fsm.DispatcherID) {
		for r := range records {
			ids = append(ids, r.Dispatcher)
		}
		return ids
	}
	_, a := c.shard("a")
	_, b := c.shard("b")
	require.Equal(t, []fsm.DispatcherID{a.ID, 1, b.ID}, dispatchers(c.s.RecentPlacements()))
	require.Equal(t, []fsm.DispatcherID{a.ID, b.ID}, dispatchers(c.s.RecentPlacementsOf(c.group().ID)))
	require.Equal(t, []fsm.DispatcherID{1}, dispatchers(c.s.RecentPlacementsOf(0)))
}

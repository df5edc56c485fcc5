package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestNewerCursorsReplaceAndDisplaceOlderOnes(t *testing.T) {
	require.Equal(t, fsm.Cursors("a=3 b=2 c=4"), fsm.Cursors("a=1 b=2").With("c=4 a=3"))
	require.Equal(t, fsm.Cursors("a=1"), fsm.Cursors("a=1").With(fsm.Cursors("b =1 c= d='; e="+strings.Repeat("f", 17))))
	var full fsm.Cursors
	for i := range fsm.MaxCursors {
		full = full.With(fsm.Cursors(fmt.Sprintf("c%d=%d", i, i)))
	}
	require.Equal(t, "1", full.Origin("c1"))
	require.Empty(t, full.Origin("c"))
	more := full.With("z=7")
	require.Len(t, strings.Fields(string(more)), fsm.MaxCursors)
	require.Equal(t, "7", more.Origin("z"))
	require.Equal(t, more, more.With("z=7"), "or else a leader would record it again and again")
}

func TestCursorsReachEveryLaterOwnerOfTheKeys(t *testing.T) {
	c := newCountedCluster(t)
	record := &fsm.RecordCursors{Shards: []fsm.ShardCursors{
		{Dispatcher: c.id("0"), Cursors: "a=1"},
		{Dispatcher: c.id("2"), Cursors: "b=2"},
		{Dispatcher: 1, Cursors: "of-a-changefeed=3"},
		{Dispatcher: 999, Cursors: "gone=4"},
	}}
	require.Equal(t, fsm.FeatureLevel, c.do(record).Reason)
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level7})
	c.ok(&fsm.SetFeatureLevel{Level: fsm.Level7})
	require.True(t, c.s.LacksCursors(record.Shards[0]))
	require.False(t, c.s.LacksCursors(record.Shards[2]))
	c.ok(record)
	c.restart()
	for _, used := range record.Shards {
		require.False(t, c.s.LacksCursors(used), used)
	}

	c.ok(&fsm.Reshard{Sources: []fsm.DispatcherID{c.id("0"), c.id("2")}, Count: 2, Targets: []fsm.NodeName{"jobs/b"}})
	c.ownerReports(fsm.ReportStopped, c.id("0"), 0)
	require.Equal(t, fsm.Cursors("a=1 b=2"), c.orders("jobs/b")[0].Work.Cursors)
	other, _ := c.shard("1")
	require.Empty(t, other.Cursors)
}

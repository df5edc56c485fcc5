package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestShardsOverlapIfTheyShareAHash(t *testing.T) {
	var all []fsm.ShardKeys
	for count := uint32(1); count <= 9; count++ {
		for number := range count {
			all = append(all, fsm.ShardKeys{Number: number, Count: count})
		}
	}
	for _, a := range all {
		for _, b := range all {
			shared := false
			for hash := range a.Count * b.Count {
				shared = shared || (hash%a.Count == a.Number && hash%b.Count == b.Number)
			}
			require.Equal(t, shared, a.Overlaps(b), "%s and %s", a, b)
		}
	}
}

func TestManyPredecessorsAreStoredAsOneWord(t *testing.T) {
	c := newCluster(t, 0)
	c.s.SimulateLevel(fsm.Level5)
	c.ok(&fsm.RegisterNode{Node: "g/w", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Resizable: true})
	c.ok(&fsm.CreateGroup{Name: "g", Count: 600})
	c.ok(&fsm.PauseGroup{Name: "g"})
	c.ok(&fsm.ResizeGroup{Name: "g", Count: 1002})
	group, _ := c.s.Group("g")
	shard, _, _ := c.s.Shard(group, "7")
	require.Equal(t, fsm.Predecessors("*/600"), shard.Descent.Predecessors)
	var want []fsm.ShardKeys
	for number := uint32(1); number < 600; number += 6 {
		want = append(want, fsm.ShardKeys{Number: number, Count: 600})
	}
	require.Equal(t, want, shard.Descent.Predecessors.Of(group.KeysOf(&shard.Table)))
}

func TestSiblingsMergeIntoHalfTheCount(t *testing.T) {
	for number := range uint32(6) {
		keys := fsm.ShardKeys{Number: number, Count: 6}
		sibling, ok := keys.Sibling()
		require.True(t, ok)
		require.NotEqual(t, keys, sibling)
		require.Equal(t, number%3, sibling.Number%3)
	}
	_, ok := fsm.ShardKeys{Number: 1, Count: 3}.Sibling()
	require.False(t, ok, "an odd count has no half")
}

func TestASplitRecordsItsPredecessorAndKeepsItsPin(t *testing.T) {
	c := newCountedCluster(t)
	c.ok(&fsm.PinDispatcher{Dispatcher: c.id("0"), Node: "jobs/a"})
	c.ok(&fsm.Reshard{Sources: []fsm.DispatcherID{c.id("0")}, Count: 8})
	c.ownerReports(fsm.ReportStopped, c.id("0"), 0)
	group := c.group()
	for _, name := range []string{"0", "4"} {
		shard, row := c.shard(name)
		require.Equal(t, []fsm.ShardKeys{{Number: 0, Count: 4}}, shard.Descent.Predecessors.Of(group.KeysOf(&shard)))
		pinned, _ := c.s.Pin(row.ID)
		require.Equal(t, fsm.NodeName("jobs/a"), pinned)
	}
}

func TestAReshardNeedsShardsAndACount(t *testing.T) {
	c := newCountedCluster(t)
	c.unchanged(func() {
		require.Equal(t, fsm.Malformed, c.do(&fsm.Reshard{Count: 8}).Reason)
		require.Equal(t, fsm.Malformed, c.do(&fsm.Reshard{Sources: []fsm.DispatcherID{c.id("0")}}).Reason)
		require.Equal(t, fsm.UnknownDispatcher, c.do(&fsm.Reshard{Sources: []fsm.DispatcherID{999}, Count: 8}).Reason)
	})
}

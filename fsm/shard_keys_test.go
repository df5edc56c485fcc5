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
	require.Equal(t, want, shard.Descent.Predecessors.Of(group.KeysOf(&shard)))
}

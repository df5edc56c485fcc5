package fsm_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func (c crashCluster) losses() []fsm.WorkerLoss {
	return slices.Collect(c.s.WorkerLosses(c.group().ID))
}

func (c crashCluster) boot(bootID string) fsm.Incarnation {
	c.ok(&fsm.RegisterNode{Node: "jobs/w", Group: "jobs", LeaseMS: 2000, ClockClass: 1, Protocol: 1, BootID: bootID})
	n, _ := c.s.Node("jobs/w")
	return n.Incarnation
}

func TestLevel6RecordsLossesAndNoConclusions(t *testing.T) {
	c := newCrashCluster(t, fsm.Level6)
	_, a := c.shard("a")
	c.crash(1, "a")
	c.start("jobs/w", "a")
	c.pass(4)
	n, _ := c.s.Node("jobs/w")
	c.ok(&fsm.Goodbye{Node: n.Name, Incarnation: n.Incarnation})
	c.crash(3, "a", "b")
	require.Equal(t, fsm.WorkerLoss{
		Group: c.group().ID, Seq: 2, Node: "jobs/w", Incarnation: n.Incarnation + 1, LeaseMS: 2000, RegisteredMS: 7000, EndedMS: 12_000,
		SilentMS: 2000, Shards: 2, Repeats: []fsm.RepeatedLoss{{Previous: fsm.ShardLoss{Shard: a.ID, Seq: 1, RanMS: 4000}, RunningMS: 5000}},
	}, c.losses()[1])
	require.Equal(t, fsm.ShardLoss{Shard: a.ID, Seq: 2}, c.s.LossOfShard(a.ID))
	require.Zero(t, c.crashes("a"))
	require.Zero(t, c.group().WorkerCrashes)

	b := fsm.NewBuilder()
	for section, row := range c.s.View().Rows() {
		require.NoError(t, b.Add(section, slices.Clone(row)))
	}
	restored, err := b.Finish()
	require.NoError(t, err)
	require.Equal(t, c.losses(), slices.Collect(restored.WorkerLosses(c.group().ID)))
	require.Equal(t, c.s.Hash(), restored.Hash())
}

func TestLossesAreBoundedAndEndWithTheirGroup(t *testing.T) {
	for _, end := range []fsm.Command{&fsm.ResumeGroup{Name: "jobs"}, &fsm.RemoveGroup{Name: "jobs"}} {
		c := newCrashCluster(t, fsm.Level6)
		for range 130 {
			c.crash(0, "a")
		}
		require.Len(t, c.losses(), 128)
		require.EqualValues(t, 3, c.losses()[0].Seq)
		c.ok(end)
		for section := range c.s.View().Rows() {
			require.NotContains(t, []fsm.Section{fsm.SectionWorkerLosses, fsm.SectionShardLosses}, section)
		}
	}
}

func TestOnlyTheSameProcessHasSurvivedItsExpiry(t *testing.T) {
	for boots, survived := range map[[2]string]bool{{"host/1", "host/1"}: true, {"host/1", "host/2"}: false, {"host", "host"}: false, {"", ""}: false} {
		c := newCrashCluster(t, fsm.Level6)
		c.boot(boots[0])
		c.crash(1, "a")
		c.boot(boots[1])
		require.Equal(t, survived, c.losses()[0].Survived, boots)
	}
}

func TestAnExitNamesOnlyAShardOfItsWorker(t *testing.T) {
	c := newCrashCluster(t, fsm.Level6)
	_, a := c.shard("a")
	for i, name := range []string{"a", "b", "unknown"} {
		inc := c.boot("host/1")
		c.start("jobs/w", "a")
		c.ok(&fsm.ReportExit{Node: "jobs/w", BootID: "host/1", Exit: fsm.Exit{Incarnation: inc}, Shard: name, Cause: "panic"})
		require.Equal(t, []fsm.DispatcherID{a.ID, 0, 0}[i], c.losses()[i].Culprit)
		require.Equal(t, "panic", c.losses()[i].Cause)
	}
}

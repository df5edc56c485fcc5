package fsm_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// groupCluster has the group jobs with the shards a and b, of which a is starting on a worker.
func groupCluster(t *testing.T) (*cluster, fsm.Group) {
	c := newCluster(t, 1)
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level4})
	c.ok(&fsm.SetFeatureLevel{Level: fsm.Level4})
	c.ok(&fsm.CreateGroup{Name: "jobs", Shards: []string{"a", "b"}})
	worker := fsm.WorkerName("jobs", "w")
	c.ok(&fsm.RegisterNode{Node: worker, Group: "jobs", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	group, _ := c.s.Group("jobs")
	_, row, found := c.s.Shard(group, "a")
	require.True(t, found)
	c.ok(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: worker})
	return c, group
}

func TestAShardIsHiddenFromLookupsWhileItsOwnerStopsIt(t *testing.T) {
	c, group := groupCluster(t)
	_, old, _ := c.s.Shard(group, "a")
	c.ok(&fsm.ChangeShards{Group: "jobs", Remove: []string{"a"}})
	_, _, found := c.s.Shard(group, "a")
	require.False(t, found)

	require.EqualValues(t, 1, c.ok(&fsm.ChangeShards{Group: "jobs", Add: []string{"a", "b"}}).Facts.Shards())
	var names []string
	for shard, row := range c.s.Shards(group.ID) {
		require.NotEqual(t, old.ID, row.ID)
		names = append(names, shard.Name)
	}
	require.Equal(t, []string{"b", "a"}, names)
	stopping, _ := c.s.Dispatcher(old.ID)
	require.Equal(t, fsm.Stopping, stopping.Phase)
}

func TestRejectedGroupCommandsSayWhatToDo(t *testing.T) {
	c, group := groupCluster(t)
	advises := func(command fsm.Command, advice string) {
		t.Helper()
		require.Contains(t, c.do(command).Sentence(), advice)
	}
	advises(&fsm.PauseGroup{Name: "other"}, "weir group list")
	advises(&fsm.CreateGroup{Name: "jobs"}, "group jobs exists; change it with weir group update")
	advises(&fsm.ChangeShards{Group: "jobs", Remove: []string{"c"}}, "weir group shards jobs")
	advises(&fsm.ChangeShards{Group: "jobs", Add: make([]string, fsm.MaxShardsPerCommand+1)}, "send several")

	_, absent, _ := c.s.Shard(group, "b")
	c.ok(&fsm.PauseGroup{Name: "jobs"})
	advises(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: absent.ID, To: "jobs/w"}, "weir group resume jobs")
	c.ok(&fsm.RemoveGroup{Name: "jobs"})
	advises(&fsm.ChangeShards{Group: "jobs", Add: []string{"c"}}, "its name is free when its last shard has stopped")
}

func TestAUserParksAShardInAnyPhase(t *testing.T) {
	park := func(names ...string) fsm.Command { return &fsm.ChangeShards{Group: "jobs", Park: names} }
	for phase, prepare := range map[string]func(countedCluster){
		"running": func(countedCluster) {},
		"moving": func(c countedCluster) {
			c.ok(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: c.id("0"), FromAny: true, To: "jobs/b"})
		},
		"merging": func(c countedCluster) {
			c.ok(&fsm.Reshard{Sources: []fsm.DispatcherID{c.id("0"), c.id("2")}, Count: 2, Targets: []fsm.NodeName{"jobs/b"}})
		},
	} {
		c := newCountedCluster(t)
		require.Equal(t, fsm.FeatureLevel, c.do(park("0")).Reason)
		c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level7})
		c.ok(&fsm.SetFeatureLevel{Level: fsm.Level7})
		prepare(c)
		require.Equal(t, fsm.UnknownShard, c.do(park("1", "none")).Reason)
		c.ok(park("0"))
		c.restart()
		c.ownerReports(fsm.ReportStopped, c.id("0"), 0)
		_, row := c.shard("0")
		require.Equal(t, fsm.Absent, row.Phase, phase)
		start := &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "jobs/b"}
		require.Regexp(t, "was parked.*weir group resume jobs 0", c.do(start).Sentence(), phase)
		other, _ := c.shard("1")
		require.False(t, other.IsParked(), "a rejected request parks nothing")
		require.EqualValues(t, 1, c.ok(&fsm.ResumeGroup{Name: "jobs", Shards: []string{"0"}}).Facts.Shards())
		c.ok(start)
	}
}

func TestNoResizeRunsTheKeysOfAShardThatAUserHasParked(t *testing.T) {
	c := newCountedCluster(t)
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level7})
	c.ok(&fsm.SetFeatureLevel{Level: fsm.Level7})
	c.ok(&fsm.ChangeShards{Group: "jobs", Park: []string{"2"}})
	split := &fsm.Reshard{Sources: []fsm.DispatcherID{c.id("2")}, Count: 8}
	merge := &fsm.Reshard{Sources: []fsm.DispatcherID{c.id("0"), c.id("2")}, Count: 2}
	require.Equal(t, fsm.ShardParked, c.do(split).Reason)
	require.Equal(t, fsm.ShardParked, c.do(merge).Reason)
	c.ok(&fsm.PauseGroup{Name: "jobs"})
	c.ownerReports(fsm.ReportStopped, c.id("0"), 0)
	require.Equal(t, fsm.ShardParked, c.do(&fsm.ResizeGroup{Name: "jobs", Count: 2}).Reason)
	c.ok(&fsm.ResumeGroup{Name: "jobs"})
	c.ok(merge)
}

func TestAStopOrderFollowsItsCauseWhileTheStopIsUnderWay(t *testing.T) {
	c, group := groupCluster(t)
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level8})
	c.ok(&fsm.SetFeatureLevel{Level: fsm.Level8})
	_, row, _ := c.s.Shard(group, "a")
	for _, step := range []struct {
		command fsm.Command
		want    fsm.StopCause
	}{
		{&fsm.PauseGroup{Name: "jobs"}, fsm.StopPause},
		{&fsm.ResumeGroup{Name: "jobs"}, fsm.StopMove},
		{&fsm.ChangeShards{Group: "jobs", Park: []string{"a"}}, fsm.StopPark},
		{&fsm.PauseGroup{Name: "jobs"}, fsm.StopPark},
		{&fsm.ChangeShards{Group: "jobs", Remove: []string{"a"}}, fsm.StopShardRemoved},
		{&fsm.RemoveGroup{Name: "jobs"}, fsm.StopGroupRemoved},
	} {
		c.ok(step.command)
		orders := slices.Collect(c.s.Orders(row.Incarnation))
		require.Len(t, orders, 1)
		require.Equal(t, step.want, orders[0].Cause, "after %s", step.command.Kind())
	}
}

func TestTheFieldsOfLevel8AreRejectedBelowIt(t *testing.T) {
	c, _ := groupCluster(t)
	for _, command := range []fsm.Command{
		&fsm.CreateGroup{Name: "other", Tolerance: fsm.Tolerance{Set: true}},
		&fsm.UpdateGroup{Name: "jobs", Tolerance: fsm.Tolerance{Set: true}},
		&fsm.ChangeShards{Group: "jobs", Remove: []string{"a"}, SeenIndex: 100},
		&fsm.PauseGroup{Name: "jobs", SeenIndex: 100},
		&fsm.ResumeGroup{Name: "jobs", Failed: true},
	} {
		require.Equal(t, fsm.FeatureLevel, c.do(command).Reason, command.Kind())
	}
}

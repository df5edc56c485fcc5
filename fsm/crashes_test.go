package fsm_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// crashCluster has the group jobs with the shards a and b. Its workers have a lease of 2 s.
type crashCluster struct {
	*cluster

	t *testing.T
}

func newCrashCluster(t *testing.T, level uint32) crashCluster {
	c := crashCluster{newCluster(t, 1), t}
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: level})
	c.ok(&fsm.SetFeatureLevel{Level: level})
	c.ok(&fsm.CreateGroup{Name: "jobs", Shards: []string{"a", "b"}})
	c.ok(&fsm.Tick{})
	return c
}

func (c crashCluster) group() fsm.Group {
	group, _ := c.s.Group("jobs")
	return group
}

func (c crashCluster) shard(name string) (fsm.Table, fsm.Dispatcher) {
	table, row, _ := c.s.Shard(c.group(), name)
	return table.Table, row
}

func (c crashCluster) crashes(name string) fsm.ShardCrashes {
	table, _ := c.shard(name)
	return table.Crashes
}

func (c crashCluster) pass(seconds int) {
	for range seconds {
		c.ok(&fsm.Tick{ElapsedMS: 1000})
	}
}

func (c crashCluster) start(worker fsm.NodeName, shards ...string) {
	if n, _ := c.s.Node(worker); n.Status != fsm.NodeStatusLive {
		c.ok(&fsm.RegisterNode{Node: worker, Group: "jobs", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	}
	for _, name := range shards {
		_, row := c.shard(name)
		c.runs(row.ID, worker)
	}
}

// crash runs the shards on a new worker, which crashes after that many seconds and expires one lease later.
func (c crashCluster) crash(seconds int, shards ...string) {
	c.start("jobs/w", shards...)
	c.pass(seconds + 2)
	c.expire("jobs/w")
}

// crashOlder is crash for a worker that has outlived its predecessors before it gets the shards.
func (c crashCluster) crashOlder(seconds int, shards ...string) {
	c.start("jobs/w")
	c.pass(20)
	c.crash(seconds, shards...)
}

func TestAShardIsIsolatedOnceItHasMoreCrashesThanItsNeighbors(t *testing.T) {
	c := newCrashCluster(t, fsm.Level5)
	for range 3 {
		c.crash(1, "a", "b")
	}
	require.Equal(t, fsm.ShardCrashes{Count: 3, Suspects: 2, RanMS: 1000, ProofMS: 4000}, c.crashes("a"))
	c.crashOlder(1, "a")
	c.crashOlder(1, "a", "b")
	require.Equal(t, fsm.ShardCrashes{Count: 5, Suspects: 1, SingledOut: 2, RanMS: 1000, ProofMS: 8000}, c.crashes("a"))
	require.False(t, c.crashes("b").Isolated())

	c.restart()
	var isolated []string
	for table, row := range c.s.IsolatedShards(c.group().ID) {
		isolated = append(isolated, table.Name)
		require.Zero(t, row.Failures, "a crash causes no backoff of its own")
	}
	require.Equal(t, []string{"a"}, isolated)

	c.ok(&fsm.ResumeGroup{Name: "jobs"})
	require.Zero(t, c.crashes("a"))
	require.Zero(t, c.group().WorkerCrashes)
}

func TestALongerRunClearsAShard(t *testing.T) {
	isolate := func(t *testing.T) crashCluster {
		c := newCrashCluster(t, fsm.Level5)
		for range 3 {
			c.crash(1, "a")
		}
		require.True(t, c.crashes("a").Isolated())
		return c
	}
	t.Run("before a crash", func(t *testing.T) {
		c := isolate(t)
		c.crash(4, "a")
		require.Equal(t, fsm.ShardCrashes{Count: 1, Suspects: 1, RanMS: 4000, ProofMS: 10_000}, c.crashes("a"))
	})
	t.Run("in parts between errors", func(t *testing.T) {
		c := isolate(t)
		for range 2 {
			require.True(t, c.crashes("a").Isolated())
			c.start("jobs/w", "a")
			c.pass(2)
			_, row := c.shard("a")
			c.ownerReports(fsm.ReportStopped, row.ID, 0)
		}
		require.Zero(t, c.crashes("a"))
	})
	t.Run("not the wait of two leaders", func(t *testing.T) {
		c := isolate(t)
		c.start("jobs/w")
		c.pass(20)
		c.start("jobs/w", "a")
		c.pass(3)
		c.ok(&fsm.BeginTerm{Server: "s1"})
		c.pass(3)
		c.expire("jobs/w")
		require.EqualValues(t, 2, c.crashes("a").SingledOut)
	})
}

func TestWorkersCountAsACrashLoopOnlyIfTheyCrashInTurn(t *testing.T) {
	c := newCrashCluster(t, fsm.Level5)
	c.start("jobs/x", "a")
	c.start("jobs/y", "b")
	c.pass(40)
	c.expire("jobs/x")
	c.expire("jobs/y")
	require.EqualValues(t, 1, c.group().WorkerCrashes.Count)

	c.crash(15)
	require.Equal(t, fsm.WorkerCrashes{Count: 2, LifeMS: 15_000, FirstMS: 38_000, LastMS: 57_000, IdleMS: 57_000, Idle: 1, TypicalMS: 15_000, Last: "jobs/w"},
		c.group().WorkerCrashes)
	c.crash(400)
	require.EqualValues(t, 2, c.group().WorkerCrashes.Count, "a worker that has grown old is no evidence")
	c.pass(200)
	c.crash(1)
	require.EqualValues(t, 1, c.group().WorkerCrashes.Count, "the earlier crashes are forgotten")

	c.start("jobs/w", "a")
	c.ok(&fsm.FenceNode{Node: "jobs/w"})
	c.expire("jobs/w")
	require.EqualValues(t, 1, c.group().WorkerCrashes.Count, "a fenced worker has not crashed")
}

func TestNoShardIsBlamedForAWorkerThatWouldHaveCrashedWithoutIt(t *testing.T) {
	c := newCrashCluster(t, fsm.Level5)
	c.crash(2)
	c.crash(2)
	c.crash(2, "a")
	require.EqualValues(t, 1, c.crashes("a").Count, "one crash without shards may be a coincidence")
	c.crash(2)
	c.crash(2, "a")
	require.EqualValues(t, 1, c.crashes("a").Count)

	c.crashOlder(2, "a")
	require.EqualValues(t, 2, c.crashes("a").Count, "this worker had outlived the others")
}

func TestCrashesAtTheWorkersUsualAgeAreNoFurtherEvidence(t *testing.T) {
	c := newCrashCluster(t, fsm.Level5)
	for range 6 {
		c.crash(1, "a")
	}
	require.EqualValues(t, 1, c.crashes("a").SingledOut)
	crashes := c.group().WorkerCrashes
	require.EqualValues(t, 3250, crashes.UsualEndMS(c.s.Meta().TimeMS))
	c.crashOlder(1, "a")
	require.EqualValues(t, 2, c.crashes("a").SingledOut)
}

func TestACrashLongBeforeTheUsualAgeIsEvidence(t *testing.T) {
	c := newCrashCluster(t, fsm.Level5)
	for range 6 {
		c.crashOlder(1, "a")
	}
	require.EqualValues(t, 1, c.crashes("a").SingledOut)
	c.crash(1, "a")
	require.EqualValues(t, 2, c.crashes("a").SingledOut)
}

func TestAShardIsNotBlamedForAWorkerThatWasDeadAlready(t *testing.T) {
	for seconds, count := range []int{0, 1, 1} {
		c := newCrashCluster(t, fsm.Level5)
		c.start("jobs/w")
		_, row := c.shard("a")
		c.ok(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "jobs/w"})
		c.pass(2 * seconds)
		c.expire("jobs/w")
		require.EqualValues(t, count, c.crashes("a").Count, "placed %d s before the expiry", 2*seconds)
	}
}

func TestCrashesWithoutShardsWeakenTheEvidenceAgainstAnIsolatedOne(t *testing.T) {
	c := newCrashCluster(t, fsm.Level5)
	for i := range 5 {
		c.start("jobs/w")
		c.pass(i % 2 * 20)
		c.crash(1, "a")
	}
	require.EqualValues(t, 3, c.crashes("a").SingledOut)
	c.crash(1)
	c.crash(1)
	require.EqualValues(t, 1, c.crashes("a").SingledOut)
}

func TestWorkersThatAreLostTogetherAreNoEvidenceAgainstAShard(t *testing.T) {
	for _, order := range [][]fsm.NodeName{{"jobs/w", "jobs/x"}, {"jobs/x", "jobs/w"}} {
		c := newCrashCluster(t, fsm.Level5)
		c.start("jobs/x", "b")
		for i := range 5 {
			c.start("jobs/w")
			c.pass(i % 2 * 20)
			c.crash(1, "a")
		}
		require.EqualValues(t, 3, c.crashes("a").SingledOut)
		c.start("jobs/w")
		c.pass(40)
		c.start("jobs/w", "a")
		c.pass(3)
		c.expire(order[0])
		c.expire(order[1])
		require.EqualValues(t, 3, c.crashes("a").SingledOut, "%v", order)
	}
}

func TestLateCrashesAreWeakerEvidence(t *testing.T) {
	c := newCrashCluster(t, fsm.Level5)
	for i := range 5 {
		require.False(t, c.crashes("a").Isolated())
		c.start("jobs/w")
		c.pass(i % 2 * 60)
		c.crash(20, "a")
	}
	require.True(t, c.crashes("a").Isolated())
	require.EqualValues(t, 3, c.crashes("a").SingledOut)
	c.crash(8, "a")
	require.EqualValues(t, 1, c.crashes("a").SingledOut, "a crash after another run is unlike the earlier ones")
}

func TestLevel4RecordsNoCrashesAndHasNoLimit(t *testing.T) {
	c := newCrashCluster(t, fsm.Level4)
	c.crash(1, "a")
	require.Zero(t, c.crashes("a"))
	require.Zero(t, c.group().WorkerCrashes)
	require.Equal(t, fsm.FeatureLevel, c.do(&fsm.UpdateGroup{Name: "jobs", MaxPerWorker: 1}).Reason)
	require.Equal(t, fsm.FeatureLevel, c.do(&fsm.CreateGroup{Name: "other", MaxPerWorker: 1}).Reason)
}

func TestAWorkerTakesNoShardBeyondItsGroupsLimit(t *testing.T) {
	c := newCrashCluster(t, fsm.Level5)
	c.ok(&fsm.UpdateGroup{Name: "jobs", MaxPerWorker: 1})
	c.start("jobs/w", "a")
	_, b := c.shard("b")
	v := c.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: b.ID, To: "jobs/w"})
	require.Equal(t, fsm.LimitReached, v.Reason)
	require.Contains(t, v.Sentence(), "--max-shards-per-worker")
	c.ok(&fsm.UpdateGroup{Name: "jobs"})
	c.start("jobs/w", "b")
}

func TestOneGroupCannotTakeAllNodeNames(t *testing.T) {
	const maxNodes = 20
	for _, level := range []uint32{fsm.Level4, fsm.Level5} {
		c := newCrashCluster(t, level)
		policy := c.s.Meta().Policy
		policy.MaxNodes = maxNodes
		c.ok(&fsm.SetPolicy{Policy: policy})
		register := func(name fsm.NodeName, group string) fsm.Reason {
			return c.do(&fsm.RegisterNode{Node: name, Group: group, LeaseMS: 2000, ClockClass: 1, Protocol: 1}).Reason
		}
		register("agent", "")
		c.expire("agent")
		for i := range maxNodes / 2 {
			c.start(fsm.NodeName(fmt.Sprint("jobs/", i)))
		}
		require.Equal(t, level == fsm.Level5, register("jobs/more", "jobs") == fsm.LimitReached)
		for i := range 2 * maxNodes {
			name := fsm.NodeName(fmt.Sprint("other/", i))
			require.Equal(t, fsm.Accepted, register(name, "other"))
			c.expire(name)
		}
		_, kept := c.s.Node("agent")
		require.Equal(t, level == fsm.Level5, kept, "the agent that is down keeps its labels and pins")
	}
}

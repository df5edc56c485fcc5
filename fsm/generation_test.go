package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// restoreBackup restores a backup into a new generation.
func (c *cluster) restoreBackup(backup *fsm.View, g fsm.Generation, why fsm.GenerationWhy) {
	c.t.Helper()
	c.s = restoredFrom(c.t, backup)
	c.index = c.s.Meta().Index
	c.term = 1
	c.ok(&fsm.BeginTerm{Server: "s2"})
	c.ok(&fsm.BeginGeneration{Generation: g, Cluster: "test", Why: why})
}

// waitOutHold advances log time past the hold on placements.
func (c *cluster) waitOutHold() {
	c.t.Helper()
	for range 60 {
		if c.s.HoldLeftMS() == 0 {
			return
		}
		c.ok(&fsm.Tick{ElapsedMS: fsm.MaxTickMS})
	}
	require.Fail(c.t, "the wait does not end")
}

// One backup is restored twice. The later generation must issue higher numbers.
func TestHazard_NoNumberIsIssuedInTwoGenerations(t *testing.T) {
	c := newCluster(t, 2)
	c.runs(1, "n1")
	backup := c.s.View()
	seen := map[uint64]string{}
	last := uint64(0)
	use := func(what string, number uint64) {
		require.Empty(t, seen[number], "%s %d was a %s before", what, number, seen[number])
		seen[number] = what
	}
	issueNumbers := func() {
		c.expireIfLive("n2")
		inc := c.register("n2")
		c.waitOutHold()
		op := c.add(2, "n2").Facts
		run := c.ok(&fsm.CreateChangefeed{
			Name: "other", Source: "x:src", Sink: "x:other", SinkFenced: true, Start: fsm.At(10),
		}).Facts.ChangefeedID
		feed, _ := c.s.ChangefeedByID(run)
		require.Greater(t, uint64(op.Epoch), last)
		last = uint64(op.Epoch)
		use("epoch or operator", uint64(op.Operator))
		use("epoch or operator", uint64(op.Epoch))
		use("incarnation", uint64(inc)|1<<63)
		use("run", feed.Run|1<<62)
	}
	issueNumbers()
	c.restoreBackup(backup, 2, fsm.GenerationRestore)
	issueNumbers()
	c.restoreBackup(backup, 3, fsm.GenerationRestore)
	issueNumbers()
}

func (c *cluster) expireIfLive(n fsm.NodeName) {
	c.t.Helper()
	if node, _ := c.s.Node(n); node.Status == fsm.NodeStatusLive {
		c.expire(n)
	}
}

// Processes that registered after the backup hold leases that the restored state lacks.
func TestHazard_NothingIsPlacedUntilUnknownNodesMustHaveStopped(t *testing.T) {
	for why := fsm.GenerationRestore; why <= fsm.GenerationRecover; why++ {
		t.Run(why.String(), func(t *testing.T) {
			c := newCluster(t, 2)
			c.runs(1, "n1")
			backup := c.s.View()
			c.restoreBackup(backup, 2, why)
			c.register("n1")
			began := c.s.Meta().TimeMS
			for c.s.HoldLeftMS() > 0 {
				c.unchanged(func() {
					v := c.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: "n1"})
					require.Equal(t, fsm.OldNodesMayWrite, v.Reason)
					leftMS, _ := v.Facts.Hold()
					require.Equal(t, c.s.HoldLeftMS(), leftMS)
				})
				require.Empty(t, c.orders("n1"))
				c.ok(&fsm.Tick{ElapsedMS: 900})
			}
			require.GreaterOrEqual(t, c.s.Meta().TimeMS-began, uint64(fsm.LongestWaitMS+fsm.MaxTickMS))
			c.runs(1, "n1")
		})
	}
}

// A restore ends every running operator, without moving work between expired nodes.
func TestHazard_EveryOperatorOfTheBackupHasEnded(t *testing.T) {
	c := newCluster(t, 4)
	for d := fsm.DispatcherID(1); d <= 3; d++ {
		c.runs(d, "n1")
	}
	move := c.move("n1", "n2").Facts.Operator
	split := c.ok(&fsm.AdmitOperator{
		Op: fsm.OpSplit, Dispatcher: 2, Targets: []fsm.NodeName{"n2", "n3"},
		Spans: []fsm.Span{{Start: "000001", End: "000001x"}, {Start: "000001x", End: "000002"}},
	}).Facts.Operator
	remove := c.ok(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: 3}).Facts.Operator
	add := c.add(4, "n3").Facts.Operator
	c.restoreBackup(c.s.View(), 2, fsm.GenerationRestore)
	require.Zero(t, c.s.OperatorCount())
	for id, want := range map[fsm.OpID]fsm.OpResult{move: fsm.OpFailed, split: fsm.OpDone, remove: fsm.OpDone, add: fsm.OpFailed} {
		op, _ := c.s.Operator(id)
		require.Equal(t, want, op.Result, "%s", op.Kind)
	}
	require.Equal(t, fsm.Epoch(2<<fsm.SequenceBits), c.s.Meta().LastEpoch, "nothing was placed on the way")
	for row := range c.s.Dispatchers() {
		require.Equal(t, fsm.Absent, row.Phase, "dispatcher %d", row.ID)
	}
}

// A restore ends the write permission. The next holder learns from the sink whether the barrier was written.
func TestHazard_PermissionEndsWithItsGeneration(t *testing.T) {
	e := newBarrierCluster(t, 1)
	key := e.ddl(100)
	require.Equal(t, fsm.ReportCounted, e.waits(e.trigger, key, alter()))
	require.Equal(t, fsm.ReportCounted, e.waits(1, key, alter()))
	b, _ := e.s.Barrier(key)
	require.Equal(t, fsm.BarrierInWriting, b.Status)
	e.restoreBackup(e.s.View(), 2, fsm.GenerationRestore)
	b, open := e.s.Barrier(key)
	require.True(t, open)
	require.Equal(t, fsm.BarrierCollecting, b.Status)
	e.register("n1")
	for range e.s.BarrierOrders(e.inc("n1")) {
		require.Fail(t, "no dispatcher may write yet")
	}
}

// A request that took effect after the backup may be retried. Its outcome is unknown, so it is rejected.
func TestHazard_RequestOfALostGenerationIsNotAppliedAgain(t *testing.T) {
	c := newCluster(t, 2)
	for range 3 {
		c.ok(&fsm.Tick{ElapsedMS: 1000})
	}
	ask := func(id fsm.RequestID, timeMS uint64, d fsm.DispatcherID) fsm.Verdict {
		return c.entry(fsm.Proposal{Request: id, RequestTimeMS: timeMS, Command: &fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: d}})[0]
	}
	known := ask("known", 1000, 1)
	require.True(t, known.OK())
	backup := c.s.View()
	for g := fsm.Generation(2); g <= 3; g++ { // the first restore is lost as well
		for range 50 { // a generation is a minute
			c.ok(&fsm.Tick{ElapsedMS: 1000})
		}
		built := c.s.RequestTimeMS()
		require.True(t, ask("lost", built, 2).OK())
		c.restoreBackup(backup, g, fsm.GenerationRestore)
		require.Equal(t, fsm.RequestTooOld, ask("lost", built, 2).Reason)
		again := ask("known", 1000, 1)
		require.True(t, again.Replayed)
		require.Equal(t, known.Facts, again.Facts)
		c.waitOutHold()
		require.Equal(t, fsm.RequestTooOld, ask("lost", built, 2).Reason, "also after time has advanced")
	}
	require.True(t, ask("new", c.s.RequestTimeMS(), 2).OK())
}

// The backup's servers may no longer exist. Keeping their rows would block upgrades and misdirect clients.
func TestHazard_ServersAnnounceThemselvesAgain(t *testing.T) {
	c := newCluster(t, 1)
	c.ok(&fsm.AnnounceServer{Server: "s1", Address: "a:1", HighestLevel: 1})
	c.restoreBackup(c.s.View(), 2, fsm.GenerationRecover)
	_, known := c.s.Server("s1")
	require.False(t, known)
}

// A generation must exceed the previous one, and a restore needs a bootstrapped cluster.
func TestHazard_AGenerationIsAboveEveryEarlierOne(t *testing.T) {
	c := newCluster(t, 1)
	c.restoreBackup(c.s.View(), 5, fsm.GenerationRestore)
	c.unchanged(func() {
		for g := fsm.Generation(1); g <= 5; g++ {
			v := c.do(&fsm.BeginGeneration{Generation: g, Cluster: "test", Why: fsm.GenerationRestore})
			require.Equal(t, fsm.GenerationNotNew, v.Reason)
			require.Contains(t, v.Sentence(), "has generation 5 already")
		}
	})
	empty := &cluster{t: t, s: fsm.New(), term: 1}
	empty.ok(&fsm.BeginTerm{Server: "s1"})
	require.Equal(t, fsm.NotBootstrapped, empty.do(&fsm.BeginGeneration{Generation: 5, Cluster: "test", Why: fsm.GenerationRestore}).Reason)
}

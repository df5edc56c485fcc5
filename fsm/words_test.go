package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// foreignWords matches the terms of replication, which the owner of a group does not know.
const foreignWords = `(?i)\b(dispatcher|node|epoch|incarnation|changefeed)s?\b`

// countedCluster has the group jobs with four shards, and the workers jobs/a and jobs/b. Shard 0 runs on jobs/a.
type countedCluster struct{ crashCluster }

func newCountedCluster(t *testing.T) countedCluster {
	c := countedCluster{crashCluster{newCluster(t, 1), t}}
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level5})
	c.ok(&fsm.SetFeatureLevel{Level: fsm.Level5})
	c.ok(&fsm.CreateGroup{Name: "jobs", Count: 4})
	c.ok(&fsm.Tick{})
	c.ok(resizableWorker("jobs/a"))
	c.ok(resizableWorker("jobs/b"))
	c.runs(c.id("0"), "jobs/a")
	return c
}

func resizableWorker(name fsm.NodeName) *fsm.RegisterNode {
	return &fsm.RegisterNode{Node: name, Group: "jobs", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Resizable: true}
}

func (c countedCluster) id(shard string) fsm.DispatcherID {
	_, row := c.shard(shard)
	return row.ID
}

// rejects requires a rejection whose explanation has all the phrases, a next step, and no term of replication.
func (c countedCluster) rejects(command fsm.Command, reason fsm.Reason, phrases ...string) {
	c.t.Helper()
	v := c.do(command)
	require.Equal(c.t, reason, v.Reason, v.Sentence())
	summary, cause, nextStep := c.s.ExplainVerdict(v)
	require.NotEmpty(c.t, nextStep, summary)
	requireWordsOfGroups(c.t, summary+"; "+cause+"; "+nextStep, phrases...)
}

func requireWordsOfGroups(t *testing.T, text string, phrases ...string) {
	t.Helper()
	require.NotRegexp(t, foreignWords, text)
	for _, phrase := range phrases {
		require.Contains(t, text, phrase)
	}
}

func TestRejectedOperatorsNameTheShardItsWorkerAndItsToken(t *testing.T) {
	c := newCountedCluster(t)
	running, absent := c.id("0"), c.id("1")
	token := fmt.Sprintf("worker jobs/a with token %d", c.row(running).Epoch)
	move := func(d fsm.DispatcherID, from, to fsm.NodeName) *fsm.AdmitOperator {
		return &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: d, From: from, To: to}
	}
	stale := func(m *fsm.AdmitOperator) *fsm.AdmitOperator {
		m.ExpectEpoch = c.row(running).Epoch + 100
		return m
	}
	c.rejects(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: running, To: "jobs/b"}, fsm.AlreadyOwned, "shard 0 of group jobs", token)
	c.rejects(move(running, "jobs/b", "jobs/a"), fsm.NotOwner, "shard 0 of group jobs", token)
	c.rejects(move(absent, "jobs/a", "jobs/b"), fsm.NotOwner, "no worker owns shard 1")
	c.rejects(move(running, "jobs/a", "jobs/a"), fsm.SameNode, "runs on worker jobs/a already")
	c.rejects(stale(move(running, "jobs/a", "jobs/b")), fsm.EpochMismatch, token)
	c.rejects(stale(move(absent, "", "jobs/b")), fsm.EpochMismatch, "weir group explain jobs 1")
	c.rejects(move(running, "jobs/a", "jobs/x"), fsm.UnknownNode, "weir group get jobs")
	c.rejects(&fsm.Reshard{Sources: []fsm.DispatcherID{absent}, Count: 8}, fsm.NotRunning, "weir group explain jobs 1")

	c.ok(&fsm.PinDispatcher{Dispatcher: running, Node: "jobs/a"})
	c.rejects(move(running, "jobs/a", "jobs/b"), fsm.DispatcherPinned, "weir group unpin jobs 0")
	c.runs(c.id("2"), "jobs/a")
	c.rejects(&fsm.Reshard{Sources: []fsm.DispatcherID{running, c.id("2")}, Count: 2}, fsm.DispatcherPinned,
		"would merge with", "weir group unpin jobs 0")

	op := c.add(absent, "jobs/b").Facts.Operator
	c.rejects(move(absent, "", "jobs/a"), fsm.OperatorExists, "to worker jobs/b", "weir operator wait "+op.String())
}

func TestRejectionsAboutWorkersSayWhatToDo(t *testing.T) {
	c := newCountedCluster(t)
	add := &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: c.id("1"), To: "jobs/b"}
	c.rejects(resizableWorker("jobs/b"), fsm.NodeLive, "registered as worker jobs/b")
	c.ok(&fsm.UpdateGroup{Name: "jobs", Placement: fsm.PlacementRules{Require: "zone=a"}})
	c.rejects(add, fsm.LabelsMissing, "group jobs requires the labels zone=a")
	c.ok(&fsm.UpdateGroup{Name: "jobs"})
	c.ok(&fsm.FenceNode{Node: "jobs/b", Incarnation: c.inc("jobs/b")})
	c.rejects(add, fsm.NodeFenced, "worker jobs/b is fenced")
	c.expire("jobs/b")
	c.rejects(add, fsm.NodeExpired, "worker jobs/b has ended")
}

func TestRejectedResizesSayWhatToDo(t *testing.T) {
	c := newCountedCluster(t)
	old := resizableWorker("jobs/old")
	old.Resizable = false
	c.ok(old)
	c.rejects(&fsm.ResizeGroup{Name: "jobs", Count: 8}, fsm.ResizeUnsupported, "worker jobs/old", "--resizable")
	c.expire("jobs/old")
	c.rejects(&fsm.Reshard{Sources: []fsm.DispatcherID{c.id("0")}, Count: fsm.MaxShardsPerCommand}, fsm.ResizeTooLarge,
		"weir group pause jobs")
	c.ok(&fsm.ResizeGroup{Name: "jobs", Count: 8})
	c.rejects(&fsm.Reshard{Sources: []fsm.DispatcherID{c.id("0")}, Count: 12}, fsm.GroupResizing, "weir group get jobs")
	c.rejects(old, fsm.GroupResized, "--resizable")
}

func TestASplitOfAShardIsExplainedInTheWordsOfGroups(t *testing.T) {
	c := newCountedCluster(t)
	op := c.ok(&fsm.Reshard{Sources: []fsm.DispatcherID{c.id("0")}, Count: 8}).Facts.Operator
	e, ok := c.s.ExplainOperator(op)
	require.True(t, ok)
	requireWordsOfGroups(t, textOf(e), "shard 0 of group jobs into 2 shards with a count of 8", "waits for worker jobs/a to stop shard 0")
}

func TestAMergeOfShardsIsExplainedInTheWordsOfGroups(t *testing.T) {
	c := newCountedCluster(t)
	c.runs(c.id("2"), "jobs/a")
	op := c.ok(&fsm.Reshard{Sources: []fsm.DispatcherID{c.id("0"), c.id("2")}, Count: 2}).Facts.Operator
	e, _ := c.s.ExplainOperator(op)
	requireWordsOfGroups(t, textOf(e), "shard 0 and 1 more of group jobs into shard 0 with a count of 2")
}

func TestAnOperatorSaysWhichWorkerIsWarmingUp(t *testing.T) {
	c := newCountedCluster(t)
	warming := resizableWorker("jobs/slow")
	warming.WarmUpMS = 3000
	c.ok(warming)
	c.runs(c.id("1"), "jobs/a")
	for shard, command := range map[string]fsm.Command{
		"0": &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: c.id("0"), From: "jobs/a", To: "jobs/slow"},
		"1": &fsm.Reshard{Sources: []fsm.DispatcherID{c.id("1")}, Count: 8, Targets: []fsm.NodeName{"jobs/a", "jobs/slow"}},
	} {
		e, _ := c.s.ExplainOperator(c.ok(command).Facts.Operator)
		requireWordsOfGroups(t, textOf(e), "waits for worker jobs/slow to warm up for shard "+shard)
	}
}

func TestAnObstacleToAShardIsExplainedUntilItIsGone(t *testing.T) {
	c := newCountedCluster(t)
	obstacle := func(want fsm.Reason, phrases ...string) {
		t.Helper()
		reason, summary, nextStep := c.s.ExplainObstacle(c.row(c.id("1")))
		require.Equal(t, want, reason, summary)
		requireWordsOfGroups(t, summary+"; "+nextStep, phrases...)
	}
	label := func(worker fsm.NodeName, labels fsm.Labels) {
		c.ok(&fsm.ConfigureNode{Node: worker, SetLabels: labels})
	}
	obstacle(0)
	label("jobs/a", "zone=A")
	c.ok(&fsm.UpdateGroup{Name: "jobs", Placement: fsm.PlacementRules{Require: "zone=a"}})
	obstacle(fsm.LabelsMissing, "jobs/a has zone=A", "weir group update jobs")
	label("jobs/b", "zone=a")
	obstacle(0)

	c.ok(&fsm.PinDispatcher{Dispatcher: c.id("1"), Node: "jobs/b"})
	obstacle(0)
	label("jobs/b", "zone=b")
	obstacle(fsm.DispatcherPinned, "lacks the required labels zone=a", "weir group unpin jobs 1")
}

func TestSuggestedCommandsQuoteNamesForAShell(t *testing.T) {
	for name, want := range map[string]string{
		"eu-west/1": "jobs eu-west/1",
		"":          "jobs ''",
		"a b":       "jobs 'a b'",
		"$HOME":     "jobs '$HOME'",
		"it's":      `jobs 'it'\''s'`,
		"-f":        "jobs -- '-f'",
	} {
		require.Equal(t, want, fsm.GroupArguments("jobs", name))
	}
	require.Equal(t, "weir group drain --cancel jobs a", fsm.NodeName("jobs/a").EndDrainCommand())
	require.Equal(t, "weir node clear n1", fsm.NodeName("n1").EndDrainCommand())
}

func textOf(e fsm.Explanation) string {
	lines := []string{e.Subject}
	for _, line := range e.Lines {
		lines = append(lines, line.Text)
	}
	return strings.Join(lines, "\n")
}

package logcodec_test

import (
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// configureChangefeed sets every field that level 4 appends to the rows of a changefeed and of its tables.
func (l *levelLog) configureChangefeed() {
	id := l.apply(fsm.Level4, &fsm.CreateChangefeed{
		Name: "scoped", Source: "wal2json:/scoped", Sink: "sqlite:/scoped", SinkFenced: true, Start: fsm.At(300),
		Scope: fsm.Scope{Include: "public.*", Exclude: "public.tmp*"}, Placement: fsm.PlacementRules{SpreadBy: "rack"},
	}).ChangefeedID
	l.apply(fsm.Level1, &fsm.PauseChangefeed{Name: "scoped"})
	feed, _ := l.state.ChangefeedByID(id)
	l.apply(fsm.Level4, &fsm.ReplaceSink{Update: fsm.UpdateChangefeed{Name: "scoped"}, Sink: "sqlite:/replaced", StatusAt: feed.StatusAt})
	l.apply(fsm.Level4, &fsm.ResumeChangefeed{Name: "scoped", HasFrom: true, From: fsm.Position{TS: 310}, Recopy: true})
	l.apply(fsm.Level4, &fsm.AddTables{
		Changefeed: "scoped", Start: fsm.At(320), Tables: []fsm.TableSpec{{Schema: "sales", Name: "late"}}, Scope: fsm.Scope{Include: "sales.*"},
	})
	feed, _ = l.state.ChangefeedByID(id)
	table, _ := l.state.TableNamed(feed, "sales", "late")
	require.NotZero(l.t, table.Start)
	require.NotZero(l.t, table.Origin)

	l.apply(fsm.Level4, &fsm.ScheduleVerification{Name: "scoped", EveryMS: 60_000})
	l.apply(fsm.Level4, &fsm.RecordComparison{Table: table.ID, Differs: true, BeganAt: 20})
	l.apply(fsm.Level4, &fsm.FinishVerification{ID: id, NotCompared: 2})
	l.apply(fsm.Level4, &fsm.SetLagThreshold{Name: "scoped", ThresholdMS: 45_000})
	l.apply(fsm.Level4, &fsm.ConfigureNode{Node: "n1", SetLabels: "zone=a", RemoveLabels: []string{"rack"}, Weight: 250})
	l.apply(fsm.Level4, &fsm.SetPlacement{Changefeed: "scoped", Rules: fsm.PlacementRules{Require: "zone=a", SpreadBy: "rack"}})
	l.apply(fsm.Level4, &fsm.PinDispatcher{Dispatcher: feed.Trigger, Node: "n1"})
}

// configureCluster leaves a revocation and a scheduling policy.
func (l *levelLog) configureCluster() {
	l.apply(fsm.Level4, &fsm.RevokeNames{Names: []string{"ann.operator", "bob.operator"}, Why: "lost laptop", Caller: "admin.operator"})
	l.apply(fsm.Level4, &fsm.UnrevokeNames{Names: []string{"bob.operator"}, Caller: "admin.operator"})
	l.apply(fsm.Level4, &fsm.UpdatePolicy{Settings: []fsm.PolicySetting{
		{Name: "balance_off", Value: 1},
		{Name: "spread_changefeeds", Value: 1},
		{Name: "moves_per_minute", Value: 12},
		{Name: "pack_rows_per_second", Value: 500},
	}})
}

// runGroups leaves a paused group with a count, one that is being removed, and one whose named shards are running, failed, parked
// and being dropped.
func (l *levelLog) runGroups() {
	l.apply(fsm.Level4, &fsm.CreateGroup{Name: "counted", Count: 2})
	l.apply(fsm.Level4, &fsm.PauseGroup{Name: "counted"})
	l.apply(fsm.Level4, &fsm.ResumeGroup{Name: "counted"})
	l.apply(fsm.Level4, &fsm.PauseGroup{Name: "counted"})

	l.apply(fsm.Level4, &fsm.CreateGroup{Name: "removed", Count: 1})
	l.reportShard("removed", "0", l.join("removed", "w1"), fsm.PlacementReport{What: fsm.ReportRunning})
	l.apply(fsm.Level4, &fsm.RemoveGroup{Name: "removed"})

	l.apply(fsm.Level4, &fsm.CreateGroup{
		Name: "named", Shards: []string{"running", "failed", "parked", "dropped"}, Placement: fsm.PlacementRules{SpreadBy: "rack"},
	})
	l.apply(fsm.Level4, &fsm.UpdateGroup{Name: "named", Placement: fsm.PlacementRules{Require: "zone=b", SpreadBy: "rack"}})
	worker := l.join("named", "w1")
	l.reportShard("named", "running", worker, fsm.PlacementReport{What: fsm.ReportRunning})
	l.reportShard("named", "dropped", worker, fsm.PlacementReport{What: fsm.ReportRunning})
	l.reportShard("named", "failed", worker, fsm.PlacementReport{What: fsm.ReportStartFailed, Reason: "HANDLER_ERROR", Detail: "timeout"})
	parked := l.reportShard("named", "parked", worker, fsm.PlacementReport{
		What: fsm.ReportStopped, Fatal: true, Reason: "HANDLER_ERROR", Detail: "bad row",
	})
	require.True(l.t, parked.IsParked())
	l.apply(fsm.Level4, &fsm.ResumeGroup{Name: "named", Shards: []string{"running"}})
	l.apply(fsm.Level4, &fsm.ChangeShards{Group: "named", Add: []string{"zürich"}, Remove: []string{"dropped"}})

	gone := l.join("named", "w2")
	l.apply(fsm.Level1, &fsm.Goodbye{Node: gone.Name, Incarnation: gone.Incarnation})
	l.apply(fsm.Level4, &fsm.RemoveNode{Node: gone.Name})
}

func (l *levelLog) join(group, worker string) fsm.Node {
	name := fsm.WorkerName(group, worker)
	l.apply(fsm.Level4, &fsm.RegisterNode{
		Node: name, Group: group, Address: worker + ":8080", LeaseMS: 10_000, ClockClass: 1, Protocol: 1,
		Declared: fsm.NodeSettings{Labels: "zone=b", Weight: 50},
	})
	node, _ := l.state.Node(name)
	return node
}

// reportShard places a shard on a worker, applies the worker's report, and returns the shard's row.
func (l *levelLog) reportShard(groupName, name string, worker fsm.Node, report fsm.PlacementReport) fsm.Table {
	group, _ := l.state.Group(groupName)
	_, row, _ := l.state.Shard(group, name)
	report.Dispatcher = row.ID
	report.Epoch = l.apply(fsm.Level1, &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: worker.Name}).Epoch
	l.apply(fsm.Level1, &fsm.ReportPlacements{Node: worker.Name, Incarnation: worker.Incarnation, Reports: []fsm.PlacementReport{report}})
	shard, _, _ := l.state.Shard(group, name)
	return shard.Table
}

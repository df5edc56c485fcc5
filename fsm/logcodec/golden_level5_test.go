package logcodec_test

import (
	"reflect"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// requireSet checks that the named fields of a struct are set, because the snapshot pins only the encoding of those.
func (l *levelLog) requireSet(row any, fields ...string) {
	for _, field := range fields {
		require.False(l.t, reflect.ValueOf(row).FieldByName(field).IsZero(), "%s of %+v", field, row)
	}
}

func (l *levelLog) joinResizable(group, worker string, warmUpMS uint32) fsm.Node {
	name := fsm.WorkerName(group, worker)
	l.apply(fsm.Level5, &fsm.RegisterNode{
		Node: name, Group: group, LeaseMS: 10_000, ClockClass: 1, Protocol: 1, BootID: "boot", WarmUpMS: warmUpMS, Resizable: true,
	})
	node, _ := l.state.Node(name)
	return node
}

// crashWorkers leaves a group with a limit, a run of crashed workers, an isolated shard, and records of how long that shard ran.
func (l *levelLog) crashWorkers() {
	l.apply(fsm.Level5, &fsm.CreateGroup{Name: "crashing", Count: 1, MaxPerWorker: 3})
	l.apply(fsm.Level5, &fsm.UpdateGroup{Name: "crashing", MaxPerWorker: 9})
	l.apply(fsm.Level1, &fsm.Tick{})
	for _, hasShard := range []bool{true, true, true, true, false} {
		worker := l.joinResizable("crashing", "w1", 0)
		if hasShard {
			l.reportShard("crashing", "0", worker, fsm.PlacementReport{What: fsm.ReportRunning})
		}
		l.apply(fsm.Level1, &fsm.Tick{ElapsedMS: 900})
		l.apply(fsm.Level1, &fsm.ReportExit{Node: worker.Name, BootID: "boot", Exit: fsm.Exit{Incarnation: worker.Incarnation, WaitedMS: 200}})
	}
	if l.level > fsm.Level5 { // later levels record losses instead
		return
	}
	group, _ := l.state.Group("crashing")
	shard, _, _ := l.state.Shard(group, "0")
	l.requireSet(group.WorkerCrashes, "Count", "LifeMS", "FirstMS", "LastMS", "IdleMS", "Idle", "Alike", "TypicalMS", "Last")
	l.requireSet(shard.Crashes, "Count", "Suspects", "SingledOut", "RanMS", "ProofMS")
}

// resizeGroup leaves a resize in which one shard has been split, and the split of another is warming, as is a move of a third.
func (l *levelLog) resizeGroup() {
	l.apply(fsm.Level5, &fsm.CreateGroup{Name: "resized", Count: 3})
	cold, warm := l.joinResizable("resized", "cold", 0), l.joinResizable("resized", "warm", 15_000)
	group, _ := l.state.Group("resized")
	var rows []fsm.Dispatcher
	for _, name := range []string{"0", "1", "2"} {
		l.reportShard("resized", name, cold, fsm.PlacementReport{What: fsm.ReportRunning})
		_, row, _ := l.state.Shard(group, name)
		rows = append(rows, row)
	}
	report := func(from fsm.Node, what fsm.ReportKind, id fsm.DispatcherID, epoch fsm.Epoch) {
		l.apply(fsm.Level5, &fsm.ReportPlacements{Node: from.Name, Incarnation: from.Incarnation, Reports: []fsm.PlacementReport{{
			Dispatcher: id, Epoch: epoch, What: what,
		}}})
	}
	l.apply(fsm.Level5, &fsm.ResizeGroup{Name: "resized", Count: 6, Auto: fsm.AutoResize{MinCount: 4, MaxCount: 48, SplitRate: 1000, MergeRate: 70}})
	l.apply(fsm.Level5, &fsm.Reshard{Sources: []fsm.DispatcherID{rows[0].ID}, Count: 6})
	report(cold, fsm.ReportStopped, rows[0].ID, rows[0].Epoch)

	l.apply(fsm.Level5, &fsm.Reshard{Sources: []fsm.DispatcherID{rows[1].ID}, Count: 6, Targets: []fsm.NodeName{warm.Name, warm.Name}})
	row, _ := l.state.Dispatcher(rows[1].ID)
	split, _ := l.state.Operator(row.Slot)
	report(warm, fsm.ReportWarm, split.Children[0].Dispatcher, fsm.Epoch(split.ID))
	l.apply(fsm.Level1, &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: rows[2].ID, From: cold.Name, To: warm.Name})

	group, _ = l.state.Group("resized")
	child, _, _ := l.state.Shard(group, "3")
	split, _ = l.state.Operator(split.ID)
	l.requireSet(group.Resizing, "Count", "Left", "ChangedMS", "Auto")
	l.requireSet(child.Descent, "Count", "Predecessors")
	l.requireSet(split, "Warming", "Count", "Children")
}

// identifyTables leaves a changefeed with ids, stamps and outsiders, and an open barrier with traces.
func (l *levelLog) identifyTables() {
	public := func(name string) fsm.TableRef { return fsm.TableRef{Schema: "public", Name: name} }
	id := l.apply(fsm.Level5, &fsm.CreateChangefeed{
		Name: "identified", Source: "postgres://db1/identified", Sink: "sqlite:/identified", SinkFenced: true, Start: fsm.At(400),
		Scope: fsm.Scope{Include: "public.p*"}, Tables: []fsm.TableSpec{{Schema: "public", Name: "named"}},
	}).ChangefeedID
	feed, _ := l.state.ChangefeedByID(id)
	table, _ := l.state.TableNamed(feed, "public", "named")
	l.apply(fsm.Level5, &fsm.ReconcileTables{ID: id, Run: feed.Run, AsOf: fsm.At(401), Origin: "restored", Forget: true})
	l.apply(fsm.Level5, &fsm.ReconcileTables{
		ID: id, Run: feed.Run, AsOf: fsm.At(402), Origin: "origin", Surveyed: true, Scope: feed.Scope, Source: feed.Source,
		Bind: []fsm.TableBinding{{Table: table.ID, ID: 16_401}}, Displace: []fsm.TableID{table.ID},
		Join: []fsm.TableMove{{ID: 16_402, From: public("earlier"), To: public("p1")}},
		Outsiders: []fsm.Outsider{
			{ID: 16_403, Standing: fsm.LeftOut},
			{ID: 16_404, Standing: fsm.Undecided, Name: public("p2")},
			{ID: 16_405, Standing: fsm.Successor, Name: public("p3")},
			{ID: 16_406, Standing: fsm.Evicted},
			{ID: 16_407, Standing: fsm.EvictedNamed},
		},
	})
	l.apply(fsm.Level5, &fsm.RecordStamps{ID: id, Run: feed.Run, Cursor: "cursor", RepairedAt: fsm.At(403), Stamps: []fsm.TableStamp{{
		Table: table.ID, Stamp: fsm.Stamp{File: 11, ReplicaFile: 12, Spelling: 13, Unlogged: 14, Filled: true},
	}}})

	node, _ := l.state.Node("n1")
	epoch := l.apply(fsm.Level1, &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: feed.Trigger, To: node.Name}).Epoch
	l.apply(fsm.Level1, &fsm.ReportPlacements{Node: node.Name, Incarnation: node.Incarnation, Reports: []fsm.PlacementReport{{
		Dispatcher: feed.Trigger, Epoch: epoch, What: fsm.ReportRunning,
	}}})
	key := fsm.BarrierKey{Changefeed: id, Run: feed.Run, At: fsm.Position{TS: 410, Stage: fsm.StageDDL}}
	l.apply(fsm.Level5, &fsm.ReportBarrier{Node: node.Name, Incarnation: node.Incarnation, Reports: []fsm.BarrierReport{{
		Key: key, Pairs: []fsm.Pair{{Dispatcher: feed.Trigger, Epoch: epoch}}, What: fsm.BarrierReportWaiting, Earlier: feed.Start,
		Spec: fsm.BarrierSpec{
			Influence: fsm.InfluenceTables, Trigger: true, Tables: []fsm.TableRef{public("named"), public("renamed"), public("p2")},
			Traces: []fsm.TableTrace{{ID: 16_401, From: 1, To: 2}, {ID: 16_404, From: 3, To: 3, Observed: true}},
		},
	}}})

	feed, _ = l.state.ChangefeedByID(id)
	table, _ = l.state.Table(table.ID)
	barrier, _ := l.state.Barrier(key)
	l.requireSet(feed.Catalog, "Origin", "Surveyed", "Outsiders", "Cursor", "RepairedAt")
	l.requireSet(table.Identity, "ID", "Named", "Displaced", "Stamp")
	l.requireSet(barrier.Spec, "Traces")
}

package cost

import (
	"bytes"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// workload prepares a state, and returns a command of size n or one that affects n rows.
type workload struct {
	name string
	// limit is the n at which the command nearly fills a log entry, or reaches a limit of its own. It is zero if the command has
	// a fixed size and affects a fixed number of rows.
	limit   int
	prepare func(w *world, n int) fsm.Command
}

// manyRows is the n of commands whose own size is fixed.
const manyRows = 8_000

func workloads() []workload {
	return slices.Concat(tableWorkloads(), changefeedWorkloads(), operatorWorkloads(), nodeWorkloads(), barrierWorkloads(),
		openBarrierWorkloads(), clusterWorkloads(), groupWorkloads(), groupBarrierWorkloads())
}

func tableWorkloads() []workload {
	return []workload{
		{"create-tables", 46_000, func(_ *world, n int) fsm.Command { return creation(n) }},
		{"create-named-tables", 24_000, func(_ *world, n int) fsm.Command { return withNames(n) }},
		{"create-wildcards", 13_000, func(_ *world, n int) fsm.Command {
			create := creation(n)
			create.Scope = fsm.Scope{Include: patterns("*.*%06d*", n), Exclude: patterns("s.t*x%06d", n)}
			return create
		}},
		{"create-split-keys", 64_000, func(_ *world, n int) fsm.Command {
			create := creation(1)
			create.Tables[0].SplitKeys = times(n, func(i int) string { return name("k", i) })
			return create
		}},
		{"reserve-tables", 46_000, func(_ *world, n int) fsm.Command { return &fsm.ReserveChangefeed{Create: *creation(n)} }},
		{"commit-tables", 24_000, func(w *world, n int) fsm.Command {
			id := w.apply(&fsm.ReserveChangefeed{Create: *creation(0)}).Facts.ChangefeedID
			return &fsm.CommitChangefeed{ID: id, Create: *withNames(n)}
		}},
		{"add-tables-outside-the-scope", 46_000, func(w *world, n int) fsm.Command {
			w.apply(withNames(n))
			return &fsm.AddTables{Changefeed: "f", Tables: specs("u", n)}
		}},
		{"reconcile-tables", 11_000, func(w *world, n int) fsm.Command {
			w.apply(creation(n))
			command := &fsm.ReconcileTables{ID: w.feed().ID, Run: w.feed().Run, AsOf: fsm.At(11), Surveyed: true, Source: w.feed().Source}
			w.apply(command)
			for i, ref := range refs("u", n) {
				command.Bind = append(command.Bind, fsm.TableBinding{Table: fsm.TableID(i + 1), ID: fsm.SourceID(i + 1)})
				command.Join = append(command.Join, fsm.TableMove{ID: fsm.SourceID(n + i + 1), To: ref})
				command.Outsiders = append(command.Outsiders, fsm.Outsider{ID: fsm.SourceID(3*n - i), Standing: fsm.LeftOut})
			}
			return command
		}},
		{"record-stamps", 46_000, func(w *world, n int) fsm.Command {
			w.apply(creation(n))
			return &fsm.RecordStamps{ID: w.feed().ID, Run: w.feed().Run, Stamps: times(n, func(i int) fsm.TableStamp {
				return fsm.TableStamp{Table: fsm.TableID(i + 1), Stamp: fsm.Stamp{File: 1}}
			})}
		}},
		{"drop-named-tables", 46_000, func(w *world, n int) fsm.Command {
			w.apply(withNames(n))
			return &fsm.DropTables{Changefeed: "f", Tables: refs("t", n)}
		}},
	}
}

func changefeedWorkloads() []workload {
	onRunning := func(command fsm.Command) func(*world, int) fsm.Command {
		return func(w *world, n int) fsm.Command {
			w.run(creation(n))
			return command
		}
	}
	onPaused := func(command fsm.Command) func(*world, int) fsm.Command {
		return func(w *world, n int) fsm.Command {
			w.paused(n)
			return command
		}
	}
	return []workload{
		{"pause", manyRows, onRunning(&fsm.PauseChangefeed{Name: "f"})},
		{"remove", manyRows, onPaused(&fsm.RemoveChangefeed{Name: "f"})},
		{"abandon", manyRows, onPaused(&fsm.AbandonChangefeed{Name: "f"})},
		{"rewind", manyRows, onPaused(&fsm.ResumeChangefeed{Name: "f", HasFrom: true, From: fsm.At(5), Force: true})},
		{"update", manyRows, onPaused(&fsm.UpdateChangefeed{Name: "f", HasSyncPoints: true, SyncPointEvery: 7})},
		{"unschedule-verification", manyRows, onPaused(&fsm.ScheduleVerification{Name: "f"})},
		{"restore", manyRows, onRunning(&fsm.BeginGeneration{Generation: 2, Cluster: "c", Why: fsm.GenerationRestore})},
		{"replace-sink", manyRows, func(w *world, n int) fsm.Command {
			w.paused(n)
			return &fsm.ReplaceSink{Update: fsm.UpdateChangefeed{Name: "f"}, Sink: "x:z", StatusAt: w.feed().StatusAt}
		}},
		{"record-comparison", 0, onPaused(&fsm.RecordComparison{Table: 1, Differs: true})},
		{"finish-verification", 0, onPaused(&fsm.FinishVerification{ID: 1})},
		{"set-lag-threshold", 0, onRunning(&fsm.SetLagThreshold{Name: "f", ThresholdMS: 5000})},
		{"set-placement", 0, onRunning(&fsm.SetPlacement{Changefeed: "f", Rules: fsm.PlacementRules{Require: "zone=a"}})},
		{"pin", 0, onRunning(&fsm.PinDispatcher{Dispatcher: 1, Node: "n2"})},
		{"advance-cleanup", 0, func(w *world, _ int) fsm.Command {
			w.apply(&fsm.ReserveChangefeed{Create: *creation(0)})
			return &fsm.AdvanceCleanup{ID: 1, Step: fsm.CleanupAbort}
		}},
	}
}

func operatorWorkloads() []workload {
	keys := func(n int) []string { return times(n-1, func(i int) string { return name("k", i) }) }
	return []workload{
		{"split", 256, func(w *world, n int) fsm.Command {
			w.run(creation(1))
			return &fsm.AdmitOperator{Op: fsm.OpSplit, Dispatcher: 1, SplitKeys: keys(n), Targets: slices.Repeat([]fsm.NodeName{"n2"}, n)}
		}},
		{"merge", 256, func(w *world, n int) fsm.Command {
			create := creation(1)
			create.Tables[0].SplitKeys = keys(n)
			w.run(create)
			return &fsm.AdmitOperator{Op: fsm.OpMerge, Sources: times(n, func(i int) fsm.DispatcherID { return fsm.DispatcherID(n - i) })}
		}},
		{"admit-many", 256, func(w *world, n int) fsm.Command {
			w.run(creation(n))
			return &fsm.AdmitMany{AllOrNothing: true, Items: times(n, func(i int) fsm.AdmitOperator {
				return fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: fsm.DispatcherID(i + 1), From: "n1", To: "n2"}
			})}
		}},
		{"cancel", 0, func(w *world, n int) fsm.Command {
			w.start(creation(n))
			row, _ := w.state.Dispatcher(1)
			return &fsm.CancelOperator{Op: row.Slot}
		}},
		{"report-running", 30_000, func(w *world, n int) fsm.Command {
			w.start(creation(n))
			return w.reportAll(fsm.ReportRunning)
		}},
		{"report-stopped-during-a-removal", 30_000, func(w *world, n int) fsm.Command {
			w.run(creation(n))
			w.apply(&fsm.RemoveChangefeed{Name: "f"})
			return w.reportAll(fsm.ReportStopped)
		}},
	}
}

func nodeWorkloads() []workload {
	return []workload{
		{"tick", 9_000, func(w *world, n int) fsm.Command { // max_nodes is 10,000
			for i := range n {
				w.apply(registration(name("n", i)))
			}
			return &fsm.Tick{Base: w.n1, Bits: bytes.Repeat([]byte{0xff}, n/8)}
		}},
		{"checkpoint", 9_000, func(w *world, n int) fsm.Command {
			w.apply(creation(n - 1))
			return &fsm.AdvanceCheckpoint{Changefeed: 1, Run: w.feed().Run, To: fsm.At(11), Nodes: times(n, w.runOnOwnNode)}
		}},
		{"goodbye", 30_000, func(w *world, n int) fsm.Command {
			w.run(creation(n))
			return &fsm.Goodbye{Node: "n1", Incarnation: w.n1, Stopped: w.positions()}
		}},
		{"expire", manyRows, func(w *world, n int) fsm.Command {
			w.run(creation(n))
			node, _ := w.state.Node("n1")
			return &fsm.ExpireNode{Node: "n1", Incarnation: w.n1, ExpectTick: node.LastTick}
		}},
		{"report-exit", manyRows, func(w *world, n int) fsm.Command {
			w.run(creation(n))
			return &fsm.ReportExit{Node: "n1", BootID: "b", Exit: fsm.Exit{Incarnation: w.n1}}
		}},
		{"register-as-successor", manyRows, func(w *world, n int) fsm.Command {
			w.run(creation(n))
			successor := registration("n1")
			successor.Gone.Incarnation = w.n1
			return successor
		}},
		{"fence", 0, fixed(&fsm.FenceNode{Node: "n1", Why: strings.Repeat("x", 1024)})},
		{"start-drain", 0, fixed(&fsm.StartDrain{Node: "n1"})},
		{"configure-node", fsm.MaxLabels, func(_ *world, n int) fsm.Command {
			return &fsm.ConfigureNode{Node: "n1", SetLabels: "zone=a", RemoveLabels: times(n, func(i int) string { return name("k", i) })}
		}},
		{"remove-node", manyRows, func(w *world, n int) fsm.Command {
			w.apply(creation(n))
			for i := range n {
				w.apply(&fsm.PinDispatcher{Dispatcher: fsm.DispatcherID(i + 1), Node: "n1"})
			}
			w.apply(&fsm.Goodbye{Node: "n1", Incarnation: w.n1})
			return &fsm.RemoveNode{Node: "n1"}
		}},
		{"clear-drain", 0, fixed(&fsm.StartDrain{Node: "n1"}, &fsm.ClearDrain{Node: "n1"})},
		{"confirm-drain", 0, func(w *world, _ int) fsm.Command {
			w.apply(&fsm.StartDrain{Node: "n1"})
			return &fsm.ConfirmDrain{Node: "n1", Incarnation: w.n1}
		}},
	}
}

// runOnOwnNode runs dispatcher i+1 on a new node.
func (w *world) runOnOwnNode(i int) fsm.NodeMinimum {
	node := w.apply(registration(name("n", i))).Facts
	op := w.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: fsm.DispatcherID(i + 1), To: node.Node}).Facts
	w.apply(&fsm.ReportPlacements{Node: node.Node, Incarnation: node.Incarnation, Reports: []fsm.PlacementReport{
		{Dispatcher: op.Dispatcher, Epoch: op.Epoch, What: fsm.ReportRunning},
	}})
	return fsm.NodeMinimum{Incarnation: node.Incarnation, SetHash: fsm.PairHash(op.Dispatcher, op.Epoch), Minimum: fsm.At(11)}
}

// barrierWorkloads have one barrier that names n tables.
func barrierWorkloads() []workload {
	reached := func(w *world, n int, spec fsm.BarrierSpec) {
		w.run(withNames(n))
		w.apply(w.waitingAtOne(n+1, spec))
	}
	return []workload{
		{"wait-at-a-migration", 11_000, func(w *world, n int) fsm.Command {
			w.run(creation(n))
			return w.waitingAtOne(n+1, migration(n))
		}},
		{"wait-with-all-placements", 50_000, func(w *world, n int) fsm.Command {
			w.run(creation(n))
			_, hash := w.state.RunningSet(1, w.n1)
			spec := fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: refs("t", n)}
			return w.barrierReports(fsm.BarrierReport{Key: w.key(20), What: fsm.BarrierReportWaiting, All: true, SetHash: hash, Spec: spec})
		}},
		{"write-a-migration", 11_000, func(w *world, n int) fsm.Command {
			reached(w, n, migration(n))
			return w.barrierReports(w.byTrigger(fsm.BarrierReportWritten))
		}},
		{"write-a-migration-with-traces", 11_000, func(w *world, n int) fsm.Command {
			spec := fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: slices.Concat(refs("t", n), refs("r", n), refs("u", n)), Trigger: true}
			for i := range uint32(n) { // each table is renamed, and one that was not selected takes its name
				spec.Traces = append(spec.Traces, fsm.TableTrace{ID: fsm.SourceID(2*i + 1), From: i + 1, To: uint32(n) + i + 1},
					fsm.TableTrace{ID: fsm.SourceID(2*i + 2), From: 2*uint32(n) + i + 1, To: i + 1})
			}
			reached(w, n, spec)
			return w.barrierReports(w.byTrigger(fsm.BarrierReportWritten))
		}},
		{"repeat-a-report", 11_000, func(w *world, n int) fsm.Command {
			reached(w, n, migration(n))
			report := w.byTrigger(fsm.BarrierReportNotBegun)
			report.Pairs = slices.Repeat(report.Pairs, n)
			return w.barrierReports(report)
		}},
		{"decide-a-migration", 11_000, func(w *world, n int) fsm.Command {
			reached(w, n, migration(n))
			w.apply(w.barrierReports(w.byTrigger(fsm.BarrierReportUnknown)))
			w.apply(w.reportAll(fsm.ReportStopped))
			return &fsm.DecideBarrier{Key: w.key(20), Permission: 1, Decision: fsm.DecideWritten}
		}},
		{"pass-a-barrier", 24_000, func(w *world, n int) fsm.Command {
			reached(w, n, fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: refs("t", n), Trigger: true})
			w.apply(w.barrierReports(w.byTrigger(fsm.BarrierReportWritten)))
			pairs := times(n, func(i int) fsm.Pair { return w.pair(i + 1) })
			return w.barrierReports(fsm.BarrierReport{Key: w.key(20), What: fsm.BarrierReportPassed, Pairs: pairs})
		}},
		{"add-tables-during-a-migration", 11_000, func(w *world, n int) fsm.Command {
			reached(w, n, migration(n))
			return &fsm.AddTables{Changefeed: "f", Tables: specs("v", n)}
		}},
	}
}

// openBarrierWorkloads have n barriers that name one table each.
func openBarrierWorkloads() []workload {
	opened := func(command func(*world, int) fsm.Command) func(*world, int) fsm.Command {
		return func(w *world, n int) fsm.Command {
			w.run(creation(n))
			w.apply(&fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: "keep_barriers", Value: 10}}})
			w.apply(w.atOwnBarriers(n, fsm.BarrierReportWaiting))
			return command(w, n)
		}
	}
	const limit = 11_000
	return []workload{
		{"open-many-barriers", limit, func(w *world, n int) fsm.Command {
			w.run(creation(n))
			return w.atOwnBarriers(n, fsm.BarrierReportWaiting)
		}},
		{"write-many-barriers", limit, opened(func(w *world, n int) fsm.Command { return w.atOwnBarriers(n, fsm.BarrierReportWritten) })},
		{"stop-at-many-barriers", limit, opened(func(w *world, _ int) fsm.Command { return w.reportAll(fsm.ReportStopped) })},
		{"drop-at-many-barriers", limit, opened(func(_ *world, n int) fsm.Command {
			return &fsm.DropTables{Changefeed: "f", Tables: refs("t", n)}
		})},
		{"add-at-many-barriers", limit, opened(func(_ *world, n int) fsm.Command {
			return &fsm.AddTables{Changefeed: "f", Tables: specs("u", n)}
		})},
	}
}

// fixed applies all the commands but the last, which it returns.
func fixed(commands ...fsm.Command) func(*world, int) fsm.Command {
	return func(w *world, _ int) fsm.Command {
		for _, command := range commands[:len(commands)-1] {
			w.apply(command)
		}
		return commands[len(commands)-1]
	}
}

func clusterWorkloads() []workload {
	names := func(n int) []string { return times(n, func(i int) string { return name("n", i) + ".agent.weir" }) }
	return []workload{
		{"update-policy", 47_000, func(_ *world, n int) fsm.Command {
			return &fsm.UpdatePolicy{Settings: slices.Repeat([]fsm.PolicySetting{{Name: "max_nodes", Value: 9}}, n)}
		}},
		{"revoke", 256, func(_ *world, n int) fsm.Command { return &fsm.RevokeNames{Names: names(n)} }},
		{"unrevoke", 256, func(w *world, n int) fsm.Command {
			w.apply(&fsm.RevokeNames{Names: names(n)})
			return &fsm.UnrevokeNames{Names: names(n)}
		}},
		{"raise-level", manyRows, func(w *world, n int) fsm.Command {
			w.state = fsm.New()
			w.apply(&fsm.BeginTerm{Server: "s1"})
			w.apply(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap})
			w.apply(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.HighestLevel})
			w.apply(creation(n))
			return &fsm.SetFeatureLevel{Level: fsm.HighestLevel}
		}},
		{"begin-term", 0, fixed(&fsm.BeginTerm{Server: "s1"})},
		{"announce", 0, fixed(&fsm.AnnounceServer{Server: "s2", HighestLevel: fsm.HighestLevel})},
		{"join", 0, fixed(&fsm.JoinServer{Server: "s2", Address: "a", RaftAddress: "r", Directory: "d", HighestLevel: fsm.HighestLevel})},
		{"remove-server", 0, fixed(&fsm.RemoveServer{Server: "s1"})},
		{"set-policy", 0, fixed(&fsm.SetPolicy{Policy: fsm.DefaultPolicy()})},
		{"record-verdict", 0, fixed(&fsm.RecordVerdict{Reason: fsm.Accepted})},
	}
}

func groupWorkloads() []workload {
	const most = fsm.MaxShardsPerCommand
	names := func(prefix string, n int) []string { return times(n, func(i int) string { return name(prefix, i) }) }
	resizable := func(w *world, n int) {
		worker := registration("g/a")
		worker.Group, worker.Resizable = "g", true
		w.apply(worker)
		w.apply(&fsm.CreateGroup{Name: "g", Count: uint32(n)})
	}
	onPlaced := func(command func(n int) fsm.Command) func(*world, int) fsm.Command {
		return func(w *world, n int) fsm.Command {
			worker := registration("g/a")
			worker.Group = "g"
			w.apply(worker)
			w.apply(&fsm.CreateGroup{Name: "g", Shards: names("s", n)})
			for id := range n {
				w.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: fsm.DispatcherID(id + 1), To: worker.Node})
			}
			return command(n)
		}
	}
	return []workload{
		{"create-group", most, func(_ *world, n int) fsm.Command { return &fsm.CreateGroup{Name: "g", Count: uint32(n)} }},
		{"change-shards", most / 2, onPlaced(func(n int) fsm.Command {
			return &fsm.ChangeShards{Group: "g", Add: names("t", n), Remove: names("s", n)}
		})},
		{"resize-group", most, func(w *world, n int) fsm.Command {
			resizable(w, n)
			w.apply(&fsm.PauseGroup{Name: "g"})
			return &fsm.ResizeGroup{Name: "g", Count: uint32(n - 1)}
		}},
		{"reshard", 256, func(w *world, n int) fsm.Command {
			resizable(w, n)
			return &fsm.Reshard{Sources: times(n, func(i int) fsm.DispatcherID { return fsm.DispatcherID(i + 1) }), Count: uint32(n - 1)}
		}},
		{"hand-over", 0, func(w *world, _ int) fsm.Command {
			onPlaced(func(int) fsm.Command { return nil })(w, 1)
			row, _ := w.state.Dispatcher(1)
			return &fsm.HandOver{Op: row.Slot}
		}},
		{"record-cursors", most, onPlaced(func(n int) fsm.Command {
			return &fsm.RecordCursors{Shards: times(n, func(i int) fsm.ShardCursors {
				return fsm.ShardCursors{Dispatcher: fsm.DispatcherID(i + 1), Cursors: "mysql.c=1"}
			})}
		})},
		{"update-group", 0, onPlaced(func(int) fsm.Command { return &fsm.UpdateGroup{Name: "g"} })},
		{"pause-group", manyRows, onPlaced(func(int) fsm.Command { return &fsm.PauseGroup{Name: "g"} })},
		{"resume-shards", most, onPlaced(func(n int) fsm.Command { return &fsm.ResumeGroup{Name: "g", Shards: names("s", n)} })},
		{"remove-group", manyRows, onPlaced(func(int) fsm.Command { return &fsm.RemoveGroup{Name: "g"} })},
	}
}

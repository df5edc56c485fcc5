package fsm_test

import (
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// groupLog mixes the commands of level 4, and the life cycle of workers and shards, into an upgradedLog. The digest of level 4
// is computed from it, so it must keep making the same picks in the same order.
type groupLog struct {
	*upgradedLog
	state *fsm.State
}

const level4UpgradeIndex = 300

// newGroupLog returns a log that starts at level 4, or is upgraded with the state that level 1 or level 3 has left.
func newGroupLog(seed uint64) *groupLog {
	log := []*upgradedLog{
		newUpgradedLog(seed, fsm.Level4, 1),
		newUpgradedLog(seed, fsm.Level4, level4UpgradeIndex),
		newUpgradedLog(seed, fsm.Level3, 1),
	}[seed%3]
	return &groupLog{upgradedLog: log, state: log.random.State()}
}

func (l *groupLog) next() fsm.Entry {
	meta := l.state.Meta()
	if meta.Index == level4UpgradeIndex {
		l.level = fsm.Level4
		var announcements []fsm.Command // servers that have joined at level 3 would prevent the upgrade
		for server := range l.state.Servers() {
			announcements = append(announcements, &fsm.AnnounceServer{Server: server.ID, HighestLevel: fsm.Level4})
		}
		return l.apply(append(announcements, &fsm.SetFeatureLevel{Level: fsm.Level4})...)
	}
	if meta.Level < fsm.Level4 || l.pick(4) == 0 {
		return l.upgradedLog.next()
	}
	generate := oneOf(l, l.groupCommand, l.workerCommand, l.shardCommand, l.shardCommand, l.shardCommand, l.otherCommand)
	return l.apply(generate())
}

func (l *groupLog) apply(commands ...fsm.Command) fsm.Entry {
	meta := l.state.Meta()
	e := fsm.Entry{Index: meta.Index + 1, Term: meta.RaftTerm}
	for _, command := range commands {
		e.Proposals = append(e.Proposals, fsm.Proposal{
			Term: meta.Term, Level: meta.Level, WallMS: int64(1000 * meta.Index), By: "random", Command: command,
		})
	}
	l.state.Apply(e)
	return e
}

func oneOf[T any](l *groupLog, choices ...T) T {
	if len(choices) == 0 {
		var none T
		return none
	}
	return choices[l.pick(len(choices))]
}

// usually returns common nine times in ten, and otherwise one of rare.
func usually[T any](l *groupLog, common T, rare ...T) T {
	if l.pick(10) > 0 {
		return common
	}
	return oneOf(l, rare...)
}

// groupName sometimes returns the name of a changefeed, or an invalid one.
func (l *groupLog) groupName() string { return usually(l, oneOf(l, "g1", "g2"), "f1", "G", "g-") }

func (l *groupLog) shardNames() (names []string) {
	for range l.pick(3) {
		names = append(names, usually(l, oneOf(l, "a", "b", "c", "0"), "1", "a ", "\n", "zürich"))
	}
	return names
}

func (l *groupLog) rules() fsm.PlacementRules {
	return fsm.PlacementRules{Require: usually[fsm.Labels](l, "", "zone=a", "="), SpreadBy: oneOf(l, "", "zone")}
}

func (l *groupLog) groupCommand() fsm.Command {
	name := l.groupName()
	return usually[fsm.Command](l,
		oneOf[fsm.Command](l,
			&fsm.CreateGroup{Name: name, Count: usually[uint32](l, 3, 1, 100, 10_001), Shards: usually(l, nil, []string{"a"}), Placement: l.rules()},
			&fsm.CreateGroup{Name: name, Shards: l.shardNames(), Placement: l.rules()},
			&fsm.ChangeShards{Group: name, Add: l.shardNames()},
			&fsm.ChangeShards{Group: name, Add: l.shardNames(), Remove: l.shardNames()},
			&fsm.UpdateGroup{Name: name, Placement: l.rules()},
			&fsm.ResumeGroup{Name: name},
			&fsm.ResumeGroup{Name: name, Shards: l.shardNames()}),
		&fsm.PauseGroup{Name: name}, &fsm.PauseGroup{Name: name}, &fsm.RemoveGroup{Name: name}, &fsm.RemoveGroup{Name: name},
		// The commands of changefeeds must not find a group.
		&fsm.PauseChangefeed{Name: name}, &fsm.RemoveChangefeed{Name: name},
		&fsm.CreateChangefeed{Name: name, Source: "wal2json:/source", Sink: "sqlite:/" + name, SinkFenced: true})
}

func (l *groupLog) workerName(group string) fsm.NodeName {
	return fsm.WorkerName(group, oneOf(l, "w1", "w2"))
}

func (l *groupLog) workerCommand() fsm.Command {
	if l.state.Meta().Policy.MaxNodes < 12 { // the policy of randomLog leaves no room for workers
		return &fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: "max_nodes", Value: 12}, {Name: "max_dispatchers", Value: 80}}}
	}
	group := l.groupName()
	name := usually(l, l.workerName(group), "n1", "g1/", "g3/w1")
	n, _ := l.state.Node(name)
	register := &fsm.RegisterNode{
		Node: name, Group: usually(l, group, ""), Address: "host:80", LeaseMS: 2000, ClockClass: 1, Protocol: 1, BootID: "boot",
		LockDevice: 1, LockInode: 1,
		Declared: fsm.NodeSettings{Labels: oneOf[fsm.Labels](l, "", "zone=a", "zone=b"), Weight: oneOf[uint32](l, 0, 50)},
	}
	expire := &fsm.ExpireNode{Node: name, Incarnation: n.Incarnation, ExpectTick: n.LastTick}
	if n.Status != fsm.NodeStatusLive {
		return usually[fsm.Command](l, register, expire, expire, &fsm.RemoveNode{Node: name})
	}
	return oneOf[fsm.Command](l,
		register, expire,
		&fsm.Goodbye{Node: name, Incarnation: n.Incarnation},
		&fsm.ReportExit{Node: name, BootID: "boot", Exit: fsm.Exit{Incarnation: n.Incarnation, WaitedMS: 3}},
		usually[fsm.Command](l, &fsm.ClearDrain{Node: name}, &fsm.RemoveNode{Node: name}, &fsm.FenceNode{Node: name, Why: "random"}),
		oneOf[fsm.Command](l, &fsm.StartDrain{Node: name}, &fsm.ConfirmDrain{Node: name, Incarnation: n.Incarnation}),
		&fsm.ConfigureNode{Node: name, SetLabels: "zone=a", Weight: usually[uint32](l, 200, 1<<30)},
		&fsm.ConfigureNode{Node: name, RemoveLabels: []string{"zone"}})
}

// shardCommand usually takes a shard to its next phase. The shard may be one that is being removed.
func (l *groupLog) shardCommand() fsm.Command {
	group := oneOf(l, slices.Collect(l.state.Groups())...)
	shard := oneOf(l, slices.Collect(l.state.Tables(group.ID))...)
	row := oneOf(l, slices.Collect(l.state.DispatchersOfTable(shard.ID))...)
	if row.ID == 0 {
		return l.groupCommand()
	}
	to := usually(l, l.workerName(group.Name), "n1", "g1/w1")
	next := fsm.Command(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: to})
	switch {
	case shard.Dropping && l.pick(2) == 0: // the new shard is held until the old one has stopped
		next = &fsm.ChangeShards{Group: group.Name, Add: []string{shard.Name}}
	case row.Phase == fsm.Running && l.pick(2) == 0:
		next = &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: row.ID, FromAny: true, To: to}
	case row.Phase != fsm.Absent:
		next = l.shardReport(row)
	}
	return usually[fsm.Command](l, next,
		&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: row.ID},
		&fsm.AdmitOperator{Op: fsm.OpSplit, Dispatcher: row.ID, Spans: row.Span.Cut([]string{"m"})},
		&fsm.CancelOperator{Op: row.Slot},
		&fsm.ChangeShards{Group: group.Name, Remove: []string{shard.Name}},
		&fsm.PinDispatcher{Dispatcher: row.ID, Node: to},
		&fsm.PinDispatcher{Dispatcher: row.ID},
		&fsm.AdvanceCheckpoint{Changefeed: group.ID, Run: group.Run, To: fsm.At(10)})
}

func (l *groupLog) shardReport(row fsm.Dispatcher) fsm.Command {
	report := fsm.PlacementReport{What: fsm.ReportRunning}
	if row.Phase == fsm.Stopping {
		report.What = fsm.ReportStopped
	}
	if l.pick(3) == 0 {
		report = fsm.PlacementReport{
			What: usually(l, fsm.ReportStopped, fsm.ReportStartFailed), Fatal: l.pick(4) == 0,
			Reason: oneOf(l, "HANDLER_ERROR", "HANDLER_ERROR", "LEASE_LAPSED"), Detail: "random",
		}
	}
	report.Dispatcher, report.Epoch = row.ID, row.Epoch
	owner, _ := l.state.NodeOf(row.Incarnation)
	return &fsm.ReportPlacements{Node: owner.Name, Incarnation: owner.Incarnation, Reports: []fsm.PlacementReport{report}}
}

// otherCommand returns a command of level 4 that is meant for changefeeds or the cluster. It sometimes names a group instead.
func (l *groupLog) otherCommand() fsm.Command {
	feed := oneOf(l, slices.Collect(l.state.ChangefeedsAndGroups())...)
	table := oneOf(l, slices.Collect(l.state.Tables(feed.ID))...)
	row := oneOf(l, slices.Collect(l.state.DispatchersOfTable(table.ID))...)
	node, certificates := oneOf[fsm.NodeName](l, "n1", "n2", "n3"), []string{oneOf(l, "ann.operator", "bob.operator", "n1.agent")}
	scope := fsm.Scope{Include: usually[fsm.PatternList](l, "public.*", ""), Exclude: oneOf[fsm.PatternList](l, "", "public.t2")}
	tables := []fsm.TableSpec{{Schema: "public", Name: fmt.Sprintf("t%d", 1+l.pick(4))}}
	setting := oneOf(l, "balance_off", "spread_changefeeds", "moves_per_minute", "pack_rows_per_second")
	return oneOf[fsm.Command](l,
		&fsm.ReplaceSink{Update: fsm.UpdateChangefeed{Name: feed.Name}, Sink: oneOf(l, "sqlite:/sink0", "sqlite:/new"), StatusAt: usually(l, feed.StatusAt, 1)},
		&fsm.ScheduleVerification{Name: feed.Name, EveryMS: oneOf[uint64](l, 0, 999, 1000, 60_000)},
		&fsm.RecordComparison{Table: table.ID, Differs: l.pick(2) == 0, BeganAt: oneOf(l, 1, l.state.Meta().Index)},
		&fsm.FinishVerification{ID: feed.ID, NotCompared: uint32(l.pick(3))},
		&fsm.RevokeNames{Names: certificates, Why: "random", Caller: usually(l, "", "ann.operator")},
		&fsm.UnrevokeNames{Names: certificates, Caller: usually(l, "", "ann.operator")},
		&fsm.ConfigureNode{Node: node, SetLabels: oneOf[fsm.Labels](l, "zone=a", "zone=b")},
		&fsm.RemoveNode{Node: node},
		&fsm.SetPlacement{Changefeed: feed.Name, Rules: l.rules()},
		&fsm.PinDispatcher{Dispatcher: row.ID, Node: oneOf(l, node, "")},
		&fsm.SetLagThreshold{Name: feed.Name, ThresholdMS: oneOf[uint64](l, 0, 999, 1000, 60_000)},
		&fsm.ResumeChangefeed{Name: feed.Name, HasFrom: true, From: fsm.Position{TS: uint64(l.pick(200))}, Recopy: true},
		&fsm.AddTables{Changefeed: feed.Name, Tables: tables, Scope: scope},
		&fsm.CreateChangefeed{
			Name: oneOf(l, "f1", "f2", "f3"), Source: "wal2json:/source", Sink: "sqlite:/scoped", SinkFenced: true, Start: fsm.At(10),
			Tables: tables, Scope: scope, Placement: l.rules(),
		},
		&fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: setting, Value: uint64(l.pick(3))}}})
}

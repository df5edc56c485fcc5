package fsm_test

import (
	"slices"
	"strconv"

	"github.com/weir-project/weir/fsm"
)

// pinnedLog records a random log for the digests of levels 5 to 8, so its methods must keep making the same picks in the same order.
// The commands of groups are in this file. Crashes and the ids of tables need long sequences of matching commands, which a
// mixed log would hardly ever have, and so each has a generator of its own.
type pinnedLog struct {
	*groupLog
	entries []fsm.Entry
	// pinned is the level that the digest is for. The log may begin at a lower one.
	pinned uint32
}

// newPinnedLog returns a log that has reached a level, and has the default policy.
func newPinnedLog(seed uint64, level, pinned uint32) *pinnedLog {
	log := newUpgradedLog(seed, level, 1)
	l := &pinnedLog{groupLog: &groupLog{upgradedLog: log, state: log.random.State()}, pinned: pinned}
	l.entries = append(l.entries, log.next(), log.next())
	l.do(&fsm.SetPolicy{Policy: fsm.DefaultPolicy()})
	return l
}

func (l *pinnedLog) do(commands ...fsm.Command) {
	if l.state.Meta().Level >= fsm.Level6 {
		for _, command := range commands {
			l.addLevel6Fields(command)
		}
	}
	l.entries = append(l.entries, l.apply(commands...))
}

// upgrade raises the level to the pinned one.
func (l *pinnedLog) upgrade() { l.upgradeTo(l.pinned) }

func (l *pinnedLog) upgradeTo(level uint32) {
	if level >= fsm.Level6 {
		l.tryLevel6()
	}
	if level >= fsm.Level7 {
		l.tryLevel7()
	}
	if level >= fsm.Level8 {
		l.tryLevel8()
	}
	l.level = level
	var announcements []fsm.Command
	for server := range l.state.Servers() {
		announcements = append(announcements, &fsm.AnnounceServer{Server: server.ID, HighestLevel: level})
	}
	l.do(append(announcements, &fsm.SetFeatureLevel{Level: level})...)
}

// wait advances the state machine's time. The ticks renew no lease.
func (l *pinnedLog) wait(ms int) {
	ticks := []fsm.Command{&fsm.Tick{}} // the first tick of a term adds no time
	for ; ms > 0; ms -= fsm.MaxTickMS {
		ticks = append(ticks, &fsm.Tick{ElapsedMS: uint32(min(ms, fsm.MaxTickMS))})
	}
	l.do(ticks...)
}

func (l *pinnedLog) report(node fsm.Node, r fsm.PlacementReport, id fsm.DispatcherID, epoch fsm.Epoch) {
	r.Dispatcher, r.Epoch = id, epoch
	l.do(&fsm.ReportPlacements{Node: node.Name, Incarnation: node.Incarnation, Reports: []fsm.PlacementReport{r}})
}

// obey reports success for about the given percentage of the orders that the nodes have.
func (l *pinnedLog) obey(percent int) {
	for _, node := range slices.Collect(l.state.Nodes()) {
		for _, order := range slices.Collect(l.state.Orders(node.Incarnation)) {
			switch {
			case l.pick(100) >= percent:
			case order.Kind == fsm.OrderWarmUp:
				l.report(node, fsm.PlacementReport{What: fsm.ReportWarm}, order.Dispatcher, fsm.Epoch(order.Operator))
			case order.Kind == fsm.OrderStop:
				l.report(node, fsm.PlacementReport{What: fsm.ReportStopped}, order.Dispatcher, order.Epoch)
			default:
				l.report(node, fsm.PlacementReport{What: fsm.ReportRunning}, order.Dispatcher, order.Epoch)
			}
		}
	}
}

// mixedLog has the commands of all levels. Half of the logs are upgraded with the state that level 4 has left. A log for a later
// level spends its first steps at level 5.
func mixedLog(seed uint64, level uint32) []fsm.Entry {
	l := &pinnedLog{groupLog: newGroupLog(seed), pinned: level}
	for range level4UpgradeIndex + 1 + 500*(seed%2) {
		l.entries = append(l.entries, l.next())
	}
	l.do(l.resizeCommand(), l.reshardCommand(), l.limitCommand(), l.registration()) // rejected at level 4
	l.upgradeTo(fsm.Level5)
	for step := range 800 {
		if step == 300 && level > fsm.Level5 {
			l.upgrade()
		}
		if l.pick(3) == 0 {
			l.groupStep()
		} else {
			l.entries = append(l.entries, l.next())
		}
	}
	return l.entries
}

// resizeLog has only groups, whose workers mostly live and obey, so that warm-ups and resizes get far.
func resizeLog(seed uint64, level uint32) []fsm.Entry {
	l := newPinnedLog(seed, level, level)
	l.do(&fsm.UpdatePolicy{Settings: []fsm.PolicySetting{
		{Name: "max_nodes", Value: 5 + seed%4}, {Name: "max_operators", Value: 2 + 12*(seed%3)},
	}})
	l.resizePausedGroup(seed)
	l.do(&fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: "max_dispatchers", Value: 9 + 600*(seed%2)}}})
	for range 700 {
		l.groupStep()
	}
	l.exceedLimits()
	return l.entries
}

// exceedLimits registers more workers than one group may have, and changes named shards in a cluster that is above a lowered limit.
func (l *pinnedLog) exceedLimits() {
	l.do(&fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: "max_nodes", Value: 15}, {Name: "max_dispatchers", Value: 1000}}},
		&fsm.CreateGroup{Name: "crowd", Shards: []string{"a", "b"}})
	for i := range 9 {
		l.do(&fsm.RegisterNode{Node: fsm.WorkerName("crowd", strconv.Itoa(i)), Group: "crowd", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	}
	l.do(&fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: "max_dispatchers", Value: 1}}},
		&fsm.ChangeShards{Group: "crowd", Add: []string{"c"}}, &fsm.ChangeShards{Group: "crowd", Remove: []string{"a"}})
}

// resizePausedGroup merges about as many shards into one as that shard can list as its predecessors.
func (l *pinnedLog) resizePausedGroup(seed uint64) {
	l.do(&fsm.CreateGroup{Name: "wide", Count: 64 + uint32(seed%2)},
		&fsm.RegisterNode{Node: "wide/w1", Group: "wide", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Resizable: true},
		&fsm.PauseGroup{Name: "wide"}, &fsm.ResizeGroup{Name: "wide", Count: 1})
	l.do(&fsm.RemoveGroup{Name: "wide"})
}

func (l *pinnedLog) groupStep() {
	if l.state.Meta().Level >= fsm.Level7 && l.pick(6) == 0 {
		l.level7Step()
		return
	}
	if l.state.Meta().Level >= fsm.Level6 && l.pick(6) == 0 {
		l.level6Step()
		return
	}
	switch n := l.pick(40); {
	case n < 10:
		l.obey(60)
	case n < 20:
		l.do(l.shardCommand())
	case n < 25:
		l.placeShards()
	case n < 31:
		l.do(l.reshardCommand())
	case n < 34:
		l.do(l.registration())
	case n < 36:
		l.do(l.resizeCommand())
	case n < 37:
		l.do(l.limitCommand())
	case n < 38:
		l.do(l.disturbance())
	case n < 39:
		l.do(l.groupCommand())
	default:
		l.wait(oneOf(l.groupLog, 100, 1000, 3000))
	}
}

func (l *pinnedLog) placeShards() {
	group, _ := l.state.Group(l.groupName())
	var adds []fsm.Command
	for _, row := range l.state.Shards(group.ID) {
		if row.Phase == fsm.Absent && len(adds) < 8 {
			adds = append(adds, &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: l.workerName(group.Name)})
		}
	}
	l.do(append(adds, &fsm.ResumeGroup{Name: group.Name})...)
}

// registration sometimes names an agent, or more workers than the cluster has room for.
func (l *pinnedLog) registration() fsm.Command {
	r, group := l.groupLog, l.groupName()
	m := &fsm.RegisterNode{
		Node: usually(r, l.workerName(group), fsm.WorkerName(group, "w3"), fsm.WorkerName(group, "w4")), Group: group,
		LeaseMS: 2000, ClockClass: 1, Protocol: 1, BootID: "boot", LockDevice: 1, LockInode: 1,
		WarmUpMS: usually(r, oneOf[uint32](r, 0, 2000, 2000), 600_000, 600_001), Resizable: usually(r, true, false),
	}
	if l.pick(8) == 0 {
		m.Node, m.Group = oneOf[fsm.NodeName](r, "n1", "n2"), ""
		m.WarmUpMS, m.Resizable = usually[uint32](r, 0, 1), usually(r, false, true)
	}
	return m
}

func (l *pinnedLog) limitCommand() fsm.Command {
	r := l.groupLog
	limit := usually(r, oneOf[uint32](r, 0, 2, 5), 1<<31)
	return oneOf[fsm.Command](r,
		&fsm.CreateGroup{Name: l.groupName(), Count: oneOf[uint32](r, 2, 4, 6), MaxPerWorker: limit},
		&fsm.UpdateGroup{Name: l.groupName(), MaxPerWorker: limit})
}

func (l *pinnedLog) resizeCommand() fsm.Command {
	r := l.groupLog
	m := &fsm.ResizeGroup{Name: l.groupName(), Count: usually(r, oneOf[uint32](r, 0, 1, 2, 3, 4, 6, 8), 256, 257, 10_001)}
	if l.pick(2) == 0 {
		m.Auto = fsm.AutoResize{
			MinCount: usually[uint32](r, 2, 0, 16), MaxCount: usually[uint32](r, 16, 10_000, 10_001),
			SplitRate: usually[uint32](r, 100, 0), MergeRate: oneOf[uint32](r, 0, 25, 26, 34),
		}
	}
	return m
}

// reshardCommand usually returns a step of the group's resize, or else one toward another count.
func (l *pinnedLog) reshardCommand() fsm.Command {
	r := l.groupLog
	group, _ := l.state.Group(l.groupName())
	m := &fsm.Reshard{Count: oneOf[uint32](r, 1, 2, 3, 4, 6, 8)}
	if group.Resizing.Left > 0 && l.pick(8) > 0 {
		m.Count = group.Resizing.Count
	}
	var step fsm.ResizeStep
	if group.Group.Kind == fsm.GroupCounted {
		step = oneOf(r, l.state.ResizeSteps(&group.Changefeed, m.Count)...)
	}
	for _, row := range step.Sources {
		m.Sources = append(m.Sources, row.ID)
	}
	if l.pick(8) == 0 {
		m.Sources = append(m.Sources, oneOf(r, slices.Collect(l.state.Dispatchers())...).ID+fsm.DispatcherID(l.pick(2)))
	}
	for range usually(r, step.Children*l.pick(2), 1) {
		m.Targets = append(m.Targets, usually(r, l.workerName(group.Name), "", "", "n1", "g1/w9"))
	}
	return m
}

// disturbance ends a worker or an operator, or stops a group.
func (l *pinnedLog) disturbance() fsm.Command {
	r := l.groupLog
	node, op := oneOf(r, slices.Collect(l.state.Nodes())...), oneOf(r, slices.Collect(l.state.Operators())...)
	return oneOf[fsm.Command](r,
		&fsm.ExpireNode{Node: node.Name, Incarnation: node.Incarnation, ExpectTick: node.LastTick},
		&fsm.ReportExit{Node: node.Name, BootID: "boot", Exit: fsm.Exit{Incarnation: node.Incarnation, WaitedMS: uint32(l.pick(3000))}},
		&fsm.Goodbye{Node: node.Name, Incarnation: node.Incarnation},
		&fsm.FenceNode{Node: op.To, Why: "random"},
		oneOf[fsm.Command](r, &fsm.StartDrain{Node: op.To}, &fsm.ClearDrain{Node: node.Name}),
		&fsm.CancelOperator{Op: op.ID},
		&fsm.PauseGroup{Name: l.groupName()})
}

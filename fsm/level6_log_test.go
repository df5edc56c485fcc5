package fsm_test

import (
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// This file extends the generators of level 5 for the digests of level 6, so it must keep making the same picks in the same order.

// addLevel6Fields sets the fields that level 6 appends to a command of an earlier level.
func (l *pinnedLog) addLevel6Fields(command fsm.Command) {
	r := l.groupLog
	// The long text is truncated in the middle of a character.
	text := func() string { return usually(r, oneOf(r, "", "panic"), "x"+strings.Repeat("ü", 600)) }
	switch m := command.(type) {
	case *fsm.RegisterNode:
		if m.Group == "" && l.pick(8) > 0 {
			return
		}
		m.Receipts = l.pick(2) == 0
		m.FailsafeMS = usually(r, oneOf[uint32](r, 0, 1, 60_000), 86_400_000, 86_400_000, 86_400_001)
		m.BootID = usually(r, oneOf(r, "boot/1", "boot/1", "boot"), "boot/2", "")
	case *fsm.ReportExit:
		node, _ := l.state.Node(m.Node)
		m.BootID = usually(r, node.BootID, "boot/3", "")
		m.Shard, m.Cause = oneOf(r, "", "0", "0", "1", "a"), text()
	case *fsm.CreateGroup:
		m.Protected = l.pick(3) == 0
	case *fsm.UpdateGroup:
		m.Protected = l.pick(3) == 0
	case *fsm.ReportPlacements:
		if m.Reports[0].What == fsm.ReportStartFailed {
			m.Reports[0].Detail = text()
		}
	}
}

// tryLevel6 sends each command and field of level 6 on its own, so that each is rejected below that level.
func (l *pinnedLog) tryLevel6() {
	receipts, failsafe := l.crashingWorker("g1/w1"), l.crashingWorker("g1/w2")
	receipts.Receipts, failsafe.FailsafeMS = true, 1000
	l.entries = append(l.entries, l.apply(
		receipts, failsafe, &fsm.HandOver{Op: 1},
		&fsm.CreateGroup{Name: "g3", Count: 1, Protected: true}, &fsm.UpdateGroup{Name: "g1", Protected: true},
		&fsm.ReportExit{Node: "g1/w1", Shard: "0"}, &fsm.ReportExit{Node: "g1/w1", Cause: "panic"}))
}

// level6Step mostly decides the outcome of a running operator.
func (l *pinnedLog) level6Step() {
	r := l.groupLog
	op := oneOf(r, slices.Collect(l.state.Operators())...)
	switch n := l.pick(40); {
	case n < 10:
		l.do(&fsm.HandOver{Op: usually(r, op.ID, op.ID-1, 0)})
	case n < 20:
		l.failWarmUp()
	case n < 24: // to the deadline of the warm-up, or a millisecond short of it
		if op.Warming {
			l.do(oneOf[fsm.Command](r, &fsm.StartDrain{Node: op.From}, &fsm.ClearDrain{Node: op.From}))
			l.wait(int(op.DeadlineMS-l.state.Meta().TimeMS) - l.pick(2))
		}
	case n < 27:
		if worker, found := l.state.NodeOf(oneOf(r, slices.Collect(op.Destinations)...)); found {
			l.crash(worker, l.pick(2) == 0)
		}
	case n < 33:
		l.do(&fsm.ResizeGroup{Name: op.Changefeed, Count: oneOf[uint32](r, 2, 3, 4, 8)})
	case n < 39:
		l.endStraggler()
	default:
		l.do(&fsm.BeginGeneration{Generation: l.state.Meta().Generation + 1, Cluster: "restored", Why: fsm.GenerationRestore})
		l.wait(oneOf(r, 1000, fsm.HoldMS, fsm.HoldMS, fsm.HoldMS))
	}
}

// failWarmUp reports the failure of a warm-up, sometimes from a worker that has no such order.
func (l *pinnedLog) failWarmUp() {
	r := l.groupLog
	nodes := slices.Collect(l.state.Nodes())
	for _, node := range nodes {
		for _, order := range slices.Collect(l.state.Orders(node.Incarnation)) {
			if order.Kind == fsm.OrderWarmUp && l.pick(2) == 0 {
				l.report(usually(r, node, nodes...), fsm.PlacementReport{What: fsm.ReportStartFailed}, order.Dispatcher, fsm.Epoch(order.Operator))
			}
		}
	}
}

func (l *pinnedLog) endStraggler() {
	r := l.groupLog
	var stragglers []fsm.Straggler
	for straggler := range l.state.Stragglers() {
		stragglers = append(stragglers, straggler)
	}
	s := oneOf(r, stragglers...)
	name := usually(r, s.Node, "g1/w1", "g2/w2")
	l.entries = append(l.entries, l.apply(oneOf[fsm.Command](r,
		&fsm.Goodbye{Node: name, Incarnation: s.Incarnation},
		&fsm.ReportExit{Node: name, BootID: usually(r, s.BootID, "boot/3", ""), Exit: fsm.Exit{Incarnation: s.Incarnation}})))
}

// warmUpLog has one group whose workers all warm up, so that many warm-ups are under way together, and fail repeatedly.
func warmUpLog(seed uint64, level uint32) []fsm.Entry {
	l := newPinnedLog(seed, level, level)
	r := l.groupLog
	for range 40 {
		l.do(&fsm.CreateGroup{Name: "g1", Count: 4})
		for _, name := range []fsm.NodeName{"g1/w1", "g1/w2"} {
			worker := l.crashingWorker(name)
			worker.WarmUpMS, worker.Resizable = 5000, true
			l.do(worker, &fsm.ClearDrain{Node: name})
		}
		for _, row := range slices.Collect(l.state.Dispatchers()) {
			switch {
			case row.Phase == fsm.Absent && l.pick(4) > 0:
				l.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: l.workerName("g1")})
			case l.pick(3) == 0:
				l.do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: row.ID, FromAny: true, To: l.workerName("g1")})
			default:
				l.do(l.reshardCommand())
			}
		}
		for range 3 {
			l.obey(oneOf(r, 0, 40, 80))
			l.level6Step()
		}
		l.do(usually[fsm.Command](r, l.shardCommand(), l.disturbance(), l.groupCommand(), &fsm.ResumeGroup{Name: "g1"}))
	}
	l.do(&fsm.UpdateGroup{Name: "g1"}, &fsm.RemoveGroup{Name: "g1"})
	l.obey(100)
	return l.entries
}

// limitLog reaches the limits and the rare cases that random logs miss. Its commands get no random fields.
func limitLog(seed uint64, level uint32) []fsm.Entry {
	l := newPinnedLog(seed, level, level)
	do := func(commands ...fsm.Command) { l.entries = append(l.entries, l.apply(commands...)) }
	join := func(name fsm.NodeName) fsm.Node {
		m := l.crashingWorker(name)
		m.Resizable = true
		if seed == 3 {
			m.WarmUpMS = 5000
		}
		do(m)
		worker, _ := l.state.Node(name)
		return worker
	}
	// lose has a worker crash with the group's first shards, and blames the last of them.
	lose := func(count int) {
		worker := join("g1/w1")
		var commands []fsm.Command
		for rows := range slices.Chunk(slices.Collect(l.state.Dispatchers())[:count], 256) {
			adds := &fsm.AdmitMany{}
			for _, row := range rows {
				adds.Items = append(adds.Items, fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: worker.Name})
			}
			commands = append(commands, adds)
		}
		exit := fsm.Exit{Incarnation: worker.Incarnation}
		do(append(commands, &fsm.ReportExit{Node: worker.Name, BootID: "boot", Exit: exit, Shard: strconv.Itoa(count - 1)})...)
	}
	switch seed {
	case 0: // 128 losses are kept
		do(&fsm.CreateGroup{Name: "g1", Count: 1})
		for range 130 {
			lose(1)
		}
	case 1: // a loss lists 8,192 repeated shards and its culprit, and all losses together list 65,536
		do(&fsm.CreateGroup{Name: "g1", Count: 8194})
		for _, count := range []int{8194, 8194, 8191, 8192, 8192, 8192, 8192, 8192, 8192, 1} {
			lose(count)
		}
	case 2: // of the workers that have ended, those with a drain are evicted last
		do(&fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: "max_nodes", Value: 3}}})
		for _, name := range []fsm.NodeName{"g1/w1", "g1/w2", "g1/w3", "g1/w4", "g1/w5", "g1/w6"} {
			worker := join(name)
			if name != "g1/w2" {
				do(&fsm.StartDrain{Node: name})
			}
			do(&fsm.Goodbye{Node: name, Incarnation: worker.Incarnation})
		}
	case 3: // a crash during the warm-up of a split is recorded for the destination that has crashed
		do(&fsm.CreateGroup{Name: "g1", Count: 1})
		first, second := join("g1/w1"), join("g1/w2")
		l.place(first, 1)
		l.obey(100)
		row := slices.Collect(l.state.Dispatchers())[0]
		do(&fsm.Reshard{Sources: []fsm.DispatcherID{row.ID}, Count: 2, Targets: []fsm.NodeName{first.Name, second.Name}},
			&fsm.ReportExit{Node: second.Name, BootID: "boot", Exit: fsm.Exit{Incarnation: second.Incarnation}})
	default: // a split is superseded only if neither the new count nor the shards to replace, its own two included, exceed 256
		counts := [][2]uint32{{254, 1}, {255, 1}, {2, 256}, {2, 258}, {2, 1}}[seed-4]
		count := counts[0]
		do(&fsm.CreateGroup{Name: "g1", Count: count})
		l.place(join("g1/w1"), 1)
		l.obey(100)
		group, _ := l.state.Group("g1")
		_, row, _ := l.state.Shard(group, "0")
		do(&fsm.ResizeGroup{Name: "g1", Count: 2 * count}, &fsm.Reshard{Sources: []fsm.DispatcherID{row.ID}, Count: 2 * count})
		if seed == 8 { // the group must be running too
			do(&fsm.PauseGroup{Name: "g1"})
		}
		do(&fsm.ResizeGroup{Name: "g1", Count: counts[1]})
		l.obey(100)
	}
	return l.entries
}

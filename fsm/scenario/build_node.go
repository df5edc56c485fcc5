package scenario

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Defaults for a node's registration.
const (
	leaseMS    = 2000
	clockClass = 1
	protocol   = 1
)

func buildRegister(a *args) fsm.Command {
	node := a.word("a node")
	return &fsm.RegisterNode{
		Node:       fsm.NodeName(node),
		Address:    a.text("address", ""),
		LeaseMS:    uint32(a.number("lease", leaseMS, 32)),
		ClockClass: uint8(a.number("class", clockClass, 8)),
		Protocol:   uint32(a.number("protocol", protocol, 32)),
		BootID:     a.text("boot", "boot-of-"+node),
		LockDevice: a.number("device", 1, 64),
		LockInode:  a.number("inode", 1, 64),
		Gone:       fsm.Exit{Incarnation: a.incarnation("gone"), WaitedMS: a.waited()},
		Declared:   fsm.NodeSettings{Labels: a.labels("labels"), Weight: a.weight()},
		Group:      a.text("group", ""),
		Resizable:  a.boolean("resizable", false),
		WarmUpMS:   uint32(a.number("warm-up", 0, 32)),
		FailsafeMS: uint32(a.number("failsafe", 0, 32)),
		Barriers:   a.barrierSupport("barriers"),

		Checkpoints:       a.barrierSupport("checkpoints"),
		CheckpointEveryMS: a.number("checkpoint-every", 0, 64),
	}
}

func buildExited(a *args) fsm.Command {
	l := a.node()
	return &fsm.ReportExit{
		Node: l.node, BootID: a.text("boot", "boot-of-"+string(l.node)), Exit: fsm.Exit{Incarnation: l.inc, WaitedMS: a.waited()},
	}
}

// waited consumes waited=MILLISECONDS.
func (a *args) waited() uint32 { return uint32(a.number("waited", 0, 32)) }

func buildGoodbye(a *args) fsm.Command {
	l := a.node()
	m := &fsm.Goodbye{Node: l.node, Incarnation: l.inc}
	for a.more() {
		m.Stopped = append(m.Stopped, a.placement())
	}
	return m
}

// buildFence fences the live incarnation unless the script names one.
func buildFence(a *args) fsm.Command {
	l := a.node()
	m := &fsm.FenceNode{Node: l.node, Why: a.text("why", "")}
	if l.named {
		m.Incarnation = l.inc
	}
	return m
}

func buildExpire(a *args) fsm.Command {
	l := a.node()
	var last uint64
	if n, ok := a.world.state.Node(l.node); ok {
		last = n.LastTick
	}
	return &fsm.ExpireNode{Node: l.node, Incarnation: l.inc, ExpectTick: a.index("expect", last)}
}

func buildStartDrain(a *args) fsm.Command { return &fsm.StartDrain{Node: a.node().node} }
func buildClearDrain(a *args) fsm.Command { return &fsm.ClearDrain{Node: a.node().node} }

func buildConfirmDrain(a *args) fsm.Command {
	l := a.node()
	return &fsm.ConfirmDrain{Node: l.node, Incarnation: l.inc}
}

func reportKind(w string) (fsm.ReportKind, bool) {
	for _, k := range []fsm.ReportKind{fsm.ReportRunning, fsm.ReportStopped, fsm.ReportStartFailed, fsm.ReportWarm} {
		if w == k.String() {
			return k, true
		}
	}
	return 0, false
}

func buildReport(a *args) fsm.Command {
	l := a.node()
	m := &fsm.ReportPlacements{Node: l.node, Incarnation: l.inc}
	reason, detail, fatal := a.text("reason", ""), a.text("detail", ""), a.boolean("fatal", false)
	what, known := reportKind(a.word("running, stopped or start-failed"))
	if !known {
		a.fail("want running, stopped or start-failed after the node")
	}
	for a.more() {
		if next, ok := reportKind(a.positional[0]); ok {
			what, a.positional = next, a.positional[1:]
			continue
		}
		r := fsm.PlacementReport{PlacementPosition: a.placement(), What: what}
		if row, _ := a.world.state.Dispatcher(r.Dispatcher); what == fsm.ReportWarm && r.Epoch == row.Epoch {
			r.Epoch = fsm.Epoch(cmp.Or(row.Slot, creatorOf(a.world.state, r.Dispatcher))) // this report names the operator
		}
		if what != fsm.ReportRunning {
			r.Reason, r.Detail, r.Fatal = reason, detail, fatal
		}
		m.Reports = append(m.Reports, r)
	}
	return m
}

// creatorOf returns the running operator that is going to create a shard, or 0.
func creatorOf(s *fsm.State, id fsm.DispatcherID) fsm.OpID {
	for op := range s.Operators() {
		if slices.ContainsFunc(op.Children, func(c fsm.Child) bool { return c.Dispatcher == id }) {
			return op.ID
		}
	}
	return 0
}

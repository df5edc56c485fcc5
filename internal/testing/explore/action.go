package explore

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// kind is the type of an action.
type kind uint8

// The action kinds, with their operands: N is a node; D, T and O are a dispatcher, table and operator by rank; B is an index
// into World.Barriers; "1:" describes a flag. Kinds up to lastCommand are log commands.
const (
	doAdd         kind = iota + 1 // D N
	doMove                        // D N: from any owner
	doMoveFrom                    // D N N: from the first to the second
	doMoveNowhere                 // D N: requires D to be absent
	doRemove                      // D
	doSplit                       // D cell target: split at the cell's start; the first child goes to node target-1, if target > 0
	doMerge                       // D D
	doCancel                      // O
	doWarm                        // O child: the destination reports that it has warmed up
	doFailWarmUp                  // O child: it reports a failure instead
	doHandOver                    // O
	doReshard                     // N: split the only shard or merge the two, toward that node
	doResize                      // count - 1
	doRemoveGroup
	doRequestBarrier
	doCancelBarrier // 1: with force
	doFindBarrier   // D
	doArrive        // D number counters: the shard's arrival at its group's barrier
	doActed         // D number: the barrier's action has succeeded
	doForget        // straggler: the leader says goodbye for it
	doRegister      // N
	doFence         // N
	doExpire        // N
	doGoodbye       // N
	doSucceed       // N, 1: the leader has waited. A successor that holds the exited process's lock registers
	doExited        // N, 1: the leader has waited. The parent process reports the exit
	doStartDrain    // N
	doClearDrain    // N
	doConfirmDrain  // N
	doPause
	doResume
	doAddTable      // index into World.Tables
	doDropTable     // T
	doDecide        // B decision
	doAdvance       // track index, or a group's number: advance the watermark
	doBarrierReport // D B status: barrier report for one placement
	doBarrierAll    // N B status: barrier report for the node's whole running set
	doTick          // N, 1: the ack is delivered. A tick names the incarnation
	doRestore       // number of earlier restores: begin a new generation from this state
	doWait          // tick until the hold after a restore ends
	doReport        // D status position: placement report; position is a track index + 1, or 0 for none

	// Stale input, which must change nothing.
	doReportStale  // N: every report for old epochs and for other nodes' placements
	doReportEnded  // N: every report from an earlier incarnation
	doBarrierStale // N: every barrier report for old epochs and for other nodes' placements
	doAdvanceStale // track index: advance the watermark with wrong running-set hashes
	doExpireLate   // N: expecting an older tick than the last
	doSucceedLate  // N: succeeding an old incarnation
	doSucceedCopy  // N: with the lock of another file
	doExitedLate   // N: reporting the exit of an old incarnation
	doTickEnded    // N: naming an incarnation that is not live
	doExpect       // D N: an add that expects another epoch
	doRepeat       // index into fsmState.commands: send it twice with one request id

	// Local steps of nodes. R is an index into node.records.
	nodeStarts    // N R: executes a start order
	nodeToldStop  // N R: executes a stop order for a placement that it never started
	nodeBuilt     // N R: the start succeeds
	nodeFails     // N R: the start fails
	nodeStops     // N R, 1: the report includes the position. Stops, spontaneously or as ordered
	nodeAcked     // N R: receives the ack of its final report
	nodeAdvances  // N R: writes rows up to the next track position
	nodeBegins    // N R: begins to write a barrier
	nodeWrites    // N R: the barrier reaches the sink
	nodeUnsure    // N R, 1: the barrier reached the sink. The node does not learn the outcome
	nodePasses    // N R: executes an order to pass a barrier
	nodeUnblocks  // N R: receives the ack of its written or passed report, and continues
	nodeWorks     // N R cell: raises the cell's counter
	nodeArrives   // N R: arrives at the group's barrier
	nodeLapses    // N: the lease lapses and the node pauses
	proposeExpiry // N: the leader has waited out the lease and proposes the expiry
	nodeExits     // N: the process exits
	nodeLands     // N: an exited process's in-flight writes take effect or are lost
	nodeRevived   // N: an earlier incarnation wrongly receives an ack
	nodeFenced    // N, 1: an in-flight barrier write reaches the sink. The node loses its lease and stops all work

	// Cluster-wide steps.
	takeBackup
	useBackup // restore the backup; all earlier processes may still be running
)

const lastCommand = doRepeat

// action is a transition label: a kind and up to three operands, whose meaning the comment of each kind gives.
type action struct {
	kind    kind
	a, b, c uint8
}

// These methods name the operands by their meaning. Each applies to the kinds whose comment lists that operand.

func (a action) dispatcher() int    { return int(a.a) }
func (a action) node() int          { return int(a.a) }
func (a action) table() int         { return int(a.a) }
func (a action) operator() int      { return int(a.a) }
func (a action) straggler() int     { return int(a.a) }
func (a action) shardCount() uint32 { return uint32(a.a) + 1 }
func (a action) child() int         { return int(a.b) }

// stale reports whether the action must change nothing.
func (a action) stale() bool { return a.kind >= doReportStale && a.kind <= lastCommand }

// scriptedCommand is a command and its line in a scenario script.
type scriptedCommand struct {
	command fsm.Command
	line    string
	request fsm.RequestID
	// times is the number of copies of the command in its entry; zero means one.
	times int
}

// build returns the command for an action, using the ids and epochs of sh.
func (w *World) build(sh *shape, a action) scriptedCommand {
	if command, ok := w.buildForGroup(sh, a); ok {
		return command
	}
	//exhaustive:ignore
	switch a.kind {
	case doAdd, doMove, doMoveFrom, doMoveNowhere, doRemove, doExpect:
		return w.buildOperator(sh, a)
	case doRepeat:
		again := w.build(sh, w.commands(sh)[a.a])
		again.request, again.line = "again", "req=again times=2 "+again.line
		return again
	case doCancel:
		id := sh.ops[a.operator()].ID
		return scriptedCommand{command: &fsm.CancelOperator{Op: id}, line: "cancel " + id.String()}
	case doSplit:
		return w.buildSplit(sh, a)
	case doMerge:
		return buildMerge(sh, a)
	case doBarrierReport:
		return w.buildBarrierReport(sh, a)
	case doBarrierAll:
		return w.buildBarrierReportAll(sh, a)
	case doBarrierStale:
		return w.buildStaleBarrierReports(sh, a)
	case doDecide:
		return w.buildDecide(sh, a)
	case doRestore:
		return buildRestore(sh, a)
	case doWait:
		return buildWait()
	case doAdvance, doAdvanceStale:
		return w.buildAdvance(sh, a)
	case doSucceed, doExited, doSucceedLate, doSucceedCopy, doExitedLate:
		return w.buildExit(sh, a)
	case doRegister, doFence, doExpire, doExpireLate, doGoodbye, doTick, doTickEnded, doStartDrain, doClearDrain, doConfirmDrain:
		return w.buildNode(sh, a)
	case doPause:
		return scriptedCommand{command: &fsm.PauseChangefeed{Name: feedName}, line: "pause " + feedName}
	case doResume:
		return scriptedCommand{command: &fsm.ResumeChangefeed{Name: feedName}, line: "resume " + feedName}
	case doAddTable:
		return buildAddTable(w.Tables[a.table()], w.AddAt)
	case doDropTable:
		return buildDropTable(sh, a)
	default:
		return w.buildReport(sh, a)
	}
}

func buildMerge(sh *shape, a action) scriptedCommand {
	one, two := sh.rows[a.dispatcher()].ID, sh.rows[a.b].ID
	return scriptedCommand{
		command: &fsm.AdmitOperator{Op: fsm.OpMerge, Sources: []fsm.DispatcherID{one, two}},
		line:    fmt.Sprintf("merge %s,%s", dispatcherName(one), dispatcherName(two)),
	}
}

func buildDropTable(sh *shape, a action) scriptedCommand {
	t := &sh.tabs[a.table()]
	ref := fsm.TableRef{Schema: t.Schema, Name: t.Name}
	return scriptedCommand{
		command: &fsm.DropTables{Changefeed: feedName, Tables: []fsm.TableRef{ref}},
		line:    "drop-tables " + feedName + " table=" + ref.String(),
	}
}

func (w *World) buildOperator(sh *shape, a action) scriptedCommand {
	row, to := &sh.rows[a.dispatcher()], w.nodeName(int(a.b))
	m := &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: row.ID, To: to}
	d := dispatcherName(row.ID)
	//exhaustive:ignore
	switch a.kind {
	case doMove:
		m.FromAny = true
		return scriptedCommand{command: m, line: fmt.Sprintf("move %s from=* to=%s", d, to)}
	case doMoveFrom:
		m.From, m.To = to, w.nodeName(int(a.c))
		return scriptedCommand{command: m, line: fmt.Sprintf("move %s from=%s to=%s", d, m.From, m.To)}
	case doMoveNowhere:
		return scriptedCommand{command: m, line: fmt.Sprintf("move %s to=%s", d, to)}
	case doRemove:
		m.Op, m.To = fsm.OpRemove, ""
		return scriptedCommand{command: m, line: "remove " + d}
	case doExpect:
		m.Op, m.ExpectEpoch = fsm.OpAdd, sh.staleEpoch(row)
		return scriptedCommand{command: m, line: fmt.Sprintf("add %s %s epoch=%s", d, to, m.ExpectEpoch)}
	default:
		m.Op = fsm.OpAdd
		return scriptedCommand{command: m, line: fmt.Sprintf("add %s %s", d, to)}
	}
}

func (w *World) buildSplit(sh *shape, a action) scriptedCommand {
	row, at := &sh.rows[a.dispatcher()], w.Cells[a.b].span.Start
	m := &fsm.AdmitOperator{
		Op: fsm.OpSplit, Dispatcher: row.ID, Spans: []fsm.Span{{Start: row.Span.Start, End: at}, {Start: at, End: row.Span.End}},
	}
	line := fmt.Sprintf("split %s at=%s", dispatcherName(row.ID), at)
	if a.c > 0 {
		m.Targets = []fsm.NodeName{w.nodeName(int(a.c - 1)), ""}
		line += fmt.Sprintf(" targets=%s,-", m.Targets[0])
	}
	return scriptedCommand{command: m, line: line}
}

func (w *World) buildNode(sh *shape, a action) scriptedCommand {
	n, name := &sh.nodes[a.node()], w.nodeName(a.node())
	//exhaustive:ignore
	switch a.kind {
	case doRegister:
		return w.buildRegister(a.node())
	case doFence:
		return scriptedCommand{command: &fsm.FenceNode{Node: name}, line: "fence " + string(name)}
	case doStartDrain:
		return scriptedCommand{command: &fsm.StartDrain{Node: name}, line: "start-drain " + string(name)}
	case doClearDrain:
		return scriptedCommand{command: &fsm.ClearDrain{Node: name}, line: "clear-drain " + string(name)}
	case doConfirmDrain:
		m := &fsm.ConfirmDrain{Node: name, Incarnation: n.incarnation}
		return scriptedCommand{command: m, line: "confirm-drain " + string(name)}
	case doGoodbye:
		return scriptedCommand{command: &fsm.Goodbye{Node: name, Incarnation: n.incarnation}, line: "goodbye " + string(name)}
	case doTick, doTickEnded:
		t := &fsm.Tick{ElapsedMS: 100, Base: n.incarnation, Bits: []byte{1}}
		return scriptedCommand{command: t, line: fmt.Sprintf("tick base=%s bits=1", n.incarnation)}
	case doExpireLate:
		m := &fsm.ExpireNode{Node: name, Incarnation: n.incarnation, ExpectTick: n.lastTick - 1}
		return scriptedCommand{command: m, line: fmt.Sprintf("expire %s expect=%d", name, m.ExpectTick)}
	default:
		m := &fsm.ExpireNode{Node: name, Incarnation: n.incarnation, ExpectTick: n.lastTick}
		return scriptedCommand{command: m, line: "expire " + string(name)}
	}
}

// buildExit builds the report that a node's process has exited, from its successor or its parent.
func (w *World) buildExit(sh *shape, a action) scriptedCommand {
	name := w.nodeName(a.node())
	exit := fsm.Exit{Incarnation: sh.nodes[a.node()].incarnation, WaitedMS: uint32(a.b) * w.MaxWriteMS}
	if a.kind == doSucceedLate || a.kind == doExitedLate {
		exit = fsm.Exit{Incarnation: exit.Incarnation - 1, WaitedMS: w.MaxWriteMS}
	}
	if a.kind == doExited || a.kind == doExitedLate {
		return scriptedCommand{
			command: &fsm.ReportExit{Node: name, BootID: registration(name).BootID, Exit: exit},
			line:    fmt.Sprintf("exited %s#%s waited=%d", name, exit.Incarnation, exit.WaitedMS),
		}
	}
	m := registration(name)
	m.Gone = exit
	line := fmt.Sprintf("register %s gone=%s waited=%d", name, exit.Incarnation, exit.WaitedMS)
	if a.kind == doSucceedCopy {
		m.LockInode++
		line += fmt.Sprintf(" inode=%d", m.LockInode)
	}
	return scriptedCommand{command: m, line: line}
}

func (w *World) buildRegister(node int) scriptedCommand {
	m := registration(w.nodeName(node))
	line := "register " + string(m.Node)
	if node < w.Workers {
		m.Group = feedName
		line += " group=" + feedName
	}
	if w.Resizable {
		m.Resizable = true
		line += " resizable=true"
	}
	if m.Barriers = w.Support; w.Support != 0 {
		line += " barriers=" + [...]string{fsm.BarriersArrive: "arrive", fsm.BarriersAct: "act"}[w.Support]
	}
	if w.Checkpoints {
		m.Checkpoints, line = fsm.BarriersAct, line+" checkpoints=act"
	}
	if w.Failsafe {
		m.FailsafeMS = fsm.MaxFailsafeMS
		line += fmt.Sprintf(" failsafe=%d", m.FailsafeMS)
	}
	if w.allows(doWarm) {
		m.WarmUpMS = fsm.MaxWarmUpMS
		line += fmt.Sprintf(" warm-up=%d", m.WarmUpMS)
	}
	return scriptedCommand{command: m, line: line}
}

// registration returns the command that `register NODE` produces in a script.
func registration(name fsm.NodeName) *fsm.RegisterNode {
	return &fsm.RegisterNode{
		Node: name, LeaseMS: 2000, ClockClass: 1, Protocol: 1, BootID: "boot-of-" + string(name), LockDevice: 1, LockInode: 1,
	}
}

func buildAddTable(t fsm.TableSpec, start fsm.Position) scriptedCommand {
	return scriptedCommand{
		command: &fsm.AddTables{Changefeed: feedName, Start: start, Tables: []fsm.TableSpec{t}},
		line:    "add-tables " + feedName + " start=" + start.String() + tableArgs(t),
	}
}

func tableArgs(t fsm.TableSpec) string {
	parts := " table=" + fsm.TableRef{Schema: t.Schema, Name: t.Name}.String()
	if len(t.SplitKeys) > 0 {
		parts += " split=" + strings.Join(t.SplitKeys, ",")
	}
	return parts
}

func (w *World) buildReport(sh *shape, a action) scriptedCommand {
	if a.kind != doReport {
		return w.buildStaleReports(sh, a)
	}
	row := &sh.rows[a.dispatcher()]
	r := fsm.PlacementReport{
		Dispatcher: row.ID, Epoch: row.Epoch, What: fsm.ReportKind(a.b),
	}
	if a.c != 0 {
		r.HasPosition, r.Position = true, w.Track[a.c-1]
	}
	return reportOf(w.nodeName(row.node), row.Incarnation, r)
}

func reportOf(node fsm.NodeName, inc fsm.Incarnation, reports ...fsm.PlacementReport) scriptedCommand {
	parts := []string{fmt.Sprintf("report %s#%s", node, inc)}
	for i := range reports {
		r := &reports[i]
		word := fmt.Sprintf("%s %s@%s", r.What, dispatcherName(r.Dispatcher), r.Epoch)
		if r.HasPosition {
			word += ":" + r.Position.String()
		}
		parts = append(parts, word)
	}
	return scriptedCommand{
		command: &fsm.ReportPlacements{Node: node, Incarnation: inc, Reports: reports}, line: strings.Join(parts, " "),
	}
}

// buildStaleReports builds one command with every placement report from a node that must be ignored.
func (w *World) buildStaleReports(sh *shape, a action) scriptedCommand {
	n := &sh.nodes[a.node()]
	inc := n.incarnation
	if a.kind == doReportEnded {
		inc--
	}
	var all []fsm.PlacementReport
	for d := range sh.rows {
		row := &sh.rows[d]
		pairs := []fsm.Epoch{sh.staleEpoch(row)}
		if row.placed() && (a.kind == doReportEnded || row.node != int(a.a)) {
			pairs = append(pairs, row.Epoch)
		}
		for _, epoch := range pairs {
			for what := fsm.ReportRunning; what <= fsm.ReportStartFailed; what++ {
				all = append(all, fsm.PlacementReport{
					Dispatcher: row.ID, Epoch: epoch, HasPosition: true, Position: fsm.At(99),
					What: what,
				})
			}
		}
	}
	return reportOf(w.nodeName(a.node()), inc, all...)
}

// staleEpoch returns an epoch other than the dispatcher's current one.
func (sh *shape) staleEpoch(row *rowShape) fsm.Epoch {
	if row.earlier != 0 {
		return row.earlier
	}
	return fsm.Epoch(uint64(sh.meta.Generation) << fsm.SequenceBits)
}

func dispatcherName(id fsm.DispatcherID) string { return fmt.Sprintf("d%d", id) }

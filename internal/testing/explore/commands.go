package explore

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// This file turns actions into log commands. A command is written only as a line of a scenario script, which package scenario then
// parses. So a counterexample has the very commands that the search has applied.

// script returns the command of an action, with the ids and epochs of sh. Several lines share one log entry.
func (w *World) script(sh *shape, a action) string {
	if line := w.groupScript(sh, a); line != "" {
		return line
	}
	//exhaustive:ignore
	switch a.kind {
	case doAdd, doMove, doMoveFrom, doMoveNowhere, doRemove, doSplit, doMerge, doExpect:
		return w.operatorScript(sh, a)
	case doCancel:
		return "cancel " + sh.ops[a.operator()].ID.String()
	case doRepeat:
		return "req=again " + w.script(sh, w.commands(sh)[a.index()])
	case doBarrierReport, doBarrierAll, doBarrierStale, doDecide, doAdvance, doAdvanceStale:
		return w.trackScript(sh, a)
	case doRestore:
		return fmt.Sprintf("begin-generation %d why=restore", sh.meta.Generation+1+fsm.Generation(a.index()))
	case doWait:
		const ticks = fsm.HoldMS/fsm.MaxTickMS + 2 // a term's first tick carries no time
		return fmt.Sprintf("times=%d tick %d", ticks, fsm.MaxTickMS)
	case doPause:
		return "pause " + feedName
	case doResume:
		return "resume " + feedName
	case doAddTable:
		return fmt.Sprintf("add-tables %s start=%s%s", feedName, w.AddAt, tableArgs(w.Tables[a.table()]))
	case doDropTable:
		return fmt.Sprintf("drop-tables %s table=%s.%s", feedName, sh.tabs[a.table()].Schema, sh.tabs[a.table()].Name)
	case doReport:
		return w.reportScript(&sh.rows[a.dispatcher()], a)
	case doReportStale, doReportEnded:
		return w.staleReportsScript(sh, a)
	default:
		return w.nodeScript(sh, a)
	}
}

func (w *World) operatorScript(sh *shape, a action) string {
	row, to := &sh.rows[a.dispatcher()], w.nodeName(a.destination())
	//exhaustive:ignore
	switch a.kind {
	case doMove:
		return fmt.Sprintf("move d%d from=* to=%s", row.ID, to)
	case doMoveFrom:
		return fmt.Sprintf("move d%d from=%s to=%s", row.ID, w.nodeName(a.origin()), to)
	case doMoveNowhere:
		return fmt.Sprintf("move d%d to=%s", row.ID, to)
	case doRemove:
		return fmt.Sprintf("remove d%d", row.ID)
	case doMerge:
		return fmt.Sprintf("merge d%d,d%d", row.ID, sh.rows[a.otherDispatcher()].ID)
	case doSplit:
		line := fmt.Sprintf("split d%d at=%s", row.ID, w.Cells[a.splitCell()].span.Start)
		if a.target() > 0 {
			line += fmt.Sprintf(" targets=%s,-", w.nodeName(a.target()-1))
		}
		return line
	case doExpect:
		return fmt.Sprintf("add d%d %s epoch=%s", row.ID, to, sh.staleEpoch(row))
	default:
		return fmt.Sprintf("add d%d %s", row.ID, to)
	}
}

func (w *World) nodeScript(sh *shape, a action) string {
	n, name := &sh.nodes[a.node()], w.nodeName(a.node())
	waited := uint32(0)
	if a.nodeFlag() {
		waited = w.MaxWriteMS
	}
	//exhaustive:ignore
	switch a.kind {
	case doRegister:
		return w.registration(a.node())
	case doTick, doTickEnded:
		return fmt.Sprintf("tick base=%s bits=1", n.incarnation)
	case doExpireLate:
		return fmt.Sprintf("expire %s expect=%d", name, n.lastTick-1)
	case doExited:
		return fmt.Sprintf("exited %s#%s waited=%d", name, n.incarnation, waited)
	case doExitedLate:
		return fmt.Sprintf("exited %s#%s waited=%d", name, n.incarnation-1, w.MaxWriteMS)
	case doSucceed:
		return fmt.Sprintf("register %s gone=%s waited=%d", name, n.incarnation, waited)
	case doSucceedLate:
		return fmt.Sprintf("register %s gone=%s waited=%d", name, n.incarnation-1, w.MaxWriteMS)
	case doSucceedCopy:
		return fmt.Sprintf("register %s gone=%s inode=2", name, n.incarnation)
	default:
		verbs := map[kind]string{
			doFence: "fence", doExpire: "expire", doGoodbye: "goodbye",
			doStartDrain: "start-drain", doClearDrain: "clear-drain", doConfirmDrain: "confirm-drain",
		}
		return fmt.Sprintf("%s %s", verbs[a.kind], name)
	}
}

func (w *World) registration(node int) string {
	line := "register " + string(w.nodeName(node))
	if node < w.Workers {
		line += " group=" + feedName
	}
	if w.Resizable {
		line += " resizable=true"
	}
	if w.Support != 0 {
		line += " barriers=" + [...]string{fsm.BarriersArrive: "arrive", fsm.BarriersAct: "act"}[w.Support]
	}
	if w.Checkpoints {
		line += " checkpoints=act"
	}
	if w.Failsafe {
		line += fmt.Sprintf(" failsafe=%d", fsm.MaxFailsafeMS)
	}
	if w.allows(doWarm) {
		line += fmt.Sprintf(" warm-up=%d", fsm.MaxWarmUpMS)
	}
	return line
}

func tableArgs(tables ...fsm.TableSpec) string {
	var args strings.Builder
	for _, t := range tables {
		fmt.Fprintf(&args, " table=%s.%s", t.Schema, t.Name)
		if len(t.SplitKeys) > 0 {
			args.WriteString(" split=" + strings.Join(t.SplitKeys, ","))
		}
	}
	return args.String()
}

// sender names the incarnation from which a report comes.
func (w *World) sender(sh *shape, node int) string {
	return fmt.Sprintf("%s#%s", w.nodeName(node), sh.nodes[node].incarnation)
}

// under names the dispatcher's placement with an epoch.
func (row *rowShape) under(epoch fsm.Epoch) string { return fmt.Sprintf("d%d@%s", row.ID, epoch) }

// staleEpoch returns an epoch other than the dispatcher's current one.
func (sh *shape) staleEpoch(row *rowShape) fsm.Epoch {
	return cmp.Or(row.earlier, fsm.Epoch(uint64(sh.meta.Generation)<<fsm.SequenceBits))
}

func (w *World) reportScript(row *rowShape, a action) string {
	line := fmt.Sprintf("report %s#%s %s %s", w.nodeName(row.node), row.Incarnation, a.report(), row.under(row.Epoch))
	switch a.position() {
	case 0:
		return line
	case fatalMarker:
		return line + " fatal=true"
	default:
		return line + ":" + w.Track[a.position()-1].String()
	}
}

// staleReportsScript returns one command with every placement report from a node that must be ignored.
func (w *World) staleReportsScript(sh *shape, a action) string {
	incarnation := sh.nodes[a.node()].incarnation
	if a.kind == doReportEnded {
		incarnation--
	}
	var placements []string
	for d := range sh.rows {
		row := &sh.rows[d]
		placements = append(placements, row.under(sh.staleEpoch(row))+":99")
		if row.placed() && (a.kind == doReportEnded || row.node != a.node()) {
			placements = append(placements, row.under(row.Epoch)+":99")
		}
	}
	return fmt.Sprintf("report %s#%s running %[3]s stopped %[3]s start-failed %[3]s",
		w.nodeName(a.node()), incarnation, strings.Join(placements, " "))
}

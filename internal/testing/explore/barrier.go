package explore

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// barrierDef is a barrier in a world's source. Every dispatcher that it affects blocks at its position.
type barrierDef struct {
	at   fsm.Position
	spec fsm.BarrierSpec
	// args is spec in script syntax.
	args string
	// before and after are the track indexes on either side of the barrier.
	before, after uint8
}

// A world's track is the short list of positions that a dispatcher can be at (World.Track). The model represents progress as an
// index into it. Between two adjacent positions lie either rows or one barrier.

// prepare locates each barrier on the track.
func (w *World) prepare() error {
	for i := range w.Barriers {
		e := &w.Barriers[i]
		before := fsm.BarrierKey{At: e.at}.Before()
		b, a := w.trackIndex(before), w.trackIndex(e.at)
		if b < 0 || a != b+1 {
			return fmt.Errorf("world %s: the track lacks a position before or after the barrier at %s", w.Name, e.at)
		}
		e.before, e.after = uint8(b), uint8(a)
	}
	return nil
}

// trackIndex returns the index of p in Track, or -1.
func (w *World) trackIndex(p fsm.Position) int {
	for i := range w.Track {
		if w.Track[i] == p {
			return i
		}
	}
	return -1
}

// affects reports whether a table's dispatchers block at the barrier.
func (e *barrierDef) affects(t *tableShape) bool {
	switch {
	case t.Trigger:
		return e.spec.TriggerTakesPart()
	case e.spec.Influence == fsm.InfluenceAll:
		return true
	}
	for _, ref := range e.spec.Tables {
		if ref.Schema == t.Schema && ref.Name == t.Name {
			return true
		}
	}
	return false
}

// blockingBarrier returns the index of the barrier that blocks a table's dispatcher at a track index, or -1.
func (w *World) blockingBarrier(t *tableShape, stop uint8) int {
	for i := range w.Barriers {
		if w.Barriers[i].before == stop && w.Barriers[i].affects(t) {
			return i
		}
	}
	return -1
}

// barrierIndex returns the index in Barriers of the barrier at a position, or -1.
func (w *World) barrierIndex(at fsm.Position) int {
	for i := range w.Barriers {
		if w.Barriers[i].at == at {
			return i
		}
	}
	return -1
}

// barrier returns the state machine's open barrier for e, or nil.
func (sh *shape) barrier(e *barrierDef) *fsm.Barrier {
	for i := range sh.open {
		if sh.open[i].Key.At == e.at {
			return &sh.open[i]
		}
	}
	return nil
}

// key returns the barrier's key in the changefeed's current run.
func (sh *shape) key(e *barrierDef) fsm.BarrierKey {
	return fsm.BarrierKey{Changefeed: sh.feeds[0].ID, Run: sh.feeds[0].Run, At: e.at}
}

func (e *barrierDef) name() string { return fmt.Sprintf("%s@%d", e.at.Stage, e.at.TS) }

// earlier returns the predecessor that the trigger reports for e: the last barrier that it took part in, or the start
// position.
func (w *World) earlier(e *barrierDef) fsm.Position {
	at := w.Track[0]
	for i := range w.Barriers {
		if before := &w.Barriers[i]; before.at.Less(e.at) && before.spec.TriggerTakesPart() {
			at = before.at
		}
	}
	return at
}

// buildBarrierReport builds a barrier report for one placement.
func (w *World) buildBarrierReport(sh *shape, a action) scriptedCommand {
	row, e, what := &sh.rows[a.a], &w.Barriers[a.b], fsm.BarrierReportKind(a.c)
	r := w.barrierReport(sh, e, what, &sh.tabs[row.table])
	r.Pairs = []fsm.Pair{{Dispatcher: row.ID, Epoch: row.Epoch}}
	name := w.nodeName(row.node)
	return scriptedCommand{
		command: &fsm.ReportBarrier{Node: name, Incarnation: row.Incarnation, Reports: []fsm.BarrierReport{r}},
		line:    w.barrierLine(sh, row.node, &r, e, fmt.Sprintf("%s@%s", dispatcherName(row.ID), row.Epoch)),
	}
}

// buildBarrierReportAll builds a barrier report for a node's running set, excluding the trigger.
func (w *World) buildBarrierReportAll(sh *shape, a action) scriptedCommand {
	e, what := &w.Barriers[a.b], fsm.BarrierReportKind(a.c)
	r := w.barrierReport(sh, e, what, nil)
	r.All, r.SetHash = true, sh.nodes[a.a].setHash
	return scriptedCommand{
		command: &fsm.ReportBarrier{
			Node: w.nodeName(int(a.a)), Incarnation: sh.nodes[a.a].incarnation, Reports: []fsm.BarrierReport{r},
		},
		line: w.barrierLine(sh, int(a.a), &r, e, "all"),
	}
}

func (w *World) barrierReport(sh *shape, e *barrierDef, what fsm.BarrierReportKind, t *tableShape) fsm.BarrierReport {
	r := fsm.BarrierReport{Key: sh.key(e), What: what}
	if b := sh.barrier(e); b != nil && what != fsm.BarrierReportWaiting && what != fsm.BarrierReportPassed {
		r.Permission = b.Permission
	}
	if what == fsm.BarrierReportWaiting {
		r.Spec = e.spec
		if t != nil && t.Trigger {
			r.Earlier = w.earlier(e)
		}
	}
	return r
}

func (w *World) barrierLine(sh *shape, node int, r *fsm.BarrierReport, e *barrierDef, targets string) string {
	line := fmt.Sprintf("say %s#%s %s %s %s %s", w.nodeName(node), sh.nodes[node].incarnation, r.What, feedName, e.name(), targets)
	if r.Permission != 0 {
		line += fmt.Sprintf(" perm=%d", r.Permission)
	}
	if r.Earlier != (fsm.Position{}) {
		line += " earlier=" + r.Earlier.String()
	}
	if r.What == fsm.BarrierReportWaiting && e.args != "" {
		line += " " + e.args
	}
	return line
}

// buildStaleBarrierReports builds every barrier report from a node that must be ignored: for old epochs, for other nodes'
// placements, and write results from dispatchers without the write permission.
func (w *World) buildStaleBarrierReports(sh *shape, a action) scriptedCommand {
	n := &sh.nodes[a.a]
	m := &fsm.ReportBarrier{Node: w.nodeName(int(a.a)), Incarnation: n.incarnation}
	var lines []string
	for i := range w.Barriers {
		e := &w.Barriers[i]
		for what := fsm.BarrierReportWaiting; what <= fsm.BarrierReportUnknown; what++ {
			r := w.barrierReport(sh, e, what, nil)
			for d := range sh.rows {
				row := &sh.rows[d]
				r.Pairs = append(r.Pairs, fsm.Pair{Dispatcher: row.ID, Epoch: sh.staleEpoch(row)})
				b := sh.barrier(e)
				other := row.node != int(a.a)
				aboutWrite := what != fsm.BarrierReportWaiting && what != fsm.BarrierReportPassed
				notWriter := aboutWrite && (b == nil || b.Writer != row.ID || b.WriterEpoch != row.Epoch)
				if row.placed() && (other || notWriter) {
					r.Pairs = append(r.Pairs, fsm.Pair{Dispatcher: row.ID, Epoch: row.Epoch})
				}
			}
			m.Reports = append(m.Reports, r)
			var targets []string
			for _, p := range r.Pairs {
				targets = append(targets, fmt.Sprintf("%s@%s", dispatcherName(p.Dispatcher), p.Epoch))
			}
			lines = append(lines, w.barrierLine(sh, int(a.a), &r, e, strings.Join(targets, " ")))
		}
	}
	return scriptedCommand{command: m, line: strings.Join(lines, "\n")}
}

func (w *World) buildDecide(sh *shape, a action) scriptedCommand {
	e, d := &w.Barriers[a.a], fsm.BarrierDecision(a.b)
	m := &fsm.DecideBarrier{Key: sh.key(e), Decision: d}
	if b := sh.barrier(e); b != nil {
		m.Permission = b.Permission
	}
	return scriptedCommand{command: m, line: fmt.Sprintf("decide %s %s %s", feedName, e.name(), d)}
}

// watermarks lists the positions that the watermark can have.
func (w *World) watermarks() []fsm.Position {
	if w.Work == 0 {
		return w.Track
	}
	all := make([]fsm.Position, w.Work+1)
	for i := range all {
		all[i] = fsm.At(uint64(i))
	}
	return all
}

// buildAdvance builds a command that advances the watermark to a track position, with a minimum for every running set.
func (w *World) buildAdvance(sh *shape, a action) scriptedCommand {
	feed, to := &sh.feeds[0], w.watermarks()[a.a]
	m := &fsm.AdvanceCheckpoint{Changefeed: feed.ID, Run: feed.Run, To: to}
	for _, c := range sh.runningSets {
		hash := c.hash
		if a.kind == doAdvanceStale {
			hash++
		}
		m.Nodes = append(m.Nodes, fsm.NodeMinimum{Incarnation: c.inc, SetHash: hash, Minimum: to})
	}
	line := fmt.Sprintf("checkpoint %s to=%s *=%s", feedName, to, to)
	if a.kind == doAdvanceStale {
		line += fmt.Sprintf(" wrong=%s,%s,%s", w.nodeName(0), w.nodeName(1), w.nodeName(2))
	}
	return scriptedCommand{command: m, line: line}
}

package explore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// barrierDef is a barrier in a world's source. Every dispatcher that it affects blocks at its position.
type barrierDef struct {
	at fsm.Position
	// tables are those of a schema change, as SCHEMA.NAME. A sync point has none, and affects all.
	tables []string
	// effects are the tables that a schema change drops and adds, in script syntax.
	effects string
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

func (e *barrierDef) affectsTrigger() bool { return e.tables == nil || e.effects != "" }

// affects reports whether a table's dispatchers block at the barrier.
func (e *barrierDef) affects(t *tableShape) bool {
	if t.Trigger {
		return e.affectsTrigger()
	}
	return e.tables == nil || slices.Contains(e.tables, t.Schema+"."+t.Name)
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

func (e *barrierDef) name() string { return fmt.Sprintf("%s@%d", e.at.Stage, e.at.TS) }

// earlier returns the predecessor that the trigger reports for e: the last barrier that it took part in, or the start
// position.
func (w *World) earlier(e *barrierDef) fsm.Position {
	at := w.Track[0]
	for i := range w.Barriers {
		if before := &w.Barriers[i]; before.at.Less(e.at) && before.affectsTrigger() {
			at = before.at
		}
	}
	return at
}

// trackScript returns a command about the barriers or the watermark on the track.
func (w *World) trackScript(sh *shape, a action) string {
	//exhaustive:ignore
	switch a.kind {
	case doBarrierReport:
		row, e := &sh.rows[a.dispatcher()], &w.Barriers[a.barrier()]
		line := e.say(w.sender(sh, row.node), a.barrierReport(), row.under(row.Epoch))
		if a.barrierReport() == fsm.BarrierReportWaiting && sh.tabs[row.table].Trigger {
			line += " earlier=" + w.earlier(e).String()
		}
		return line
	case doBarrierAll:
		return w.Barriers[a.barrier()].say(w.sender(sh, a.node()), a.barrierReport(), "all")
	case doBarrierStale:
		var lines []string
		for i := range w.Barriers {
			for what := fsm.BarrierReportWaiting; what <= fsm.BarrierReportUnknown; what++ {
				e := &w.Barriers[i]
				lines = append(lines, e.say(w.sender(sh, a.node()), what, sh.stalePlacements(a.node(), e, what)))
			}
		}
		return strings.Join(lines, "\n")
	case doDecide:
		return fmt.Sprintf("decide %s %s %s", feedName, w.Barriers[a.index()].name(), a.decision())
	}
	to := w.watermarks()[a.index()] // with its stage, because a bare 0 stands for no position
	line := fmt.Sprintf("checkpoint %s to=%[2]d/%[3]s *=%[2]d/%[3]s", feedName, to.TS, to.Stage)
	if a.kind == doAdvanceStale {
		line += fmt.Sprintf(" wrong=%s,%s,%s", w.nodeName(0), w.nodeName(1), w.nodeName(2))
	}
	return line
}

// say returns a report about the barrier. The script's defaults supply the current permission and the hash of a running set.
func (e *barrierDef) say(sender string, what fsm.BarrierReportKind, placements string) string {
	line := fmt.Sprintf("say %s %s %s %s %s", sender, what, feedName, e.name(), placements)
	if what == fsm.BarrierReportWaiting && e.tables != nil {
		line += strings.TrimRight(" sql=change tables="+strings.Join(e.tables, ",")+" "+e.effects, " ")
	}
	return line
}

// stalePlacements lists the placements for which a node's report must be ignored: those with old epochs, those of other nodes, and for
// the result of a write, those without the permission.
func (sh *shape) stalePlacements(node int, e *barrierDef, what fsm.BarrierReportKind) string {
	var all []string
	b, aboutWrite := sh.barrier(e), what != fsm.BarrierReportWaiting && what != fsm.BarrierReportPassed
	for d := range sh.rows {
		row := &sh.rows[d]
		all = append(all, row.under(sh.staleEpoch(row)))
		isWriter := b != nil && b.Writer == row.ID && b.WriterEpoch == row.Epoch
		if row.placed() && (row.node != node || aboutWrite && !isWriter) {
			all = append(all, row.under(row.Epoch))
		}
	}
	return strings.Join(all, " ")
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

package explore

import "github.com/weir-project/weir/fsm"

// This file models replication. Dispatchers write rows from one position of the track to the next, block at barriers, and write
// or pass them as ordered. The model records what has reached the sink, and checks the state machine's positions against that.

// positionOperand returns the position operand of the placement's stop report.
func (r *record) positionOperand() uint8 {
	if r.hasPosition {
		return r.at + 1
	}
	return 0
}

// owesBarrierReport reports whether the holder of a write permission has yet to report its result, which must precede its
// stop report.
func (r *record) owesBarrierReport(w *World, sh *shape) bool {
	if r.barrier != wrote && r.barrier != unsure {
		return false
	}
	row := &sh.rows[r.row]
	e := w.blockingBarrier(&sh.tabs[row.table], r.at)
	if e < 0 {
		return false
	}
	b := sh.barrier(&w.Barriers[e])
	holds := b != nil && b.Status == fsm.BarrierInWriting && b.Writer == row.ID && b.WriterEpoch == row.Epoch
	return holds && (r.barrier != unsure || !b.Unknown)
}

// writing reports whether the node is writing a barrier.
func (n *node) writing() bool {
	for i := range n.count {
		if n.records[i].barrier == writes {
			return true
		}
	}
	return false
}

// recordOf is the record of the dispatcher's current placement.
func (s *state) recordOf(row int8) *record {
	for i := range s.nodes {
		n := &s.nodes[i]
		for j := range n.count {
			if n.records[j].row == row {
				return &n.records[j]
			}
		}
	}
	return nil
}

// barrierReportActions appends the barrier reports of a current placement, including outdated ones if World.Late is set.
func (t *stepper) barrierReportActions(s *state, r *record, buf []action) []action {
	w, d := t.world, uint8(r.row)
	table := &s.at.shape.tabs[s.at.shape.rows[r.row].table]
	report := func(i int, what fsm.BarrierReportKind) {
		buf = append(buf, doBarrierReport.with(d, uint8(i), uint8(what)))
	}
	for i := range w.Barriers {
		e := &w.Barriers[i]
		if !e.affects(table) || r.from > e.before {
			continue
		}
		if w.Late && r.at > e.before {
			report(i, fsm.BarrierReportWaiting)
			report(i, fsm.BarrierReportPassed)
		}
		if r.at != e.before {
			continue
		}
		report(i, fsm.BarrierReportWaiting)
		switch r.barrier {
		case passes:
			report(i, fsm.BarrierReportPassed)
		case wrote:
			report(i, fsm.BarrierReportWritten)
		case unsure:
			report(i, fsm.BarrierReportUnknown)
		case waits:
			if r.phase.ended() && s.at.shape.rows[r.row].write == uint8(i+1) {
				report(i, fsm.BarrierReportNotBegun)
			}
		case writes:
		}
	}
	return buf
}

// runningActions appends the local steps of a running placement.
func (t *stepper) runningActions(s *state, r *record, i, j uint8, buf []action) []action {
	step := func(k kind, c uint8) { buf = append(buf, k.with(i, j, c)) }
	w := t.world
	if r.barrier != writes {
		step(nodeStops, 0)
	}
	if len(w.Track) == 0 {
		return buf
	}
	if r.barrier != writes {
		step(nodeStops, 1)
	}
	if r.row < 0 {
		return buf
	}
	row := &s.at.shape.rows[r.row]
	ahead := w.blockingBarrier(&s.at.shape.tabs[row.table], r.at)
	switch {
	case ahead < 0:
		if int(r.at) < len(w.Track)-1 {
			step(nodeAdvances, 0)
		}
	case r.barrier == waits:
		if int(r.write) == ahead+1 {
			step(nodeBegins, 0)
		}
		if int(r.pass) == ahead+1 {
			step(nodePasses, 0)
		}
	case r.barrier == writes:
		step(nodeWrites, 0)
		if w.Unsure {
			step(nodeUnsure, 0)
			step(nodeUnsure, 1)
		}
	case r.barrier == wrote || r.barrier == passes:
		if counted := !row.Position.Less(w.Barriers[ahead].at); counted || w.Node.ForgetsBarrier {
			step(nodeUnblocks, 0)
		}
	}
	return buf
}

// trackStep executes a step along the track.
func (t *stepper) trackStep(s *state, r *record, a action) error {
	if t.world.Work > 0 {
		s.shardStep(r, a)
		return nil
	}
	//exhaustive:ignore
	switch a.kind {
	case nodeAdvances:
		return t.writeRows(s, r)
	case nodeBegins:
		r.barrier, r.write = writes, 0
	case nodeWrites:
		r.barrier = wrote
		return t.writeBarrier(s, r)
	case nodeUnsure:
		r.barrier = unsure
		if a.recordFlag() {
			return t.writeBarrier(s, r)
		}
	case nodePasses:
		r.barrier, r.pass = passes, 0
		return t.checkPass(s, r)
	default: // nodeUnblocks
		r.barrier, r.write, r.pass = waits, 0, 0
		r.at++
		s.reach(r)
	}
	return nil
}

// writeRows writes rows up to the next track position.
func (t *stepper) writeRows(s *state, r *record) error {
	w := t.world
	table := &s.at.shape.tabs[s.at.shape.rows[r.row].table]
	r.at++
	for i := range w.Barriers {
		e := &w.Barriers[i]
		if r.at > e.before || !e.affects(table) {
			continue
		}
		b := s.at.shape.barrier(e)
		if s.written&(1<<i) != 0 || b != nil && b.Status == fsm.BarrierInWriting {
			return violation("rows before a barrier are not written after it", "rows up to %s, barrier %s", w.Track[r.at], e.name())
		}
	}
	s.reach(r)
	return nil
}

// reach records a placement's progress at the sink. A dispatcher that is being removed is ignored, since its range starts
// over.
func (s *state) reach(r *record) {
	if r.row < 0 || s.at.shape.rows[r.row].Leaving {
		return
	}
	for i := range s.done {
		if r.cells&(1<<i) != 0 {
			s.done[i] = max(s.done[i], r.at)
		}
	}
}

// writeBarrier writes a barrier to the sink, and checks that every affected dispatcher has reached it. The sink
// deduplicates, so writing it again has no effect.
func (t *stepper) writeBarrier(s *state, r *record) error {
	w := t.world
	if w.Work > 0 {
		s.commitAction(r)
		return nil
	}
	i := w.blockingBarrier(&s.at.shape.tabs[s.at.shape.rows[r.row].table], r.at)
	e := &w.Barriers[i]
	if s.written&(1<<i) != 0 {
		return nil
	}
	sh := s.at.shape
	for d := range sh.rows {
		row := &sh.rows[d]
		if row.Leaving || !e.affects(&sh.tabs[row.table]) {
			continue
		}
		for c := range w.Cells {
			if row.cells&(1<<c) != 0 && s.done[c] < e.before {
				return violation("a barrier is written only after all dispatchers reach it", "%s, while %s is only at %s",
					e.name(), w.cellNames(1<<c), w.Track[s.done[c]])
			}
		}
	}
	s.written |= 1 << i
	s.advancePast(w, e)
	return nil
}

// advancePast advances the sink's progress past a written or skipped barrier, for all cells that were blocked at it.
func (s *state) advancePast(w *World, e *barrierDef) {
	sh := s.at.shape
	for d := range sh.rows {
		row := &sh.rows[d]
		if !e.affects(&sh.tabs[row.table]) {
			continue
		}
		for c := range w.Cells {
			if row.cells&(1<<c) != 0 && s.done[c] == e.before {
				s.done[c] = e.after
			}
		}
	}
}

func (t *stepper) checkPass(s *state, r *record) error {
	w := t.world
	i := w.blockingBarrier(&s.at.shape.tabs[s.at.shape.rows[r.row].table], r.at)
	if (s.written|s.skipped)&(1<<i) == 0 {
		return violation("no dispatcher passes an unwritten barrier", "dispatcher %d passes %s",
			s.at.shape.rows[r.row].ID, w.Barriers[i].name())
	}
	if s.skipped&(1<<i) != 0 { // the dispatcher may have arrived after the decision
		s.advancePast(w, &w.Barriers[i])
	}
	return nil
}

// checkTrack checks that no stored position or watermark is ahead of the sink, and that at most one barrier write is in
// progress.
func (t *stepper) checkTrack(s *state) error {
	w := t.world
	if len(w.Track) == 0 {
		return nil
	}
	sh := s.at.shape
	for d := range sh.rows {
		row := &sh.rows[d]
		if row.Leaving {
			continue
		}
		at, mark := w.trackIndex(row.Position), w.trackIndex(sh.feeds[0].Watermark)
		for c := range w.Cells {
			if row.cells&(1<<c) == 0 {
				continue
			}
			if at > int(s.done[c]) {
				return violation("no rows are skipped", "dispatcher %d would start at %s, but the sink is at %s",
					row.ID, row.Position, w.Track[s.done[c]])
			}
			if mark > int(s.done[c]) {
				return violation("the watermark is never ahead of the sink", "it is at %s, and dispatcher %d has reached %s",
					sh.feeds[0].Watermark, row.ID, w.Track[s.done[c]])
			}
		}
	}
	return t.checkWriters(s)
}

func (t *stepper) checkWriters(s *state) error {
	writers := 0
	for i := range t.world.Nodes {
		for j := range s.nodes[i].count {
			if s.nodes[i].records[j].barrier == writes {
				writers++
			}
		}
	}
	if writers > 1 {
		return violation("one barrier writer at a time", "found %d", writers)
	}
	return nil
}

// watermarkActions advances the watermark to any track position up to the minimum over all running sets.
func (t *stepper) watermarkActions(s *state, buf []action) []action {
	w, sh := t.world, s.at.shape
	if w.Work > 0 {
		return t.shardWatermarkActions(s, buf)
	}
	least := len(w.Track) - 1
	for d := range sh.rows {
		row := &sh.rows[d]
		if !row.HasRun {
			continue
		}
		r := s.recordOf(int8(d))
		if r == nil {
			return buf
		}
		at := int(r.at)
		if ahead := w.blockingBarrier(&sh.tabs[row.table], r.at); ahead >= 0 && w.Node.WaitsBeyond {
			at = int(w.Barriers[ahead].after)
		}
		least = min(least, at)
	}
	for i := 0; i <= least; i++ {
		if sh.feeds[0].Watermark.Less(w.Track[i]) {
			buf = append(buf, doAdvance.with(uint8(i)))
		}
	}
	return buf
}

// batchReportActions appends one report for a node's whole running set, if all of it is blocked at the same barrier.
func (t *stepper) batchReportActions(s *state, n int, buf []action) []action {
	w, sh := t.world, s.at.shape
	for i := range w.Barriers {
		waiting, passing, some := true, true, false
		for d := range sh.rows {
			row := &sh.rows[d]
			if row.node != n || !row.HasRun || sh.tabs[row.table].Trigger {
				continue
			}
			r := s.recordOf(int8(d))
			some = true
			blocked := r.at == w.Barriers[i].before && r.ran && w.Barriers[i].affects(&sh.tabs[row.table])
			waiting = waiting && blocked
			passing = passing && blocked && r.barrier == passes
		}
		if some && waiting {
			buf = append(buf, doBarrierAll.with(uint8(n), uint8(i), uint8(fsm.BarrierReportWaiting)))
		}
		if some && passing {
			buf = append(buf, doBarrierAll.with(uint8(n), uint8(i), uint8(fsm.BarrierReportPassed)))
		}
	}
	return buf
}

package explore

import "github.com/weir-project/weir/fsm"

// stepper enumerates and executes transitions.
type stepper struct {
	world   *World
	machine *machine
}

// actions appends the enabled actions of a state, in a deterministic order.
func (t *stepper) actions(s *state, buf []action) []action {
	buf = t.restoreActions(s, append(buf, s.at.commands...))
	if t.world.allows(doAdvance) {
		buf = t.watermarkActions(s, buf)
	}
	for i := range t.world.Nodes {
		n := &s.nodes[i]
		if n.late != 0 && t.world.Node.AckRejected {
			buf = append(buf, nodeRevived.with(uint8(i)))
		}
		if n.sent != 0 {
			buf = append(buf, nodeLands.with(uint8(i)))
		}
		if !n.registered {
			continue
		}
		if t.world.AllAtOnce {
			buf = t.batchReportActions(s, i, buf)
		}
		buf = t.leaseActions(s, uint8(i), buf)
		for j := range n.count {
			buf = t.reportActions(s, &n.records[j], buf)
			if !n.fenced {
				buf = t.placementActions(s, &n.records[j], uint8(i), j, buf)
			}
		}
	}
	return buf
}

// leaseActions lets a node lose its lease at any time. Only then may it be expired or send Goodbye.
func (t *stepper) leaseActions(s *state, i uint8, buf []action) []action {
	n := &s.nodes[i]
	if t.world.Leases {
		return t.tickActions(n, i, buf)
	}
	fenced := s.at.shape.nodes[i].status == fsm.NodeStatusFenced
	if !n.fenced && (t.world.losable(int(i)) || fenced) {
		buf = append(buf, nodeFenced.with(i))
		if n.writing() {
			buf = append(buf, nodeFenced.with(i, 1))
		}
	}
	if n.fenced || t.world.Node.LateFence {
		buf = append(buf, doExpire.with(i), doGoodbye.with(i))
	}
	return buf
}

// exitActions lets a process exit at any time, after which its successor or parent may report that. The leader's wait is
// complete once the process has no writes in flight.
func (t *stepper) exitActions(n *node, i uint8, buf []action) []action {
	if !n.fenced {
		buf = append(buf, nodeExits.with(i))
	}
	if !n.fenced && !t.world.Node.FalseProof {
		return buf
	}
	buf = append(buf, doSucceed.with(i), doExited.with(i))
	if n.sent == 0 && t.world.MaxWriteMS > 0 {
		buf = append(buf, doSucceed.with(i, 1), doExited.with(i, 1))
	}
	return buf
}

// tickActions models leases: a node pauses when its lease lapses, and resumes on the ack of a tick. The leader proposes an
// expiry, conditional on the last tick, only after a wait by which the node has paused.
func (t *stepper) tickActions(n *node, i uint8, buf []action) []action {
	if t.world.Exits {
		buf = t.exitActions(n, i, buf)
	}
	if !n.paused && !n.fenced {
		buf = append(buf, nodeLapses.with(i))
	}
	over := n.paused || n.fenced && n.sent == 0
	if n.expiry == notProposed && (over || t.world.Node.LateFence) {
		buf = append(buf, proposeExpiry.with(i))
	}
	switch n.expiry {
	case proposedFresh:
		buf = append(buf, doExpire.with(i))
	case proposedStale:
		buf = append(buf, doExpireLate.with(i))
	case notProposed:
	}
	return append(buf, doTick.with(i), doTick.with(i, 1))
}

// reportActions delivers any report that a node has ever sent for a current placement.
func (t *stepper) reportActions(s *state, r *record, buf []action) []action {
	if r.row < 0 {
		return buf
	}
	d := uint8(r.row)
	if r.ran {
		buf = append(buf, doReport.with(d, uint8(fsm.ReportRunning)))
		buf = r.shardReportActions(t.barrierReportActions(s, r, buf))
	}
	if r.owesBarrierReport(t.world, s.at.shape) {
		return buf
	}
	for _, end := range [...]localPhase{r.phase, r.reported} {
		switch end {
		case stopped:
			buf = append(buf, doReport.with(d, uint8(fsm.ReportStopped), r.positionOperand()))
			if t.world.hasFatalErrors() {
				buf = append(buf, fatalStop(d))
			}
		case failed:
			buf = append(buf, doReport.with(d, uint8(fsm.ReportStartFailed)))
		case unseen, building, running:
		}
	}
	return buf
}

// placementActions appends a node's local steps for one placement.
func (t *stepper) placementActions(s *state, r *record, i, j uint8, buf []action) []action {
	step := func(k kind) { buf = append(buf, k.with(i, j)) }
	switch {
	case r.phase == unseen:
		if r.mayStart() {
			step(nodeStarts)
		}
		if r.mayStop() {
			step(nodeToldStop)
		}
	case r.phase == building:
		step(nodeBuilt)
		step(nodeFails)
	case r.phase == running && t.world.Work > 0:
		buf = t.shardActions(s, r, i, j, buf)
	case r.phase == running:
		buf = t.runningActions(s, r, i, j, buf)
	case r.row < 0: // ended, and the state machine knows
		step(nodeAcked)
	case t.world.Node.ForgetsOnReport:
		step(nodeAcked)
	}
	return buf
}

// take executes an action and returns any violation. ok is false if the action exceeds the world's bounds or has no effect.
func (t *stepper) take(s *state, a action) (ok bool, err error) {
	switch {
	case a.kind <= lastCommand:
		e := t.machine.step(s.at, a)
		if e.err != nil {
			return true, e.err
		}
		if !t.applyEdge(s, a, e) {
			return false, nil
		}
		if e.completed != nil {
			err = s.checkCompletion(t.world, e.completed)
		}
	case a.kind >= takeBackup:
		err = t.restoreStep(s, a)
	default:
		err = t.nodeStep(s, a)
	}
	if err != nil {
		return true, err
	}
	s.normalize(t.world)
	if both := s.overlap(t.world); both != 0 {
		return true, violation("one writer per key", "two dispatchers write %s", t.world.cellNames(both))
	}
	if err := s.checkFailsafe(t.world); err != nil {
		return true, err
	}
	if t.world.Work > 0 {
		return true, s.checkWork(t.world)
	}
	return true, t.checkTrack(s)
}

// applyEdge updates the model for an applied command. It returns false if nothing changed or the world's bounds are
// exceeded.
func (t *stepper) applyEdge(s *state, a action, e *edge) bool {
	told := s.hearResult(a, e)
	if a.kind == doBarrierReport && e.reports[0] == fsm.BarrierPass {
		r := s.recordOf(int8(a.dispatcher()))
		told = r.pass != a.barrier()+1 && r.phase == running
		r.pass = a.barrier() + 1
	}
	if a.kind == doTick || a.kind == doExpireLate {
		return s.nodes[a.node()].ticked(a, e)
	}
	if e.unchanged {
		return told
	}
	if a.kind == doWait {
		s.waited()
	}
	if a.kind == doAddTable {
		s.beginAtPresent(t.world, t.world.Tables[a.table()].Name)
	}
	if a.kind == doDecide {
		switch a.decision() {
		case fsm.DecideWritten: // administrators decide correctly
			if s.written&(1<<a.index()) == 0 {
				return false
			}
		case fsm.DecideSkip:
			s.skipped |= 1 << a.index()
			s.advancePast(t.world, &t.world.Barriers[a.index()])
		case fsm.DecideWriteAgain:
		}
	}
	return s.follow(t.world, e)
}

// ticked applies a tick or a late expiry and reports whether the node changed. An accepted tick makes an in-flight expiry
// stale, and its ack reopens the gate.
func (n *node) ticked(a action, e *edge) bool {
	was := *n
	switch {
	case a.kind == doExpireLate:
		n.expiry = notProposed
	case e.rejected == 0:
		if n.expiry == proposedFresh {
			n.expiry = proposedStale
		}
		n.paused = n.paused && !a.nodeFlag()
	}
	return *n != was
}

// nodeStep executes a node's local step.
func (t *stepper) nodeStep(s *state, a action) error {
	n := &s.nodes[a.node()]
	//exhaustive:ignore
	switch a.kind {
	case nodeFenced:
		return t.loseLease(s, n, a.nodeFlag())
	case nodeExits:
		n.exit(t.world)
		return t.loseLease(s, n, false)
	case nodeLands:
		n.sent = 0
		return nil
	}
	r := &n.records[a.record()]
	//exhaustive:ignore
	switch a.kind {
	case nodeLapses:
		n.paused = true
	case proposeExpiry:
		n.expiry = proposedFresh
	case nodeRevived:
		n.zombie, n.late = n.late, 0
	case nodeStarts:
		return t.starts(s, n, r)
	case nodeToldStop:
		r.phase, r.hasPosition = stopped, false
		n.execute(r.stops)
	case nodeBuilt:
		r.phase, r.ran = running, true
		s.claim(t.world, r.cells)
	case nodeFails:
		r.phase = failed
	case nodeStops:
		r.phase, r.hasPosition = stopped, a.recordFlag()
		if r.barrier == writes { // only a shard stops in the middle of one
			r.barrier = waits
		}
	case nodeAcked:
		t.acked(n, r)
	default:
		return t.trackStep(s, r, a)
	}
	return nil
}

// starts executes a start order, at the position stored in the state machine.
func (t *stepper) starts(s *state, n *node, r *record) error {
	r.phase = building
	n.execute(r.starts)
	s.startShard(r)
	if len(t.world.Track) > 0 && r.row >= 0 {
		r.from = uint8(t.world.trackIndex(s.at.shape.rows[r.row].Position))
		r.at = r.from
	}
	return nil
}

// acked makes the node forget a placement and ignore all orders issued before the placement ended.
func (t *stepper) acked(n *node, r *record) {
	rules := &t.world.Node
	if rules.ForgetsOnReport && r.row >= 0 {
		r.reported = r.phase
	}
	r.phase = unseen
	if !rules.ForgetsMark && !rules.ForgetsOnReport {
		n.execute(r.ended)
	}
}

// exit ends a process. Its in-flight writes to a sink that checks no tokens may still take effect, unless it had already
// paused.
func (n *node) exit(w *World) {
	for i := range n.count {
		if r := &n.records[i]; r.phase.writes() && !n.paused && w.MaxWriteMS > 0 {
			n.sent |= r.cells
		}
	}
	n.paused = false
}

// loseLease stops all of a node's work. Earlier reports may still arrive. An in-flight barrier write succeeds if lands is
// set.
func (t *stepper) loseLease(s *state, n *node, lands bool) error {
	n.fenced = true
	for i := range n.count {
		r := &n.records[i]
		if r.barrier == writes {
			if lands {
				if err := t.writeBarrier(s, r); err != nil {
					return err
				}
			}
			r.barrier = waits
		}
		if r.phase.writes() {
			r.phase = unseen
		}
	}
	return nil
}

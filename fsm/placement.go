package fsm

import "strings"

// A placement assigns a dispatcher to one incarnation of a node, under an epoch that is never reused. It goes through these
// phases:
//
//	absent --place--> starting --"running"--> running --operator--> stopping --"stopped"--> absent, or placed again
//
// The leader derives start and stop orders from the phase (orders.go), and the node's reports advance it. Both may be lost,
// duplicated or delayed, so the rules rest on two invariants:
//
//   - A report counts only if it names the dispatcher's current incarnation and epoch, and fits the current phase.
//   - A placement ends only when it can no longer write: its node has reported that it stopped or failed to start, or its
//     incarnation has ended. A timeout alone never ends one.
//
// Every end goes through placementEnded. An operator that was waiting for the stop continues in the same command, so the old
// placement always ends before a new one for the same keys begins.

// endCause describes why a placement or an operator ended.
type endCause struct {
	reason, detail string
	// failure is set if the node itself reported the end, or was lost in a crash loop. The end then counts toward the scheduler's
	// backoff, unless the placement had been ordered to stop.
	failure bool
	// crashed is the node that was lost in a crash loop. unproven means that another changefeed may have caused the crash, so
	// this one must not be failed for it.
	crashed  NodeName
	unproven bool
	// fatal means that a new placement cannot help.
	fatal bool
	// agoMS is how long before its report a worker has exited.
	agoMS uint32
	// culprit and exitCause are the Shard and the Cause of a ReportExit.
	culprit, exitCause string
}

// matches reports whether (inc, epoch) is the dispatcher's current placement.
func matches(row Dispatcher, inc Incarnation, epoch Epoch) bool {
	return row.Phase != Absent && row.Incarnation == inc && row.Epoch == epoch
}

func (m *ReportPlacements) apply(s *State, x entryContext) Verdict {
	n, v := s.currentNode(m.Node, m.Incarnation)
	if !v.OK() {
		return v
	}
	v.Reports = make([]Reason, len(m.Reports))
	for i := range m.Reports {
		v.Reports[i] = s.applyPlacementReport(n, &m.Reports[i], x)
	}
	return v
}

// IsCurrent reports whether the pair is its dispatcher's current placement and is on the incarnation.
func (d *data) IsCurrent(inc Incarnation, p Pair) bool {
	row, ok := d.Dispatcher(p.Dispatcher)
	return ok && matches(row, inc, p.Epoch)
}

// ReportAnswer returns Apply's answer to a placement report. A report changes the state (ReportCounted) only if it is
// about the current placement and fits its phase.
//
//	report        Starting                   Running                Stopping
//	running       -> Running                 inert                  inert
//	stopped       operator failed, -> Absent -> Absent              next phase
//	start failed  operator failed, -> Absent inert                  next phase
func (d *data) ReportAnswer(inc Incarnation, r *PlacementReport) Reason {
	if d.isAboutWarmUp(r) {
		return d.answerWarm(inc, r)
	}
	row, ok := d.Dispatcher(r.Dispatcher)
	if !ok || !matches(row, inc, r.Epoch) {
		if r.What == ReportRunning {
			return ReportStale
		}
		return ReportInert
	}
	switch {
	case r.What == ReportRunning && row.Phase == Starting:
		return ReportCounted
	case r.What == ReportStopped, r.What == ReportStartFailed && row.Phase != Running:
		return ReportCounted
	default:
		return ReportInert
	}
}

// applyPlacementReport answers a placement report, and records it if it counts.
func (s *State) applyPlacementReport(n Node, r *PlacementReport, x entryContext) Reason {
	if answer := s.ReportAnswer(n.Incarnation, r); answer != ReportCounted {
		return answer
	}
	if s.isAboutWarmUp(r) {
		s.noteWarm(r, x)
		return ReportCounted
	}
	row, _ := s.Dispatcher(r.Dispatcher)
	if r.What == ReportRunning {
		s.placementRuns(row, x)
		return ReportCounted
	}
	if r.What == ReportStopped && r.HasPosition && r.Position.Valid() {
		row.Position = s.stoppedAt(row, r.Position)
	}
	s.keepNotes(row, r.Notes)
	s.placementEnded(row, s.causeOf(r, row.Phase), x)
	return ReportCounted
}

// stoppedAt returns a dispatcher's position after a stop report. The position never decreases, and never passes an unwritten
// barrier that the dispatcher participates in.
func (s *State) stoppedAt(row Dispatcher, reported Position) Position {
	if s.barriers.len() > 0 {
		t, _ := s.Table(row.Table)
		for _, key := range s.barriersConcerning(t) {
			b, _ := s.Barrier(key)
			crosses := row.Position.Less(b.Key.At) && b.Key.Before().Less(reported)
			if crosses && b.Status != BarrierPassing {
				reported = b.Key.Before()
				break
			}
		}
	}
	return row.Position.Max(reported)
}

// causeOf returns the cause that a report gives for the end of a placement. If the report has no reason code, one is derived from
// its kind, except after a stop order: recordHistory then names the operator instead.
func (d *data) causeOf(r *PlacementReport, phase Phase) endCause {
	why := endCause{reason: r.Reason, detail: truncate(r.Detail), failure: true, fatal: r.Fatal}
	if len(why.reason) > maxName {
		why.reason = why.reason[:maxName]
	}
	if d.storesValidUTF8() { // truncation may split a character, and the API cannot return invalid UTF-8
		why.reason, why.detail = strings.ToValidUTF8(why.reason, ""), strings.ToValidUTF8(why.detail, "")
	}
	if why.reason == "" && phase != Stopping {
		why.reason = r.What.reason()
	}
	// A node that shuts down reports its stopped placements if its Goodbye is delayed. The dispatchers have not failed.
	// Neither have the shards of a worker whose lease has lapsed.
	blameless := (why.reason == EndedByGoodbye || why.reason == EndedByLapse) && !why.fatal
	if blameless && d.forgivesFailures() {
		why.failure = false
	}
	return why
}

// truncate bounds the size of text that is stored in the state.
func truncate(text string) string { return text[:min(len(text), maxDetail)] }

func truncateUTF8(text string) string { return strings.ToValidUTF8(truncate(text), "") }

// place orders a start on an incarnation under a new epoch.
func (s *State) place(row Dispatcher, inc Incarnation, slot OpID, x entryContext) Epoch {
	row.Incarnation, row.Epoch, row.Slot = inc, s.nextEpoch(), slot
	row.HasRun, row.Waits, row.PlacedAt, row.Position = false, false, x.index, s.startOf(row)
	s.setPhase(row, Starting, x)
	return row.Epoch
}

// setPhase moves the dispatcher to a phase and stores it.
func (s *State) setPhase(row Dispatcher, phase Phase, x entryContext) {
	// PhaseMS is about to be overwritten, so this is the last chance to see how long the placement has been running.
	if phase == Stopping {
		s.forgiveFailures(&row)
	}
	row.Phase, row.PhaseAt, row.PhaseMS = phase, x.index, s.meta.TimeMS
	s.setDispatcher(row)
}

// placementRuns handles a "running" report, and finishes the operator that started the placement. That is always an Add or a
// Move: no other operator starts a placement, and one that is aborted moves its dispatcher to Stopping.
func (s *State) placementRuns(row Dispatcher, x entryContext) {
	s.noteLoaded(row)
	op := row.Slot
	row.Slot, row.HasRun = 0, true
	s.setPhase(row, Running, x)
	s.finish(op, OpDone, endCause{}, x)
}

// placementEnded handles a confirmed stop, a failed start or the end of an incarnation. In each case the epoch can no longer
// write.
func (s *State) placementEnded(row Dispatcher, why endCause, x entryContext) {
	phase, op := row.Phase, row.Slot
	s.recordHistory(row, why, x)
	s.revokePermission(row)
	s.dropArrivalOf(row)
	if why.fatal {
		s.parkIfShard(row, why, x)
	}
	if phase == Stopping {
		s.originStopped(row, op, why, x)
	} else {
		s.forgiveFailures(&row)
		if why.failure {
			s.countFailure(&row)
		}
		s.endedUnordered(row, why, x)
		if why.failure {
			s.cancelForFailure(row.ID, x)
		}
	}
	s.maybeFailFeed(row, phase == Stopping, why, x)
}

// endedUnordered continues after the end of a placement that was starting or running.
func (s *State) endedUnordered(row Dispatcher, why endCause, x entryContext) {
	op, _ := s.operators.get(row.Slot)
	if op.Warming {
		s.originEndedEarly(row, op, why, x)
		return
	}
	s.makeAbsent(row, 0, x)
	if row.Phase == Starting {
		s.finish(op.ID, OpFailed, why, x)
	}
}

// maybeFailFeed fails the changefeed after a fatal error or Policy.FailAfter consecutive failures of one dispatcher. An
// ordered stop does not trigger that limit. A group never fails; see group_failures.go.
func (s *State) maybeFailFeed(row Dispatcher, ordered bool, why endCause, x entryContext) {
	after := s.meta.Policy.FailAfter
	failsTooOften := !ordered && after != 0 && row.Failures >= after
	hopeless := why.failure && (why.fatal || failsTooOften)
	if row.Leaving || !hopeless {
		return
	}
	if why.crashed != "" {
		why.reason, why.detail = FailedByCrashLoop, CrashLoopDetail(why.crashed, row.Failures)
	}
	if feed, ok := s.ChangefeedByID(ChangefeedID(s.feedOf(row))); ok && !feed.IsGroup() && !why.unproven {
		s.failFeed(feed, row.ID, why, x)
	}
}

// originStopped advances the operator that was waiting for the dispatcher to stop.
func (s *State) originStopped(row Dispatcher, id OpID, why endCause, x entryContext) {
	op, _ := s.operators.get(id)
	switch {
	case op.Kind == OpRemove:
		s.deleteDispatcher(row, x)
		s.finish(id, OpDone, endCause{}, x)
	case op.Kind == OpMerge && op.Aborting:
		s.makeAbsent(row, 0, x)
		s.leaveMerge(op, x)
	case op.Kind == OpMerge:
		s.sourceStopped(row, op, x)
	case op.Aborting:
		s.makeAbsent(row, 0, x)
		s.finish(id, op.AbortResult, endCause{reason: op.Reason, detail: op.Detail}, x)
	case op.Kind == OpMove:
		s.startDestination(row, op, x)
	case op.Kind == OpSplit:
		s.completeSplit(row, op, x)
	default: // OpStop
		s.makeAbsent(row, 0, x)
		s.finish(id, OpDone, why, x)
	}
}

// startDestination continues a Move whose origin has stopped. The destination's incarnation was bound at admission, so the
// Move fails if that node has restarted since.
func (s *State) startDestination(row Dispatcher, op Operator, x entryContext) {
	n, ok := s.NodeOf(op.ToIncarnation)
	if !ok || n.Status != NodeStatusLive {
		s.makeAbsent(row, 0, x)
		s.finish(op.ID, OpFailed, destinationUnfit(op.To), x)
		return
	}
	op.Epoch, op.Moved = s.place(row, op.ToIncarnation, op.ID, x), true
	s.setOperator(op)
}

func destinationUnfit(name NodeName) endCause {
	return endCause{reason: DestinationLost, detail: "the destination " + string(name) + " cannot take work any more"}
}

// makeAbsent clears the dispatcher's placement. slot is zero except for a source that stays in its Merge.
func (s *State) makeAbsent(row Dispatcher, slot OpID, x entryContext) {
	row.Incarnation, row.Epoch, row.Slot, row.HasRun, row.Waits, row.PlacedAt = 0, 0, slot, false, false, 0
	s.setPhase(row, Absent, x)
}

// ranHealthy reports whether the placement has been running for Policy.HealthyMS.
func (d *data) ranHealthy(row *Dispatcher) bool {
	return row.Phase == Running && d.meta.TimeMS-row.PhaseMS >= d.meta.Policy.HealthyMS
}

// forgiveFailures is called when a placement leaves the phase Running. It clears the dispatcher's failure count if the placement
// has run for Policy.HealthyMS.
func (s *State) forgiveFailures(row *Dispatcher) {
	s.replayRun(row)
	s.recordRun(row)
	if s.forgivesFailures() && s.ranHealthy(row) {
		row.Failures = 0
	}
}

// countFailure records a failure for the scheduler's backoff.
func (s *State) countFailure(row *Dispatcher) {
	if s.ranHealthy(row) {
		row.Failures = 0
	}
	row.Failures++
	row.FailedMS = s.meta.TimeMS
}

// recordHistory adds the ending placement to its dispatcher's history.
func (s *State) recordHistory(row Dispatcher, why endCause, x entryContext) {
	n, _ := s.NodeOf(row.Incarnation)
	var op Operator
	if row.Phase == Stopping && why.failure && why.reason == "" {
		op, _ = s.operators.get(row.Slot)
		why.reason, why.detail = EndedByOperator, ""
	}
	record := PlacementRecord{
		Dispatcher: row.ID, Epoch: row.Epoch, Node: n.Name, Incarnation: row.Incarnation, HasRun: row.HasRun,
		PlacedAt: row.PlacedAt, EndedAt: x.index, EndedMS: s.meta.TimeMS, WallMS: x.wallMS, Reason: why.reason,
		Detail: why.detail, Operator: op.ID, OperatorKind: op.Kind, Cause: op.Cause, Position: row.Position,
	}
	if s.recordsShardRuns(&n) {
		record.Group, record.RanMS = ChangefeedID(s.feedOf(row)), s.ranMS(&row)
	}
	s.addRecord(record)
}

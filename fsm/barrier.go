package fsm

import "slices"

// The first counted "waiting" report opens a barrier. When every participant has reached it, one of them is granted the
// write permission. Its "written" report applies the schedule effects and releases the others. Once all have passed, only
// a record remains.
//
//	collecting --covered--> writing --written--> passing --all passed--> ended (written)
//	    ^                      |                    ^
//	    +--holder ended--------+--holder ended,     +--decided: written, skip
//	    |                          unknown--> needs-decision
//	    +----------------------------------------------+ decided: write again
//
// Reported positions outlive the placement that reported them. "waiting" proves that everything before the key is
// downstream, and "written" or "passed" that the span is past it, so a later placement starts there.

func (m *ReportBarrier) apply(s *State, x entryContext) Verdict {
	n, v := s.currentNode(m.Node, m.Incarnation)
	if !v.OK() {
		return v
	}
	for i := range m.Reports {
		r := &m.Reports[i]
		if r.All {
			v.Reports = append(v.Reports, s.applyAllReport(n.Incarnation, r, x))
			continue
		}
		for _, p := range r.Pairs {
			v.Reports = append(v.Reports, s.applyBarrierReport(n.Incarnation, r, p, x))
		}
	}
	return v
}

// BarrierAnswer returns Apply's answer to one placement's barrier report. Only a report that is answered with
// ReportCounted changes the state.
func (d *data) BarrierAnswer(inc Incarnation, r *BarrierReport, p Pair) Reason {
	row, ok := d.Dispatcher(p.Dispatcher)
	if !ok || !matches(row, inc, p.Epoch) {
		return ReportStale
	}
	feed, _ := d.ChangefeedByID(r.Key.Changefeed)
	t, _ := d.Table(row.Table)
	if t.Changefeed != feed.ID || feed.Run != r.Key.Run {
		return BarrierForget
	}
	if !r.Key.Valid() || !feed.hasKey(r.Key.At) {
		return Malformed
	}
	switch r.What {
	case SaidWaiting:
		return d.answerWaiting(feed, row, r)
	case SaidPassed:
		return d.answerPassed(row, t, r.Key)
	case SaidWritten, SaidNotBegun, SaidUnknown:
		return d.answerHolder(row, r)
	default:
		return Malformed
	}
}

// applyBarrierReport answers one placement's report, and records it if it counts.
func (s *State) applyBarrierReport(inc Incarnation, r *BarrierReport, p Pair, x entryContext) Reason {
	if answer := s.BarrierAnswer(inc, r, p); answer != ReportCounted {
		return answer
	}
	row, _ := s.Dispatcher(p.Dispatcher)
	b, _ := s.Barrier(r.Key)
	switch r.What {
	case SaidWaiting:
		s.recordWaiting(row, r, x)
	case SaidPassed:
		s.movePast(row, r.Key)
	case SaidWritten:
		s.movePast(row, r.Key)
		s.markWritten(b, BarrierWritten, x)
	case SaidNotBegun, SaidUnknown:
		b.Unknown, b.NotBegun = r.What == SaidUnknown, r.What == SaidNotBegun
		s.setBarrier(b)
	}
	return ReportCounted
}

func (s *State) movePast(row Dispatcher, key BarrierKey) {
	row.Position, row.Waits = key.At, false
	s.setDispatcher(row)
}

// BarrierAnswerAll is BarrierAnswer for a report with All set. It returns ReportCounted if the report counts for any
// placement; Apply may then return the answer for another placement.
func (d *data) BarrierAnswerAll(inc Incarnation, r *BarrierReport) Reason {
	counts := false
	answer := d.answerAll(inc, r, func(p Pair) Reason {
		if counts {
			return ReportCounted
		}
		got := d.BarrierAnswer(inc, r, p)
		counts = got == ReportCounted
		return got
	})
	if counts {
		return ReportCounted
	}
	return answer
}

func (s *State) applyAllReport(inc Incarnation, r *BarrierReport, x entryContext) Reason {
	return s.answerAll(inc, r, func(p Pair) Reason { return s.applyBarrierReport(inc, r, p, x) })
}

// answerAll combines the answers for the node's placements of the changefeed, without the exceptions and the trigger,
// whose barriers form a chain.
func (d *data) answerAll(inc Incarnation, r *BarrierReport, answerOne func(Pair) Reason) Reason {
	feed, ok := d.ChangefeedByID(r.Key.Changefeed)
	if !ok || (r.What != SaidWaiting && r.What != SaidPassed) {
		return BarrierForget
	}
	if d.runningSets.get(feed.ID, inc).hash != r.SetHash {
		return SetMismatch
	}
	except := map[DispatcherID]bool{feed.Trigger: true}
	for _, id := range r.Except {
		except[id] = true
	}
	spec := r.Spec
	if b, known := d.knownBarrier(r.Key); known {
		spec = b.Spec
	}
	answer := ReportInert
	for _, row := range d.runningSetRows(feed.ID, inc) {
		if t, _ := d.Table(row.Table); except[row.ID] || !spec.concerns(t) {
			continue
		}
		got := answerOne(Pair{row.ID, row.Epoch})
		if got != ReportInert && (got != ReportCounted || answer == ReportInert) {
			answer = got // an answer that requires action from the node takes precedence
		}
	}
	return answer
}

// runningSetRows returns a copy of the incarnation's running set for a changefeed, so the caller can update rows while
// iterating.
func (d *data) runningSetRows(feed ChangefeedID, inc Incarnation) []Dispatcher {
	var rows []Dispatcher
	for row := range d.DispatchersOn(inc) {
		if row.HasRun && d.feedOf(row) == uint64(feed) {
			rows = append(rows, row)
		}
	}
	return rows
}

// hasKey reports whether the changefeed can have a barrier at the position.
func (f *Changefeed) hasKey(at Position) bool {
	if at.Stage == StageDDL {
		return true
	}
	return f.SyncPointEvery != 0 && at.TS != 0 && at.TS%f.SyncPointEvery == 0 && f.SyncPointAfter.Less(at)
}

// answerWaiting answers a report that everything of the span before the key is downstream and the dispatcher is blocked.
func (d *data) answerWaiting(feed Changefeed, row Dispatcher, r *BarrierReport) Reason {
	key := r.Key
	switch {
	case row.Phase == Starting:
		return BarrierRetry
	case row.Phase != Running:
		return ReportInert
	case !row.Position.Less(key.At):
		return BarrierPass
	}
	b, open := d.Barrier(key)
	if _, known := d.knownBarrier(key); (known && !open) || !feed.Watermark.Less(key.At) {
		return BarrierPass
	}
	if answer := d.mayWait(feed, row, r, b, open); answer != Accepted {
		return answer
	}
	if open && row.Waits && row.Position == key.Before() {
		return ReportInert
	}
	return ReportCounted
}

func (s *State) recordWaiting(row Dispatcher, r *BarrierReport, x entryContext) {
	key := r.Key
	feed, _ := s.ChangefeedByID(key.Changefeed)
	b, open := s.Barrier(key)
	if !open {
		b = s.openBarrier(row, r, x)
	}
	if row.ID == feed.Trigger {
		b.TriggerSaid = true
		feed.Chain = feed.Chain.Max(key.At)
		s.setChangefeed(feed)
	}
	s.setBarrier(b)
	row.Position, row.Waits = row.Position.Max(key.Before()), true
	s.setDispatcher(row)
}

// openBarrier creates a barrier. A barrier that ended void is reopened if a participant reaches it later; its permission
// numbers then continue.
func (s *State) openBarrier(row Dispatcher, r *BarrierReport, x entryContext) Barrier {
	void, _ := s.BarrierRecord(r.Key)
	if void.Seq != 0 {
		s.dropBarrierRecord(void.Key, void.Seq)
	}
	return Barrier{
		Key: r.Key, Spec: r.Spec, Status: BarrierCollecting, OpenedAt: x.index, OpenedMS: s.meta.TimeMS, OpenedBy: row.ID,
		DeadlineMS: s.deadlineAfter(s.meta.Policy.BarrierDeadlineMS), Permission: void.Permission,
	}
}

// mayWait checks that the report's spec is valid and matches earlier reports, and that the dispatcher has not skipped a
// barrier.
func (d *data) mayWait(feed Changefeed, row Dispatcher, r *BarrierReport, b Barrier, open bool) Reason {
	t, _ := d.Table(row.Table)
	switch {
	case open && !b.Spec.Equal(&r.Spec):
		return SpecMismatch
	case !open && d.checkSpec(r) != "":
		return Malformed
	case !r.Spec.concerns(t):
		return Malformed
	case d.earlierOpen(feed, row, t, r.Key) || feed.skipsSyncPoint(row, r.Key):
		return EarlierEventOpen
	case t.Trigger && (!open || !b.TriggerSaid) && !d.followsChain(feed, row, r):
		return EarlierEventOpen
	default:
		return Accepted
	}
}

// earlierOpen reports whether the dispatcher has yet to pass an open barrier before key.
func (d *data) earlierOpen(feed Changefeed, row Dispatcher, t Table, key BarrierKey) bool {
	for b := range d.Barriers(feed.ID) {
		if compareBarrierKeys(b.Key, key) >= 0 {
			return false
		}
		if b.Spec.concerns(t) && row.Position.Less(b.Key.At) {
			return true
		}
	}
	return false
}

// skipsSyncPoint reports whether a sync point lies between the dispatcher's position and key.
func (f *Changefeed) skipsSyncPoint(row Dispatcher, key BarrierKey) bool {
	next, ok := f.nextSyncPoint(row.Position)
	return ok && next.Less(key.At)
}

// followsChain detects lost trigger reports. The trigger reports barriers in order, and each report names its predecessor.
// The predecessor must lie between the newest known barrier and the trigger's stored position, which only counted reports
// and starts advance. After a lost report it lies above that position.
func (d *data) followsChain(feed Changefeed, row Dispatcher, r *BarrierReport) bool {
	return !r.Earlier.Less(feed.Chain) && !row.Position.Less(r.Earlier) && feed.Chain.Less(r.Key.At)
}

// nextSyncPoint returns the changefeed's first sync point after a position.
func (f *Changefeed) nextSyncPoint(after Position) (Position, bool) {
	return NextSyncPoint(f.SyncPointEvery, after.Max(f.SyncPointAfter))
}

// NextSyncPoint returns the first sync point after a position. Sync points are at the positive multiples of every. ok is
// false if there is none.
func NextSyncPoint(every uint64, after Position) (at Position, ok bool) {
	if every == 0 {
		return Position{}, false
	}
	at = Position{TS: after.TS / every * every, Stage: StageSyncPoint}
	if !after.Less(at) || at.TS == 0 {
		at.TS += every
	}
	return at, at.TS >= after.TS // false on overflow
}

// knownBarrier returns a barrier that is open, written or skipped. A void barrier was never written and counts as unknown.
func (d *data) knownBarrier(key BarrierKey) (Barrier, bool) {
	if b, open := d.Barrier(key); open {
		return b, true
	}
	b, ended := d.BarrierRecord(key)
	return b, ended && b.Result != BarrierVoid
}

// answerPassed counts a report once the barrier has been written, even from a placement that is stopping.
func (d *data) answerPassed(row Dispatcher, t Table, key BarrierKey) Reason {
	b, known := d.knownBarrier(key)
	switch {
	case !row.Position.Less(key.At):
		return ReportInert
	case !known:
		return BarrierForget
	case b.Status != BarrierPassing && b.Status != BarrierEnded:
		return BarrierUnwritten
	case !b.Spec.concerns(t):
		return Malformed
	}
	return ReportCounted
}

// answerHolder counts the reports of the permission's holder until its placement has ended.
func (d *data) answerHolder(row Dispatcher, r *BarrierReport) Reason {
	b, open := d.Barrier(r.Key)
	_, ended := d.endedBarriers.get(r.Key)
	switch {
	case ended || (open && b.Status == BarrierPassing):
		return ReportInert
	case !open:
		return BarrierForget
	case !b.heldBy(row) || r.Permission != b.Permission:
		return StalePermission
	}
	return ReportCounted
}

// heldBy reports whether the dispatcher's current placement holds the write permission.
func (b *Barrier) heldBy(row Dispatcher) bool {
	return b.Status == BarrierInWriting && b.Writer == row.ID && b.WriterEpoch == row.Epoch
}

// permissionOf returns the barrier whose write permission the dispatcher's current placement holds.
func (s *State) permissionOf(row Dispatcher) (Barrier, bool) {
	if s.barriers.len() == 0 {
		return Barrier{}, false
	}
	for b := range s.Barriers(ChangefeedID(s.feedOf(row))) {
		if b.heldBy(row) {
			return b, true
		}
	}
	return Barrier{}, false
}

// revokePermission takes the write permission from a placement that ended without reporting "written".
func (s *State) revokePermission(row Dispatcher) {
	b, holds := s.permissionOf(row)
	if !holds {
		return
	}
	b.Status = BarrierCollecting
	if b.Unknown {
		b.Status = BarrierUndecided
	}
	s.setBarrier(b)
}

// markWritten releases the participants and applies the barrier's schedule effects in the same command.
func (s *State) markWritten(b Barrier, result BarrierResult, x entryContext) {
	b.Status, b.Result, b.WrittenAt = BarrierPassing, result, x.index
	if result == BarrierWritten {
		b.Notes = s.applyEffects(b, x)
	}
	s.setBarrier(b)
}

// markDirty queues a barrier for settleBarriers.
func (s *State) markDirty(key BarrierKey) {
	if !slices.Contains(s.dirty, key) {
		s.dirty = append(s.dirty, key)
	}
}

// settleBarriers advances the dirty barriers until none can make progress.
func (s *State) settleBarriers(x entryContext) {
	for len(s.dirty) > 0 {
		key := s.dirty[0]
		s.dirty = s.dirty[1:]
		if b, open := s.Barrier(key); open {
			s.settle(b, x)
		}
	}
}

func (s *State) settle(b Barrier, x entryContext) {
	sum := s.tallies.get(b.Key)
	switch {
	case b.Status == BarrierInWriting:
	case b.Status == BarrierPassing:
		if sum.unpassed == 0 {
			s.endBarrier(b, b.Result, x)
		}
	case sum.members == 0:
		b.Notes = "everybody whom it concerned has gone"
		s.endBarrier(b, BarrierVoid, x)
	case b.Status == BarrierCollecting && sum.behind == 0:
		s.grantPermission(b, x)
	}
}

func (s *State) endBarrier(b Barrier, result BarrierResult, x entryContext) {
	b.Status, b.Result, b.EndedAt = BarrierEnded, result, x.index
	s.setBarrierRecord(b)
}

// grantPermission issues a write permission to the trigger if it participates, otherwise to the eligible dispatcher with the
// lowest id. It does nothing while no dispatcher is eligible; see canWrite.
func (s *State) grantPermission(b Barrier, x entryContext) {
	feed, _ := s.ChangefeedByID(b.Key.Changefeed)
	if feed.Status != ChangefeedRunning || (b.Spec.TriggerTakesPart() && !b.TriggerSaid) {
		return
	}
	row, ok := s.writerOf(feed, b)
	if !ok {
		return
	}
	b.Status, b.GrantedAt, b.NotBegun, b.Unknown = BarrierInWriting, x.index, false, false
	b.Permission++
	b.Writer, b.WriterEpoch, b.WriterIncarnation = row.ID, row.Epoch, row.Incarnation
	s.setBarrier(b)
	feed.Granted = feed.Granted.Max(b.Key.At)
	s.setChangefeed(feed)
}

func (s *State) writerOf(feed Changefeed, b Barrier) (Dispatcher, bool) {
	if b.Spec.TriggerTakesPart() {
		row, _ := s.Dispatcher(feed.Trigger)
		return row, row.canWrite(b.Key)
	}
	var found Dispatcher
	for _, ref := range b.Spec.Tables {
		t, ok := s.TableNamed(feed, ref.Schema, ref.Name)
		if !ok {
			continue
		}
		for row := range s.DispatchersOfTable(t.ID) {
			if row.canWrite(b.Key) && (found.ID == 0 || row.ID < found.ID) {
				found = row
			}
		}
	}
	return found, found.ID != 0
}

func (d *Dispatcher) canWrite(key BarrierKey) bool {
	return d.Phase == Running && d.Waits && !d.Leaving && d.Position == key.Before()
}

// A decision supplies what the state machine cannot know: whether the last holder wrote the barrier. It is rejected while a
// placement holds the permission.
func (m *DecideBarrier) apply(s *State, x entryContext) Verdict {
	b, open := s.Barrier(m.Key)
	feed, _ := s.ChangefeedByID(m.Key.Changefeed)
	f := Facts{Changefeed: feed.Name, ChangefeedID: m.Key.Changefeed, Run: m.Key.Run, At: m.Key.At}
	if !open {
		return rejected(UnknownBarrier, f)
	}
	f = s.barrierFacts(b)
	skip := m.Decision == DecideSkip
	switch {
	case m.Decision < DecideWritten || m.Decision > DecideSkip:
		return malformed("a decision is written, write again, or skip")
	case skip && m.Key.At.Stage != StageSyncPoint:
		return malformed("only a sync point can be skipped; a schema change is written, or written again")
	case b.Status == BarrierInWriting:
		return rejected(BarrierWriting, f)
	case m.Permission != b.Permission:
		return rejected(StalePermission, f)
	case b.Status != BarrierUndecided && (!skip || b.Status != BarrierCollecting):
		return rejected(NotUndecided, f)
	}
	switch m.Decision {
	case DecideWritten:
		s.markWritten(b, BarrierWritten, x)
	case DecideSkip:
		s.markWritten(b, BarrierSkipped, x)
	case DecideWriteAgain:
		b.Status, b.Unknown = BarrierCollecting, false
		s.setBarrier(b)
	}
	return accepted(f)
}

// barrierFacts describes a barrier and the holder of its last permission.
func (s *State) barrierFacts(b Barrier) Facts {
	feed, _ := s.ChangefeedByID(b.Key.Changefeed)
	f := Facts{
		Changefeed: feed.Name, ChangefeedID: b.Key.Changefeed, Run: b.Key.Run, At: b.Key.At, Permission: b.Permission,
		Dispatcher: b.Writer, Epoch: b.WriterEpoch, Incarnation: b.WriterIncarnation, Detail: b.Status.String(),
	}
	if n, ok := s.NodeOf(b.WriterIncarnation); ok {
		f.Node = n.Name
	}
	return f
}

package fsm

import "iter"

func (m *CreateChangefeed) apply(s *State, x entryContext) Verdict {
	if v := m.admissible(s, 0); !v.OK() {
		return v
	}
	s.meta.LastChangefeed++
	return m.create(s, s.meta.LastChangefeed, x)
}

// admissible checks whether the changefeed can be created. Its name must be free. The exception is a changefeed that
// ReserveChangefeed has reserved: reservation is then its id, and zero otherwise.
func (m *CreateChangefeed) admissible(s *State, reservation ChangefeedID) Verdict {
	if v := m.check(); !v.OK() {
		return v
	}
	if v := s.checkScope(m.Scope); !v.OK() {
		return v
	}
	if v := s.checkPlacementRules(m.Placement); !v.OK() {
		return v
	}
	old, exists := s.ChangefeedOrGroup(m.Name)
	if isOwnReservation := old.ID == reservation && old.Status == ChangefeedIsCreating; exists && !isOwnReservation {
		return nameTaken(old)
	}
	return s.checkTables(m.Sink, m.Tables, 1)
}

// nameTaken rejects the creation of a changefeed or a group whose name belongs to old.
func nameTaken(old Changefeed) Verdict {
	switch {
	case old.Status == ChangefeedIsRemoving:
		return rejected(old.removingReason(), feedFacts(old))
	case old.IsGroup():
		return rejected(GroupExists, feedFacts(old))
	default:
		return rejected(ChangefeedExists, feedFacts(old))
	}
}

func (m *CreateChangefeed) create(s *State, id ChangefeedID, x entryContext) Verdict {
	feed := Changefeed{
		ID: id, Name: m.Name, Status: ChangefeedRunning, Source: m.Source, Sink: m.Sink,
		SinkFenced: m.SinkFenced, SinkMaxWriteMS: m.SinkMaxWriteMS, Start: m.Start, Run: s.nextRun(), CreatedAt: x.index,
		SyncPointEvery: m.SyncPointEvery, SyncPointAfter: m.Start, Watermark: m.Start, WatermarkAt: x.index, StatusAt: x.index, StatusBy: x.by,
		Placement: m.Placement,
	}
	hasOnlyNames := m.Scope == Scope{} && NamesSelectOnlyThemselves(m.Source)
	if hasOnlyNames && s.takesOnlyNamedTables() {
		feed.Scope.Include = NoPattern
	}
	feed.Scope = s.extendedScope(feed, m.Scope, m.Tables)
	s.setChangefeed(feed)
	s.addSelectedTables(feed, m.Tables, m.Scope, m.Start, x)
	feed.Trigger = s.addTrigger(feed, x)
	s.setChangefeed(feed)
	return accepted(feedFacts(feed))
}

func (m *CreateChangefeed) check() Verdict {
	switch {
	case m.Name == "" || len(m.Name) > maxName:
		return malformed("changefeed name is empty or longer than 128 bytes")
	case m.Source == "" || m.Sink == "" || len(m.Source) > maxDetail || len(m.Sink) > maxDetail:
		return malformed("source or sink is missing or longer than 1024 bytes")
	case !m.SinkFenced && m.SinkMaxWriteMS == 0:
		return malformed("a sink that checks no tokens needs its longest write time")
	case !m.Start.Valid():
		return malformed("start position has no such stage")
	default:
		return accepted(Facts{})
	}
}

// feedNamed finds a changefeed that has been created and not removed.
func (s *State) feedNamed(name string) (Changefeed, Verdict) {
	feed, ok := s.Changefeed(name)
	if !ok || feed.Status == ChangefeedIsCreating {
		return feed, rejected(UnknownChangefeed, Facts{Changefeed: name})
	}
	if feed.Status == ChangefeedIsRemoving {
		return feed, rejected(ChangefeedRemoving, feedFacts(feed))
	}
	return feed, accepted(feedFacts(feed))
}

func (m *PauseChangefeed) apply(s *State, x entryContext) Verdict {
	feed, v := s.feedNamed(m.Name)
	if !v.OK() {
		return v
	}
	return s.pause(feed, x)
}

// pause atomically aborts the operators of a changefeed or group, except removals, and gives each running dispatcher a Stop.
func (s *State) pause(feed Changefeed, x entryContext) Verdict {
	if feed.stopped() {
		return rejected(feed.stoppedReason(), feedFacts(feed))
	}
	feed.Status, feed.StatusAt, feed.StatusBy = ChangefeedIsPaused, x.index, x.by
	stopping := s.stopFeed(feed, feed.stoppedReason().String(), x)
	return accepted(pausedFacts(feed, stopping))
}

// stopFeed stores the changefeed, stops its dispatchers, and returns how many are being stopped.
func (s *State) stopFeed(feed Changefeed, reason string, x entryContext) (stopping uint64) {
	s.setChangefeed(feed)
	for _, id := range s.dispatcherIDsOfFeed(feed.ID) {
		if now, ok := s.Dispatcher(id); ok && s.stopForPause(now, reason, x) {
			stopping++
		}
	}
	return stopping
}

// failFeed stops a running changefeed after an unrecoverable error. It stays failed until a user resumes it.
func (s *State) failFeed(feed Changefeed, by DispatcherID, why endCause, x entryContext) {
	if feed.Status != ChangefeedRunning {
		return
	}
	feed.Status, feed.StatusAt, feed.StatusBy = ChangefeedIsFailed, x.index, x.by
	feed.Reason, feed.Detail, feed.FailedBy = why.reason, why.detail, by
	s.stopFeed(feed, "CHANGEFEED_FAILED", x)
}

// stopped reports whether the changefeed is paused or failed.
func (f *Changefeed) stopped() bool {
	return f.Status == ChangefeedIsPaused || f.Status == ChangefeedIsFailed
}

func (f *Changefeed) stoppedReason() Reason {
	if f.Status == ChangefeedIsFailed {
		return ChangefeedFailed
	}
	if f.IsGroup() {
		return GroupPaused
	}
	return ChangefeedPaused
}

func (f *Changefeed) removingReason() Reason {
	if f.IsGroup() {
		return GroupRemoving
	}
	return ChangefeedRemoving
}

// stopForPause makes sure that a dispatcher of a paused or failed changefeed will become absent. It returns false if it had
// nothing to do, because the dispatcher is absent, or is already being stopped for good.
func (s *State) stopForPause(row Dispatcher, reason string, x entryContext) bool {
	op, inSlot := s.operators.get(row.Slot)
	if op.Warming {
		s.abandonWarmUp(op, OpCanceled, endCause{reason: reason, detail: prefixed("by ", x.by)}, x)
	}
	stopsForGood := op.Aborting || op.Kind == OpRemove || op.Kind == OpStop
	switch {
	case row.Phase == Running:
		op = s.newOperator(s.describe(Operator{Kind: OpStop, Epoch: row.Epoch}, row), x)
		if s.recordsStopCauses() {
			op.Cause = s.StopCauseOf(row)
		}
		row.Slot = op.ID
		s.setOperator(op)
		s.setPhase(row, Stopping, x)
		return true
	case inSlot && !stopsForGood:
		s.abort(op, OpCanceled, endCause{reason: reason, detail: prefixed("by ", x.by)}, x)
		return true
	default:
		return false
	}
}

// dispatchersOfFeed yields a changefeed's dispatchers. The caller must not change them meanwhile.
func (d *data) dispatchersOfFeed(id ChangefeedID) iter.Seq[Dispatcher] {
	return func(yield func(Dispatcher) bool) {
		for t := range d.Tables(id) {
			for row := range d.DispatchersOfTable(t.ID) {
				if !yield(row) {
					return
				}
			}
		}
	}
}

// dispatcherIDsOfFeed is for a caller that updates the rows. Growing a slice of a million whole rows could not be preempted, and
// would hold up Raft's heartbeats.
func (s *State) dispatcherIDsOfFeed(id ChangefeedID) (ids []DispatcherID) {
	for row := range s.dispatchersOfFeed(id) {
		ids = append(ids, row.ID)
	}
	return ids
}

func (s *State) dispatchersOfTable(id TableID) []Dispatcher {
	var rows []Dispatcher
	for row := range s.DispatchersOfTable(id) {
		rows = append(rows, row)
	}
	return rows
}

// After an ordinary resume, each dispatcher continues from its stored position. A resume from below the watermark is a rewind
// (rewind.go). It applies changes to the sink a second time, so it requires Force.
func (m *ResumeChangefeed) apply(s *State, x entryContext) Verdict {
	feed, v := s.feedNamed(m.Name)
	f := feedFacts(feed)
	f.At = feed.Watermark
	switch {
	case !v.OK():
		return v
	case !feed.stopped():
		return rejected(ChangefeedNotPaused, f)
	case m.Recopy:
		return s.recopy(feed, m.From, x)
	case m.HasFrom && (!m.From.Valid() || feed.Watermark.Less(m.From)):
		return malformed("a changefeed cannot skip changes: it resumes at its watermark " + feed.Watermark.String() + " or below")
	}
	rewinding := m.HasFrom && m.From.Less(feed.Watermark)
	if rewinding && !m.Force {
		return rejected(StartTooOld, f)
	}
	if rewinding {
		if v := s.checkAllStopped(feed); !v.OK() {
			return v
		}
		if v := s.checkRewind(feed, m.From); !v.OK() && s.guardsRewinds() {
			return v
		}
		feed = s.rewind(feed, m.From, x)
	}
	return s.resumeFeed(feed, x)
}

func (s *State) resumeFeed(feed Changefeed, x entryContext) Verdict {
	if row, ok := s.Dispatcher(feed.FailedBy); ok { // assume that the cause has been fixed
		row.Failures = 0
		s.setDispatcher(row)
	}
	feed.Status, feed.StatusAt, feed.StatusBy = ChangefeedRunning, x.index, x.by
	feed.Reason, feed.Detail, feed.FailedBy = "", "", 0
	s.setChangefeed(feed)
	for b := range s.Barriers(feed.ID) {
		s.markDirty(b.Key)
	}
	f := feedFacts(feed)
	f.Run, f.At = feed.Run, feed.Watermark
	return accepted(f)
}

// checkAllStopped rejects the command if a dispatcher of the changefeed still has a placement.
func (s *State) checkAllStopped(feed Changefeed) Verdict {
	for row := range s.dispatchersOfFeed(feed.ID) {
		if row.Phase != Absent {
			op, _ := s.operators.get(row.Slot)
			return rejected(ChangefeedStopping, operatorFacts(op))
		}
	}
	return accepted(Facts{})
}

// nextRun issues a run number. A run ignores what sinks recorded under earlier runs.
func (s *State) nextRun() uint64 {
	s.meta.LastRun++
	return s.meta.LastRun
}

func (m *UpdateChangefeed) apply(s *State, x entryContext) Verdict {
	feed, v := m.admissible(s)
	if v.OK() {
		m.update(s, feed, x)
	}
	return v
}

func (m *UpdateChangefeed) admissible(s *State) (Changefeed, Verdict) {
	feed, v := s.feedNamed(m.Name)
	switch {
	case !v.OK():
		return feed, v
	case len(m.Source) > maxDetail:
		return feed, malformed("source is longer than 1024 bytes")
	case !feed.stopped():
		return feed, rejected(ChangefeedNotPaused, feedFacts(feed))
	}
	if stopping := s.checkAllStopped(feed); !stopping.OK() {
		return feed, stopping
	}
	return feed, v
}

func (m *UpdateChangefeed) update(s *State, feed Changefeed, x entryContext) {
	if m.Source != "" {
		if s.cleansUpSources() {
			feed.rememberSource(m.Source)
		}
		// The URI's options may now admit old tables that they used to keep out.
		feed.Catalog.Surveyed = feed.Catalog.Surveyed && m.Source == feed.Source
		feed.Source = m.Source
	}
	if m.HasSyncPoints && m.SyncPointEvery != feed.SyncPointEvery {
		feed = s.endSyncPoints(feed, x)
		feed.SyncPointEvery = m.SyncPointEvery
	}
	s.setChangefeed(feed)
}

// A removal drops every table. The changefeed keeps its name until its dispatchers have stopped and its replication slots have
// been dropped (source_cleanup.go).
func (m *RemoveChangefeed) apply(s *State, x entryContext) Verdict {
	feed, v := s.feedNamed(m.Name)
	if !v.OK() && feed.Status != ChangefeedIsCreating {
		return v
	}
	s.startRemoval(feed, x)
	return accepted(feedFacts(feed))
}

func (s *State) startRemoval(feed Changefeed, x entryContext) {
	feed.Status, feed.StatusAt, feed.StatusBy = ChangefeedIsRemoving, x.index, x.by
	s.setChangefeed(feed)
	for _, t := range s.tablesOfFeed(feed.ID) {
		if !t.Dropping && !t.Trigger {
			s.startDrop(t, x)
		}
	}
	s.continueRemoval(feed, x)
}

// continueRemoval drops the trigger once all other tables are gone, and then the changefeed unless it needs source cleanup.
func (s *State) continueRemoval(feed Changefeed, x entryContext) {
	// This function runs once per dropped table, so listing all tables would take quadratic time. Two are enough to distinguish
	// the cases below.
	var tables []Table
	for t := range s.Tables(feed.ID) {
		tables = append(tables, t)
		if len(tables) == 2 {
			break
		}
	}
	switch {
	case len(tables) == 0 && s.needsCleanup(feed):
		feed.Reason, feed.Detail, feed.FailedBy = "", "", 0 // from now on they describe the cleanup
		s.setChangefeed(feed)
	case len(tables) == 0:
		s.dropChangefeed(feed)
	case len(tables) == 1 && tables[0].Trigger && !tables[0].Dropping:
		s.startDrop(tables[0], x)
	}
}

func (s *State) tablesOfFeed(id ChangefeedID) []Table {
	var tables []Table
	for t := range s.Tables(id) {
		tables = append(tables, t)
	}
	return tables
}

package fsm

import "slices"

// Nodes retransmit barrier reports until they are acknowledged, so most reports are duplicates, and some are about placements or
// barriers that have ended. Such reports need a response, but not a log entry.
//
// A report is therefore handled in two steps. The answer functions classify it without changing the state. The leader calls them
// on a view, proposes only the reports that would be counted, and responds to the others directly. Apply calls the same functions
// again, because the state may have changed meanwhile, and then records the reports that are counted.

func (m *ReportBarrier) apply(s *State, x entryContext) Verdict {
	n, v := s.currentNode(m.Node, m.Incarnation)
	if !v.OK() {
		return v
	}
	for i := range m.Reports {
		r := newCheckedReport(&m.Reports[i])
		if r.All {
			v.Reports = append(v.Reports, s.applyAllReport(n.Incarnation, r, x))
			continue
		}
		for j, p := range r.Pairs {
			v.Reports = append(v.Reports, s.applyBarrierReport(n.Incarnation, r, p, r.ValueOf(j), r.ServerRunsOf(j), x))
		}
	}
	return v
}

// checkedReport is a report and the cached results of the checks on its spec. A report can stand for thousands of placements
// and name as many tables, so no check that reads the whole spec may run once per placement. The results stay valid while
// the report is applied, because a barrier ends only after the command.
type checkedReport struct {
	*BarrierReport

	// reported is the influence of the report's spec, and stored that of the barrier's.
	reported, stored influenceSet
	valid, equal     cachedBool
}

func newCheckedReport(r *BarrierReport) *checkedReport {
	return &checkedReport{BarrierReport: r, reported: influenceSet{spec: &r.Spec}}
}

type cachedBool struct{ known, value bool }

func (c *cachedBool) get(compute func() bool) bool {
	if !c.known {
		c.known, c.value = true, compute()
	}
	return c.value
}

func (r *checkedReport) hasValidSpec() bool {
	return r.valid.get(func() bool { return checkSpec(r.BarrierReport) == "" })
}

func (r *checkedReport) hasSpecOf(b Barrier) bool {
	return r.equal.get(func() bool { return b.Spec.Equal(&r.Spec) })
}

// participates reports whether the table's dispatchers take part in b, which is the report's barrier.
func (d *data) participates(t Table, b Barrier, r *checkedReport) bool {
	if b.Status != BarrierEnded {
		return slices.Contains(d.barriersConcerning(t), b.Key)
	}
	if r.stored.spec == nil {
		spec := b.Spec
		r.stored.spec = &spec
	}
	return r.stored.concerns(t) && !t.startsAfter(b.Key)
}

// BarrierAnswers returns BarrierAnswer for each of the report's pairs, in time linear in the size of the report.
func (d *data) BarrierAnswers(inc Incarnation, r *BarrierReport) []Reason {
	checked := newCheckedReport(r)
	answers := make([]Reason, len(r.Pairs))
	for i, p := range r.Pairs {
		answers[i] = d.answerPair(inc, checked, p, r.ValueOf(i))
	}
	return answers
}

// BarrierAnswer returns Apply's answer to one placement's barrier report. Only a report that is answered with
// ReportCounted changes the state.
func (d *data) BarrierAnswer(inc Incarnation, r *BarrierReport, p Pair) Reason {
	return d.answerPair(inc, newCheckedReport(r), p, r.ValueOf(0))
}

func (d *data) answerPair(inc Incarnation, r *checkedReport, p Pair, value string) Reason {
	row, ok := d.Dispatcher(p.Dispatcher)
	if !ok || !matches(row, inc, p.Epoch) {
		return ReportStale
	}
	t, _ := d.Table(row.Table)
	feed, _ := d.ChangefeedByID(t.Changefeed)
	if feed.IsGroup() {
		return d.answerShard(&feed, row, r, value)
	}
	if r.Key.Changefeed != feed.ID || feed.Run != r.Key.Run {
		return BarrierForget
	}
	if !r.Key.Valid() || !feed.hasKey(r.Key.At) {
		return Malformed
	}
	switch r.What {
	case BarrierReportWaiting:
		return d.answerWaiting(feed, row, r)
	case BarrierReportPassed:
		return d.answerPassed(row, t, r)
	case BarrierReportWritten, BarrierReportNotBegun, BarrierReportUnknown:
		return d.answerHolder(row, r.BarrierReport)
	case BarrierReportFound, BarrierReportAlreadyCommitted, BarrierReportStoreRestarted:
	}
	return Malformed
}

// applyBarrierReport answers one placement's report, and records it if it counts.
func (s *State) applyBarrierReport(inc Incarnation, r *checkedReport, p Pair, value, serverRuns string, x entryContext) Reason {
	if answer := s.answerPair(inc, r, p, value); answer != ReportCounted {
		return answer
	}
	row, _ := s.Dispatcher(p.Dispatcher)
	if feed, _ := s.ChangefeedByID(ChangefeedID(s.feedOf(row))); feed.IsGroup() {
		s.recordShardReport(feed, row, r.BarrierReport, value, serverRuns, x)
		return ReportCounted
	}
	b, _ := s.Barrier(r.Key)
	switch r.What {
	case BarrierReportWaiting:
		s.recordWaiting(row, r.BarrierReport, x)
	case BarrierReportPassed:
		s.movePast(row, r.Key)
	case BarrierReportWritten:
		s.movePast(row, r.Key)
		s.markWritten(b, BarrierWritten, x)
	case BarrierReportNotBegun, BarrierReportUnknown:
		unknown := r.What == BarrierReportUnknown
		// Store the barrier only if a flag changes, because storing it hashes its whole spec.
		if b.Unknown != unknown || b.NotBegun == unknown {
			b.Unknown, b.NotBegun = unknown, !unknown
			s.setBarrier(b)
		}
		s.markDirty(b.Key)
	case BarrierReportFound, BarrierReportAlreadyCommitted, BarrierReportStoreRestarted: // never counted for a changefeed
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
	checked := newCheckedReport(r)
	answer := d.answerAll(inc, r, func(p Pair) Reason {
		if counts {
			return ReportCounted
		}
		got := d.answerPair(inc, checked, p, "")
		counts = got == ReportCounted
		return got
	})
	if counts {
		return ReportCounted
	}
	return answer
}

func (s *State) applyAllReport(inc Incarnation, r *checkedReport, x entryContext) Reason {
	return s.answerAll(inc, r.BarrierReport, func(p Pair) Reason { return s.applyBarrierReport(inc, r, p, "", "", x) })
}

// answerAll handles a report that stands for a node's whole running set. It calls answerOne for each participating placement and
// combines the results. It skips the report's exceptions. It also skips the trigger, whose reports must name the preceding
// barrier (see followsChain) and are therefore sent separately.
func (d *data) answerAll(inc Incarnation, r *BarrierReport, answerOne func(Pair) Reason) Reason {
	feed, ok := d.ChangefeedByID(r.Key.Changefeed)
	appliesToSets := r.What == BarrierReportWaiting || r.What == BarrierReportPassed
	if needsValues := feed.IsGroup() && d.hasGroupBarriers(); !ok || !appliesToSets || needsValues {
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
	influence := influenceSet{spec: &spec}
	answer := ReportInert
	for _, row := range d.runningSetRows(feed.ID, inc) {
		if t, _ := d.Table(row.Table); except[row.ID] || !influence.concerns(t) {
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

// answerWaiting answers a report that everything of the span before the key is downstream and the dispatcher is blocked.
func (d *data) answerWaiting(feed Changefeed, row Dispatcher, r *checkedReport) Reason {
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
	_, known := d.knownBarrier(key)
	if ended := known && !open; ended || !feed.Watermark.Less(key.At) {
		return BarrierPass
	}
	if answer := d.validateWaiting(feed, row, r, b, open); answer != Accepted {
		return answer
	}
	alreadyBlocked := row.Waits && row.Position == key.Before()
	if open && alreadyBlocked {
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
		// The trigger's next placement may be on a node that sends no traces, and could not follow the moves in a write order.
		takesTraces := b.Status == BarrierCollecting && b.Spec.Influence == InfluenceTables
		if takesTraces && s.identifiesTables() {
			b.Spec.Traces = r.Spec.Traces
		}
		feed.Chain = feed.Chain.Max(key.At)
		s.setChangefeed(feed)
	}
	// Store the barrier only if it has changed. Otherwise its whole spec would be hashed once per participant.
	if !open || row.ID == feed.Trigger {
		s.setBarrier(b)
	}
	s.recordReport(&b, row)
	s.markDirty(key)
	row.Position, row.Waits = row.Position.Max(key.Before()), true
	s.setDispatcher(row)
}

// validateWaiting checks that the report's spec is valid and matches earlier reports, and that the dispatcher has not skipped a
// barrier.
func (d *data) validateWaiting(feed Changefeed, row Dispatcher, r *checkedReport, b Barrier, open bool) Reason {
	t, _ := d.Table(row.Table)
	switch {
	case open && !r.hasSpecOf(b):
		return SpecMismatch
	case !open && !r.hasValidSpec():
		return Malformed
	case !r.reported.concerns(t):
		return Malformed
	case d.earlierOpen(row, t, r.Key) || feed.skipsSyncPoint(row, r.Key):
		return EarlierEventOpen
	case t.Trigger && (!open || !b.TriggerSaid) && !d.followsChain(feed, row, r.BarrierReport):
		return EarlierEventOpen
	default:
		return Accepted
	}
}

// earlierOpen reports whether the dispatcher has yet to pass an open barrier before key.
func (d *data) earlierOpen(row Dispatcher, t Table, key BarrierKey) bool {
	for _, open := range d.barriersConcerning(t) {
		if compareBarrierKeys(open, key) >= 0 {
			return false
		}
		if row.Position.Less(open.At) {
			return true
		}
	}
	return false
}

// followsChain checks that no earlier report of the trigger was lost. A barrier exists in the state only once it is reported, so
// without this check a later schema change could be written before one whose report is still being retransmitted.
//
// Each report of the trigger names its predecessor, r.Earlier. The predecessor must not be before the newest barrier that the
// trigger has reported (feed.Chain), nor after the trigger's stored position. Only counted reports and new placements advance
// that position, so after a lost report the predecessor lies beyond it.
func (d *data) followsChain(feed Changefeed, row Dispatcher, r *BarrierReport) bool {
	return !r.Earlier.Less(feed.Chain) && !row.Position.Less(r.Earlier) && feed.Chain.Less(r.Key.At)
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
func (d *data) answerPassed(row Dispatcher, t Table, r *checkedReport) Reason {
	b, known := d.knownBarrier(r.Key)
	switch {
	case !row.Position.Less(r.Key.At):
		return ReportInert
	case !known:
		return BarrierForget
	case b.Status != BarrierPassing && b.Status != BarrierEnded:
		return BarrierUnwritten
	case !d.participates(t, b, r):
		return Malformed
	}
	return ReportCounted
}

// answerHolder answers a report about the outcome of a write. It counts if it comes from the holder of the current permission,
// even if that placement has been ordered to stop.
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

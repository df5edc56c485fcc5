package fsm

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

// nextSyncPoint returns the changefeed's first sync point after a position.
func (f *Changefeed) nextSyncPoint(after Position) (Position, bool) {
	return NextSyncPoint(f.SyncPointEvery, after.Max(f.SyncPointAfter))
}

// skipsSyncPoint reports whether a sync point lies between the dispatcher's position and key.
func (f *Changefeed) skipsSyncPoint(row Dispatcher, key BarrierKey) bool {
	next, ok := f.nextSyncPoint(row.Position)
	return ok && next.Less(key.At)
}

// hasKey reports whether the changefeed can have a barrier at the position.
func (f *Changefeed) hasKey(at Position) bool {
	if at.Stage == StageDDL {
		return true
	}
	return f.SyncPointEvery != 0 && at.TS != 0 && at.TS%f.SyncPointEvery == 0 && f.SyncPointAfter.Less(at)
}

// endsWithoutLatecomers reports whether a skipped sync point can end although some participants have yet to reach it.
//
// Sync points are skipped while a table is being copied. A copy can outlast thousands of them, and every open barrier adds to the
// cost of each report, so they must not stay open. A dispatcher that arrives later finds the barrier's record, which is retained
// until the watermark has passed it, and is told to pass. A dispatcher that is already blocked needs a pass order, though, and
// only an open barrier produces one. The sync point therefore stays open while any participant is blocked at it.
func (d *data) endsWithoutLatecomers(b Barrier, sum tally) bool {
	return d.endsSkippedSyncPoints() && b.Result == BarrierSkipped && sum.blocked == 0
}

// endSyncPoints ends the open sync points before the interval changes, because no dispatcher will block at their positions again.
// The trigger may have reported one of them without passing it. feed.Chain then goes back to the trigger's position, or
// followsChain would reject the trigger's next report.
func (s *State) endSyncPoints(feed Changefeed, x entryContext) Changefeed {
	var open []Barrier
	for b := range s.Barriers(feed.ID) {
		if b.Key.At.Stage == StageSyncPoint {
			open = append(open, b)
		}
	}
	for _, b := range open {
		b.Notes = "the distance of sync points was changed"
		result := b.Result
		if result == 0 {
			result = BarrierVoid
		}
		s.endBarrier(b, result, x)
	}
	if row, _ := s.Dispatcher(feed.Trigger); row.Position.Less(feed.Chain) {
		feed.Chain = row.Position
	}
	feed.SyncPointAfter = feed.Watermark
	for row := range s.dispatchersOfFeed(feed.ID) {
		feed.SyncPointAfter = feed.SyncPointAfter.Max(row.Position)
	}
	return feed
}

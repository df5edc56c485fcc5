package fsm

// ReplaceSink gives a paused or failed changefeed another sink URI, together with an ordinary update.
//
// The dispatchers keep their positions. The state machine cannot know whether the new sink holds the changes up to them, so
// the proposer must have checked that.
type ReplaceSink struct {
	Update UpdateChangefeed
	Sink   string
	// StatusAt is the changefeed's StatusAt when the sink was checked. If the changefeed has been resumed since, it may have
	// written changes to the old sink that the check did not cover.
	StatusAt uint64
}

func (m *ReplaceSink) apply(s *State, x entryContext) Verdict {
	feed, v := m.Update.admissible(s)
	switch {
	case !v.OK():
		return v
	case m.Sink == "" || len(m.Sink) > maxDetail:
		return malformed("sink is missing or longer than 1024 bytes")
	case m.StatusAt != feed.StatusAt:
		return rejected(ChangefeedNotPaused, feedFacts(feed))
	}
	tables := s.tablesOfFeed(feed.ID)
	for _, t := range tables {
		if taken := s.checkTargetFree(m.Sink, TableRef{t.Schema, t.Name}); m.Sink != feed.Sink && !t.Trigger && !taken.OK() {
			return taken
		}
	}
	// The index of downstream tables is keyed by the sink's URI.
	for _, t := range tables {
		s.unindexTarget(t)
	}
	feed.Sink = m.Sink
	s.setChangefeed(feed)
	for _, t := range tables {
		s.indexTable(t)
	}
	// If all tables are still being copied, the new sink may be empty although the trigger has advanced. The trigger's origin
	// moves to its position, so that it does not mistake the empty sink for one that has lost commits; see origin.go.
	if trigger, ok := s.Dispatcher(feed.Trigger); ok {
		t, _ := s.Table(trigger.Table)
		s.setOrigin(feed, t, s.startOf(trigger))
	}
	m.Update.update(s, feed, x)
	return v
}

package fsm

// A sink can lose commits, for example in a failover. A new placement must therefore check that the sink really has everything up
// to the placement's start position. That check would fail for a table that has not been written yet: its dispatchers have a
// start position too, which no sink has stored.
//
// A table's origin distinguishes the two cases. It is the table's first position in the current run. A dispatcher at the origin
// has written nothing. A dispatcher beyond it has, and its start order says so (Work.Written), so a sink that lacks the position
// has lost commits.

// originOf returns the table's origin. known is false at a level that records none.
func (d *data) originOf(feed Changefeed, t Table) (origin Position, known bool) {
	if t.Origin == (Position{}) {
		return feed.Start, d.recordsOrigins()
	}
	return t.Origin, true
}

// setOrigin stores a table's origin. Most tables begin at the changefeed's start, which is stored as zero and takes no space.
func (s *State) setOrigin(feed Changefeed, t Table, origin Position) {
	if origin == feed.Start || !s.recordsOrigins() {
		origin = Position{}
	}
	if origin != t.Origin {
		t.Origin = origin
		s.setTable(t)
	}
}

// resetOrigins makes the lowest stored position of each table's dispatchers its origin.
func (s *State) resetOrigins(feed Changefeed) {
	for _, t := range s.tablesOfFeed(feed.ID) {
		lowest := noBound()
		for row := range s.DispatchersOfTable(t.ID) {
			if row.Position.Less(lowest) {
				lowest = row.Position
			}
		}
		s.setOrigin(feed, t, lowest)
	}
}

package fsm

import "slices"

// A sink can lose commits, for example in a failover, so a new placement must not take for granted that the sink has
// everything up to its start position. But a table's first position in a run is one that no sink has ever stored. Its origin
// tells the two cases apart.

// originOf returns the position after which the sink must have every position of the table's dispatchers. Below level 4 it is
// unknown.
func (d *data) originOf(feed Changefeed, t Table) (origin Position, known bool) {
	if t.Origin == (Position{}) {
		return feed.Start, d.atLevel(Level4)
	}
	return t.Origin, true
}

// setOrigin stores a table's origin. The usual one takes no space.
func (s *State) setOrigin(feed Changefeed, t Table, origin Position) {
	if origin == feed.Start || !s.atLevel(Level4) {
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

// initOrigins runs at the upgrade to level 4. The true origins are unknown, but none is after a position of its table.
func (s *State) initOrigins() {
	for _, feed := range slices.Collect(s.Changefeeds()) {
		s.resetOrigins(feed)
	}
}

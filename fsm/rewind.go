package fsm

import (
	"iter"
	"strings"
)

// A rewind moves a stopped changefeed back to an earlier position, for example after its sink was restored from a backup. The
// changes since that position are then applied again. This raises two problems.
//
// First, the cluster and the sink both remember progress: positions, resume positions and written barriers. If those stayed
// valid, dispatchers would skip the very changes that they are meant to repeat. A rewind therefore starts a new run. Barrier keys
// and the sink's records include the run, so everything from the old run is ignored and nothing has to be deleted. The steps are:
//
//  1. ResumeChangefeed checks that every dispatcher has stopped, and calls checkRewind.
//  2. rewind ends the open barriers as void, and moves every table and dispatcher back (see rewindTable).
//  3. rewind issues the new run, and resets the watermark and the tables' origins.
//
// Second, the log is replayed into the changefeed's current tables. Rows from before a rename or a drop would have no dispatcher,
// and rows from before a column change may not fit the sink. The invariant is that a rewind never crosses such an irreversible
// schema change. Undoing the change instead is not an option: the state machine keeps no earlier table sets, and cannot know
// which schema a restored sink has.
//
// checkRewind finds these changes among the open barriers and the records of ended ones. Records are evicted, so the changefeed's
// RewindFloor remembers the newest irreversible change among the evicted ones.

// checkRewind rejects a rewind to a position before an irreversible schema change.
func (d *data) checkRewind(feed Changefeed, from Position) Verdict {
	f := Facts{Changefeed: feed.Name, ChangefeedID: feed.ID, At: feed.RewindFloor}
	for _, barriers := range []iter.Seq[Barrier]{d.recordsOf(feed.ID), d.Barriers(feed.ID)} {
		for b := range barriers {
			if b.irreversible() && !b.Key.At.Less(f.At) {
				f.At, f.Detail = b.Key.At, strings.ToValidUTF8(truncate(b.Spec.Statement), "")
			}
		}
	}
	if from.Less(f.At) {
		return rejected(RewindAcrossDDL, f)
	}
	return accepted(Facts{})
}

// recopy resumes a changefeed in a new run that copies every table. It is for a source that has lost a part of its log, so from
// cannot be compared with the watermark or with earlier barriers. It need not be: the run replays nothing from the old log, and
// each copy gives its replica the table's current definition.
func (s *State) recopy(feed Changefeed, from Position, x entryContext) Verdict {
	if v := s.RequireLevel(Level4); !v.OK() {
		return v
	}
	if !from.Valid() || from.Stage != StageNone {
		return malformed("a new copy starts at a position of the stage none")
	}
	if stopping := s.checkAllStopped(feed); !stopping.OK() {
		return stopping
	}
	return s.resumeFeed(s.rewind(feed, from, x), x)
}

// rewind starts a new run at from, voiding the open barriers and resetting every position.
func (s *State) rewind(feed Changefeed, from Position, x entryContext) Changefeed {
	var open []Barrier
	for b := range s.Barriers(feed.ID) {
		open = append(open, b)
	}
	for _, b := range open {
		b.Notes = "the changefeed was set back to " + from.String()
		s.endBarrier(b, BarrierVoid, x)
	}
	for _, t := range s.tablesOfFeed(feed.ID) {
		s.rewindTable(feed, t, from)
	}
	feed.Run = s.nextRun()
	feed.Watermark, feed.WatermarkAt, feed.Chain, feed.Granted = from, x.index, Position{}, Position{}
	feed.SyncPointAfter, feed.Catalog.RepairedAt = from, Position{}
	s.resetOrigins(feed)
	return feed
}

// irreversible reports whether the barrier may have changed the name or the columns of a table at the sink, or dropped
// it. CREATE TABLE and TRUNCATE can be replayed.
func (b *Barrier) irreversible() bool {
	switch {
	case b.Key.At.Stage != StageDDL || b.Permission == 0:
		return false
	case len(b.Spec.Drop)+len(b.Spec.Rename) > 0:
		return true
	default:
		return len(b.Spec.Add) == 0 && !strings.HasPrefix(b.Spec.Statement, "TRUNCATE ")
	}
}

// recordsOf yields a changefeed's retained barrier records of all runs, in key order.
func (d *data) recordsOf(feed ChangefeedID) iter.Seq[Barrier] {
	return func(yield func(Barrier) bool) {
		d.endedBarriers.from(BarrierKey{Changefeed: feed})(func(b Barrier) bool {
			return b.Key.Changefeed == feed && yield(b)
		})
	}
}

// raiseRewindFloor is called before a barrier record is evicted. If the barrier is irreversible, it raises the changefeed's
// rewind floor to the barrier's position, so that checkRewind still finds it.
func (s *State) raiseRewindFloor(key BarrierKey) {
	b, _ := s.BarrierRecord(key)
	if feed, ok := s.ChangefeedByID(key.Changefeed); ok && s.guardsRewinds() && b.irreversible() {
		feed.RewindFloor = key.At // setChangefeed never lowers it
		s.setChangefeed(feed)
	}
}

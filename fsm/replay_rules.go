package fsm

import (
	"slices"

	"github.com/weir-project/weir/fsm/internal/tree"
)

// This file has earlier rules, and the conversions of the state that end them. They remain so that old logs replay to the same state,
// and must not change. level_rules.go says at which levels they apply.

// wholeTableCutAt cuts the whole key space at the start keys of the spans, and so fills the gaps between them.
func wholeTableCutAt(spans []Span) []Span {
	var keys []string
	for _, span := range spans {
		if span.Start != "" {
			keys = append(keys, span.Start)
		}
	}
	return WholeTable().Cut(keys)
}

func hasFixedCount(group Changefeed) Verdict {
	return malformed("group " + group.Name + " has a fixed number of shards, on which the routing of keys depends; create another group instead")
}

// initRewindFloors accounts for the records that were evicted before the upgrade to level 2.
func (s *State) initRewindFloors() {
	for _, feed := range slices.Collect(s.Changefeeds()) {
		feed.RewindFloor = s.estimateRewindFloor(feed)
		s.setChangefeed(feed)
	}
}

// estimateRewindFloor returns a position that no evicted barrier of the current run lies above. Level 1 keeps no trace of the
// records that it evicts, so the estimate rests on how it evicts them: only when the retention limit is reached, in the order in
// which the barriers ended, and only at or below the watermark. An irreversible barrier was also granted a write permission, so
// it is not above feed.Granted.
func (d *data) estimateRewindFloor(feed Changefeed) Position {
	_, key, _ := tree.Min(&d.barriersByEnd)
	oldest, _ := d.BarrierRecord(key)
	full := d.endedBarriers.len() >= int(min(d.meta.Policy.KeepBarriers, DefaultPolicy().KeepBarriers))
	if !full || oldest.EndedAt < feed.CreatedAt {
		return Position{}
	}
	bounds := []Position{feed.Watermark, feed.Granted}
	for b := range d.recordsOf(feed.ID) {
		// Every barrier above this sync point ended after the oldest record did, and so is retained.
		if b.Key.Run == feed.Run && b.Key.At.Stage == StageSyncPoint && b.WrittenAt > oldest.EndedAt {
			bounds = append(bounds, b.Key.At)
		}
	}
	return slices.MinFunc(bounds, Position.Compare)
}

// initOrigins estimates the origins at the upgrade to level 4, when the true ones are unknown. The lowest position of a table's
// dispatchers is never before its true origin. The estimate can therefore miss a loss from before the upgrade, but never reports
// a false one.
func (s *State) initOrigins() {
	for _, feed := range slices.Collect(s.Changefeeds()) {
		s.resetOrigins(feed)
	}
}

// resumeGroupAndShards is ResumeGroup below level 8, where ending a pause also unparked every shard.
func (s *State) resumeGroupAndShards(group Changefeed, shards []Table, x entryContext) Verdict {
	switch {
	case len(shards) == 0:
		shards = s.tablesOfFeed(group.ID)
		s.forgetCrashes(&group)
	case group.stopped():
		return rejected(GroupPaused, feedFacts(group))
	}
	if group.stopped() {
		group.Status, group.StatusAt, group.StatusBy = ChangefeedRunning, x.index, x.by
	}
	s.setChangefeed(group)
	return accepted(shardCountFacts(group, s.resumeShards(shards)))
}

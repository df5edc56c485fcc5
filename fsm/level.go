package fsm

// Feature levels. Any change to what Apply decides or stores needs a new level, so that old logs replay identically and
// servers of different versions agree.
const (
	// Level1 is the level of an empty state.
	Level1 = 1
	// Level2 corrects rules of level 1; level_rules.go lists the differences.
	Level2 = 2
	// Level3 adds membership changes, source cleanup and the span policy.
	Level3 = 3
	// Level4 adds shard groups, the replacement of a changefeed's sink, the start positions of tables, stored table patterns,
	// revocations, the controls of placement (labels, weights, pins and the scheduling policy), and lease renewals outside the log.
	Level4 = 4
	// Level5 adds warm-ups, resizing and a limit of shards per worker, records the crashes of workers and how long shards have run, and identifies tables by
	// their ids at the source.
	Level5 = 5
	// Level6 records the losses of workers, which workers give receipts for routed requests, and which may continue in failsafe mode.
	// A failed warm-up ends its operator, and a resize can replace shards that do not run. A group can be protected from removal, and a
	// drain does not keep an ended worker from being evicted.
	Level6 = 6
	// Level7 records which cursors each shard has used, and lets a user park a shard.
	Level7 = 7
	// Level8 deletes the text of workers that earlier releases have stored, and stops changefeeds without a pattern from taking new tables.
	// It gives groups barriers, a watermark and a tolerance for failing shards, and separates parking from pausing.
	Level8 = 8
	// Level9 records the notes of a shard while it runs, and keeps them through a split or a merge. It records that a group has an action,
	// gives that a token, refuses barriers that cannot complete, and advances the watermark while shards are added. It adds checkpoints,
	// records the reports of barriers and the wall clock, and rejects stale requests. It is not released yet.
	Level9 = 9
	// MinLevel is the lowest level at which a cluster serves requests. Lower levels are only replayed.
	MinLevel = Level8
	// HighestLevel is the highest level that this version understands. Release 0.7.0 froze level 8: changes to Apply go into level 9.
	HighestLevel = Level9
)

// RequireLevel returns a FEATURE_LEVEL rejection unless the level is in force. Check it before proposing a command that a level
// introduces: a server that does not support the level stops at an entry that it cannot decode.
func (d *data) RequireLevel(level uint32) Verdict {
	if d.atLevel(level) {
		return accepted(Facts{})
	}
	return rejected(FeatureLevel, FeatureLevelFacts(d.meta.Level, level))
}

// SimulateLevel accepts the commands of a feature level, and applies most of its rules, even while the recorded level is lower. It is
// for scenarios. The setting is in neither the log nor snapshots, so a replica must never use it.
func (s *State) SimulateLevel(level uint32) { s.simulatedLevel = level }

// guardLevel returns the level below which Apply rejects the command, or zero if there is none.
//
// Some later commands are missing because they only act on what a listed one has created, and are rejected for lack of it. A field
// that a level adds to an older command is guarded among that command's other checks, since their order decides the verdict.
func (k CommandKind) guardLevel() uint32 {
	return uint32([kindLimit]uint8{
		KindUpdatePolicy: Level2,

		KindJoinServer: Level3, KindRemoveServer: Level3,
		KindReserveChangefeed: Level3, KindAbandonChangefeed: Level3, KindRecordVerdict: Level3,

		KindCreateGroup: Level4, KindReplaceSink: Level4, KindSetLagThreshold: Level4,
		KindScheduleVerification: Level4, KindRecordComparison: Level4, KindFinishVerification: Level4,
		KindRevokeNames: Level4, KindUnrevokeNames: Level4,
		KindConfigureNode: Level4, KindRemoveNode: Level4, KindSetPlacement: Level4, KindPinDispatcher: Level4,

		KindReconcileTables: Level5, KindRecordStamps: Level5, KindResizeGroup: Level5, KindReshard: Level5,

		KindHandOver: Level6,

		KindRecordCursors: Level7,

		KindRequestBarrier: Level8, KindCancelBarrier: Level8,
	}[k])
}

func (m *SetFeatureLevel) apply(s *State, _ entryContext) Verdict {
	if m.Level < s.meta.Level {
		return malformed("a feature level is never lowered")
	}
	known := false
	for server := range s.Servers() {
		known = true
		if server.HighestLevel < m.Level {
			return rejected(FeatureLevel, levelFacts("highest level of a member", server.ID, server.HighestLevel, m.Level))
		}
	}
	if !known {
		return rejected(FeatureLevel, levelFacts("announced members", "", 0, m.Level))
	}
	s.raiseLevel(m.Level)
	return accepted(FeatureLevelFacts(m.Level, 0))
}

// raiseLevel records a level, and converts the state for each level that it thereby passes.
func (s *State) raiseLevel(level uint32) {
	if !s.atLevel(Level2) && level >= Level2 {
		s.initRewindFloors()
	}
	if !s.atRecordedLevel(Level8) && level >= Level8 {
		s.removeWorkerText()
		s.limitScopesToNames()
	}
	needsOrigins := !s.atLevel(Level4) && level >= Level4
	needsActions := !s.recordsActions() && level >= Level9
	s.meta.Level = level
	if needsActions {
		s.recordActions()
	}
	if needsOrigins { // only now are origins stored
		s.initOrigins()
	}
}

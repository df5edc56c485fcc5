package fsm

// A server must reach the same state from a log as the release that wrote it did. Each change to what Apply decides therefore begins
// at a feature level, and the earlier behavior stays for the entries before it.
//
// This file names those changes, so that no other file chooses a rule by level. A cluster serves only from [MinLevel] on, and there every
// method up to that level returns true. To learn what Weir does today, read them as true, and skip the files replay_*.go, which hold
// the longer bodies of the earlier rules. Each comment says what happened below the level.
//
// The invariant is that a released line of this file never changes. The replay digests in the tests check that.

// atLevel and atRecordedLevel are the same on a server. They differ in a scenario, which starts at the recorded level 1, and simulates
// the highest one so that it can use every command ([State.SimulateLevel]). A rule that would have changed the output of existing
// scenarios goes by the recorded level, and a script turns it on with the verb level.
func (d *data) atLevel(level uint32) bool         { return max(d.meta.Level, d.simulatedLevel) >= level }
func (d *data) atRecordedLevel(level uint32) bool { return d.meta.Level >= level }

// Level 2.

// Before, a deadline could overflow to a time in the past.
func (d *data) saturatesDeadlines() bool { return d.atLevel(Level2) }

// Before, the truncated text of a report could end in the middle of a character.
func (d *data) storesValidUTF8() bool { return d.atLevel(Level2) }

// Before, max_dispatchers ignored a new trigger and the children of running splits, rejected even a merge while it
// was exceeded, and a barrier exceeded it without a note.
func (d *data) limitsAllDispatchers() bool { return d.atLevel(Level2) }

// Before, a rename brought back the ranges that the user had removed.
func (d *data) renamesKeepSpans() bool { return d.atLevel(Level2) }

// Before, Apply let a rewind cross an irreversible schema change, and kept no rewind floor.
func (d *data) guardsRewinds() bool { return d.atLevel(Level2) }

// Before, a new record evicted at most one, so the records never shrank to a lowered limit. Only the oldest barrier
// was considered, so one paused changefeed could stop the eviction for all.
func (d *data) evictsDownToLimits() bool { return d.atLevel(Level2) }

// Level 3.

// Before, a removed changefeed was deleted at once, and left its replication slots behind.
func (d *data) cleansUpSources() bool { return d.atLevel(Level3) }

// Level 4.

// Before, every renewal was a tick, so a new term had no leases to carry over.
func (d *data) carriesLeases() bool { return d.atRecordedLevel(Level4) }

// Before, the loss of a node never counted as a failure of its work.
func (d *data) detectsCrashLoops() bool { return d.atRecordedLevel(Level4) }

// Before, a stop for a shutdown counted as a failure, and only another failure cleared the count after a healthy run.
func (d *data) forgivesFailures() bool { return d.atLevel(Level4) }

// Before, a restore forgot which servers had been removed.
func (d *data) keepsTombstones() bool { return d.atRecordedLevel(Level4) }

// Before, tables had no origin, so no start order asked the sink for a position.
func (d *data) recordsOrigins() bool { return d.atLevel(Level4) }

// Before, every barrier concerned the tables that it named, even those that were added after it or during its write.
func (d *data) recordsTableStarts() bool { return d.atLevel(Level4) }

// Before, a skipped sync point stayed open until all its participants had reached it.
func (d *data) endsSkippedSyncPoints() bool { return d.atLevel(Level4) }

// Before, an update rejected the names of the scheduling settings as unknown.
func (d *data) hasSchedulingPolicy() bool { return d.atLevel(Level4) }

// Level 5.

// Before, a changefeed knew its tables only by name, and stored neither traces nor outsiders.
func (d *data) identifiesTables() bool { return d.atLevel(Level5) }

// Before, the workers of one group could take all of max_nodes.
func (d *data) limitsWorkers() bool { return d.atRecordedLevel(Level5) }

// Before, a new node evicted the oldest ended one, even if a worker thereby replaced an agent.
func (d *data) evictsWorkersFirst() bool { return d.atRecordedLevel(Level5) }

// Before, the state had no record of how long a shard ran, and treated a lost worker like a lost agent.
func (d *data) recordsRuns() bool { return d.atRecordedLevel(Level5) }

// Before, the rejection of named shards in a group with a count advised creating another group.
func (d *data) suggestsResizing() bool { return d.atRecordedLevel(Level5) }

// Level 6.

// At level 5, Apply itself decided which shard had crashed its workers.
func (d *data) recordsLosses() bool { return d.atRecordedLevel(Level6) }

// Before, a drain protected the name of an ended worker forever.
func (d *data) evictsDrainedWorkers() bool { return d.atRecordedLevel(Level6) }

// Before, a warm move needed no [HandOver], the deadline counted as "warm", and the report of a failed warm-up was inert.
func (d *data) guardsWarmUps() bool { return d.atRecordedLevel(Level6) }

// Before, a parked shard could be neither split nor merged, and an absent one could not be split.
func (d *data) replacesStoppedShards() bool { return d.atRecordedLevel(Level6) }

// Before, a resize canceled every split or merge to another count, even one that was stopping its shards.
func (d *data) finishesSupersededSteps() bool { return d.atRecordedLevel(Level6) }

// Level 7.

// Before, no user could park a shard, so the reason code [ParkedOnRequest] did not prevent a split or a merge.
func (d *data) keepsParkedShards() bool { return d.atRecordedLevel(Level7) }

// Level 8.

// Before, a changefeed without a pattern took every new table, and a pattern could only be added together with a table.
func (d *data) takesOnlyNamedTables() bool { return d.atRecordedLevel(Level8) }

// Before, the notes in the final report of a shard were ignored.
func (d *data) keepsNotes() bool { return d.atRecordedLevel(Level8) }

// Before, two traces with the same final name gave the changefeed two tables of that name.
func (d *data) givesNamesOnce() bool { return d.atRecordedLevel(Level8) }

// Before, a group had neither barriers nor a watermark.
func (d *data) hasGroupBarriers() bool { return d.atLevel(Level8) }

// Before, the end of a pause also unparked every shard, and no shard could be resumed during a pause. A fatal error replaced a user's
// parking, and a user could not take over a shard that an error had parked.
func (d *data) separatesParkingFromPause() bool { return d.atRecordedLevel(Level8) }

// Level 9.

// Before, only a final report set a shard's notes, and one without notes deleted them. So did a split, a merge, and a resume while
// the shard had an owner.
func (d *data) keepsNotesAcrossOwners() bool { return d.atRecordedLevel(Level9) }

// Before, only the retained records said whether a barrier in a stream had completed, and a request could reopen a canceled one. A
// skipped action had no report of its own.
func (d *data) letsStoresDecide() bool { return d.atRecordedLevel(Level9) }

// Before, neither an operator nor the record of a placement said why a shard was stopped.
func (d *data) recordsStopCauses() bool { return d.atRecordedLevel(Level9) }

// Before, a barrier needed an action only while a live worker had one, and the action got neither a token nor the watermark.
func (d *data) recordsActions() bool { return d.atRecordedLevel(Level9) }

// Before, a requested barrier waited until its deadline for a shard that kept failing or had no owner.
func (d *data) avoidsHopelessBarriers() bool { return d.atRecordedLevel(Level9) }

// Before, the cause of a barrier's cancellation was stored as a sentence.
func (d *data) codesCancellations() bool { return d.atRecordedLevel(Level9) }

// Before, a new named shard held the watermark from its addition on, so a steady flow of them froze it.
func (d *data) advancesPastNewShards() bool { return d.atRecordedLevel(Level9) }

// Before, the value of an arrival had at most 256 bytes.
func (d *data) allowsLargeValues() bool { return d.atRecordedLevel(Level9) }

// Before, an arrival did not say in which runs of its database servers the shard had worked, so an action could commit after a failover.
func (d *data) comparesServerRuns() bool { return d.atRecordedLevel(Level9) }

// Before, a barrier waited for each named shard that was added while it was open, so a steady flow of them prevented it.
func (d *data) exemptsLatecomers() bool { return d.atRecordedLevel(Level9) }

// Before, requests without a pause could keep a barrier in the stream from ever opening.
func (d *data) givesMarkersATurn() bool { return d.atRecordedLevel(Level9) }

// Before, the shards at a requested barrier waited for a late one until the deadline.
func (d *data) collectsInRounds() bool { return d.atRecordedLevel(Level9) }

// Before, the state had no record of the reports that a barrier has counted.
func (d *data) recordsReports() bool { return d.atRecordedLevel(Level9) }

// Before, a cleared drain, a changed setting and a resumed shard left no log index by which to recognize a stale request.
func (d *data) recordsRequests() bool { return d.atRecordedLevel(Level9) }

// Before, nothing related state-machine time to the wall clock.
func (d *data) recordsWallClock() bool { return d.atRecordedLevel(Level9) }

package fsm

// The shards of a group are independent, so no failure of one stops another. An ordinary failure only lengthens the scheduler's
// backoff, however often it repeats. A fatal one parks the shard: it is not placed again until a user resumes it. A user can
// also park a shard, for example one that may be killing its workers.

// EndedByLapse is the reason code with which a worker gives up a shard because its lease has lapsed. A shard's token is its epoch
// alone, so the worker needs a new placement to fence its own delayed writes. The shard has not failed.
const EndedByLapse = "LEASE_LAPSED"

// ParkedOnRequest is the reason code of a shard that a user has parked.
const ParkedOnRequest = "PARKED_ON_REQUEST"

// Parking is the fatal failure, or the request, that has stopped a shard. It is zero for a shard that is not parked, and for a changefeed's table.
type Parking struct {
	// At is the log index of the command, and WallMS its proposer's wall clock, for display.
	At             uint64
	WallMS         int64
	Reason, Detail string
}

// IsParked reports whether the table is a parked shard.
func (t *Table) IsParked() bool { return t.Parked.At != 0 }

// IsParkedOnRequest reports whether a user has parked the shard.
func (t *Table) IsParkedOnRequest() bool { return t.Parked.Reason == ParkedOnRequest }

func (t *Table) isParkedByError() bool { return t.IsParked() && !t.IsParkedOnRequest() && !t.Dropping }

// Tolerance is the number of a group's shards that may fail before its health requires action. Apply only stores it.
type Tolerance struct {
	// Set is false for the default, which depends on the group's size.
	Set    bool
	Shards uint32
}

// checkReplaceable rejects a split or a merge of a shard that a user has parked, because the new shards would run its keys again. One
// that has failed may be replaced, since its count may be the cause.
func (d *data) checkReplaceable(group *Changefeed, rows []Dispatcher) Verdict {
	for _, row := range rows {
		if t, _ := d.Table(row.Table); t.IsParkedOnRequest() && d.keepsParkedShards() {
			return rejected(ShardParked, shardFacts(*group, t, row))
		}
	}
	return accepted(Facts{})
}

// parkIfShard is called for a placement that is ending with a fatal error, before its operator continues.
func (s *State) parkIfShard(row Dispatcher, why endCause, x entryContext) {
	t, _ := s.Table(row.Table)
	if feed, _ := s.ChangefeedByID(t.Changefeed); !feed.IsGroup() || row.Leaving {
		return
	}
	if t.IsParkedOnRequest() && s.separatesParkingFromPause() { // the shard has failed during that stop, as its history says
		return
	}
	t.Parked = Parking{At: x.index, WallMS: x.wallMS, Reason: why.reason, Detail: why.detail}
	s.setTable(t)
	s.interruptBarrier(t.Changefeed, Cancellation{Code: CancelShardFatal, Subject: t.Name}, x)
	if row.Phase == Stopping { // if it is the origin of a move, the destination must not start
		s.stopForPause(row, ShardParked.String(), x)
	}
}

// parkOnRequest also takes over a shard that a fatal error has parked, which then raises no concern. The error stays in its history.
func (s *State) parkOnRequest(t Table, x entryContext) {
	if t.IsParkedOnRequest() || (t.IsParked() && !s.separatesParkingFromPause()) {
		return
	}
	t.Parked = Parking{At: x.index, WallMS: x.wallMS, Reason: ParkedOnRequest, Detail: prefixed("by ", x.by)}
	s.setTable(t)
	s.interruptBarrier(t.Changefeed, Cancellation{Code: CancelShardParked, Subject: t.Name}, x)
	for _, row := range s.dispatchersOfTable(t.ID) {
		s.stopForPause(row, ShardParked.String(), x)
	}
}

// resumeShards assumes that the causes of the shards' failures have been fixed. It returns how many of them were parked.
func (s *State) resumeShards(shards []Table) (unparked int) {
	for _, t := range shards {
		if t.IsParked() {
			unparked++
		}
		notes := s.notesAfterResume(&t)
		if hasFailed := t.Crashes.Count > 0 || t.IsParked(); hasFailed || notes != t.Notes {
			t.Parked, t.Crashes, t.Notes = Parking{}, ShardCrashes{}, notes
			s.setTable(t)
		}
		for _, row := range s.dispatchersOfTable(t.ID) {
			s.forgetLossOfShard(row.ID)
			if row.Failures > 0 {
				row.Failures = 0
				s.setDispatcher(row)
			}
		}
	}
	return unparked
}

// recordsShardRuns reports whether the node is a worker whose crashes and runs are recorded.
func (d *data) recordsShardRuns(n *Node) bool { return n.Group != "" && d.recordsRuns() }

// ranMS returns for how long the placement has been in the phase Running, or zero if it is in another.
func (d *data) ranMS(row *Dispatcher) uint64 {
	if row.Phase != Running {
		return 0
	}
	return d.meta.TimeMS - row.PhaseMS
}

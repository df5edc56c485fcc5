package fsm

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Some steps need every shard of a group at a clean point, such as publishing a checkpoint. A group therefore has the barriers of
// barrier.go, with the same owner check, write permission and orders. The "write" is the application's action. Shards share no log,
// so four things differ:
//
//   - A barrier has a name, and the group numbers its barriers. That number is the ts of the key. A client opens one, or a shard
//     that finds it in its own stream (group_markers.go). Only one is open at a time.
//   - An arrival belongs to a placement, and ends with it: the successor may continue at another point of its stream.
//   - The first permission makes the arrivals final, because the action may commit at any time from then on. The barrier has then
//     begun. A placement that starts afterwards is held: it may run the action, but does no work until the barrier has ended.
//   - Nothing is passed. The barrier ends with its action, and its record tells the workers the result.
//
// The invariant is that from the first permission until the end, every placement of the group has arrived or is held, so the action
// sees the stores as the arrivals describe them.
//
//	collecting --all arrived, no action--------------------------------> written
//	     |     --all arrived--> writing --the action has returned------> written
//	     |                       |   ^
//	     |          holder ended v   | another owner
//	     |                     collecting, begun --forced cancellation--> void
//	     +---deadline, cancellation, obstacle---------------------------> void
//
// group_action.go grants the permission, and group_barrier_obstacles.go and group_barrier_cancel.go have the paths to void.
// group_checkpoint.go has the barriers at which no shard waits, to which the invariant does not apply. group_rounds.go and
// group_latecomers.go keep slow and new shards from holding up the others.

const (
	// MaxBarrierShards bounds the arrivals of one barrier, which one order and one response carry.
	MaxBarrierShards = 10_000
	// MaxBarrierTimeoutMS is the longest deadline that a client can choose.
	MaxBarrierTimeoutMS = 24 * 3_600_000
	// KeptGroupBarriers is the number of a group's barriers whose names and results are remembered. The interval's checkpoints count apart.
	KeptGroupBarriers = 256
	// KeptArrivals is the number of the newest of them that also keep their arrivals.
	KeptArrivals = 4
)

// BarrierSupport says what a worker does at its group's barriers.
type BarrierSupport uint8

// The kinds of support. A worker with the zero value knows no barriers, and would work during an action.
const (
	BarriersArrive BarrierSupport = iota + 1 // its shards arrive
	BarriersAct                              // it also has the group's action
)

// OfGroup reports whether the barrier is a group's.
func (b *Barrier) OfGroup() bool { return b.Name != "" }

// Requested reports whether a client has opened a group's barrier. Otherwise each shard has to find it in its own stream.
func (b *Barrier) Requested() bool { return b.OpenedBy == 0 }

// Begun reports whether the action of a group's barrier may have run.
func (b *Barrier) Begun() bool { return b.Permission > 0 }

// CheckBarrierName returns an error unless the text can be the name of a group's barrier.
func CheckBarrierName(name string) error {
	if CheckShardName(name) != nil {
		return fmt.Errorf("%+.130q is not the name of a barrier: use 1 to 128 bytes of printable UTF-8, without a space at either end", name)
	}
	return nil
}

// BarrierKey returns the key of the group's barrier with that number.
func (f *Changefeed) BarrierKey(number uint64) BarrierKey {
	return BarrierKey{Changefeed: f.ID, Run: f.Run, At: Position{TS: number, Stage: StageDDL}}
}

// GroupBarrier returns a group's open barrier, or the record of an ended one.
func (d *data) GroupBarrier(key BarrierKey) (Barrier, bool) {
	b, found := d.Barrier(key)
	if !found {
		b, found = d.BarrierRecord(key)
	}
	return b, found && b.OfGroup()
}

// OpenGroupBarrier returns the barrier that a group has open.
func (d *data) OpenGroupBarrier(group ChangefeedID) (Barrier, bool) {
	for b := range d.Barriers(group) {
		return b, b.OfGroup()
	}
	return Barrier{}, false
}

// GroupBarriers yields a group's open barrier and its retained records, newest first.
func (d *data) GroupBarriers(group *Changefeed) iter.Seq[Barrier] {
	return d.groupBarriersFrom(group.BarrierKey(group.Chain.TS))
}

// groupBarriersFrom counts down to the first gap, since most callers need only the newest. Rounds and trimGroupBarriers leave gaps.
func (d *data) groupBarriersFrom(newest BarrierKey) iter.Seq[Barrier] {
	return func(yield func(Barrier) bool) {
		key := newest
		for b, found := d.GroupBarrier(key); found; b, found = d.GroupBarrier(key) {
			if !yield(b) {
				return
			}
			key.At.TS--
		}
		var older []Barrier
		d.endedBarriers.from(BarrierKey{Changefeed: key.Changefeed, Run: key.Run})(func(b Barrier) bool {
			isOlder := b.OfGroup() && compareBarrierKeys(b.Key, key) < 0
			if isOlder {
				older = append(older, b)
			}
			return isOlder
		})
		for _, b := range slices.Backward(older) {
			if !yield(b) {
				return
			}
		}
	}
}

// GroupBarrierNamed returns the newest barrier of that name. A marker in the streams can repeat an earlier one's name, and so can
// a request after a cancellation.
func (d *data) GroupBarrierNamed(group *Changefeed, name string) (Barrier, bool) {
	for b := range d.GroupBarriers(group) {
		if b.Name == name {
			return b, true
		}
	}
	return Barrier{}, false
}

// RequestBarrier opens a barrier of a group, at which each shard arrives at its next clean point. If the group knows the name, the
// command changes nothing, unless that barrier was canceled before its action could commit. [Facts.At] has the barrier's number as its ts.
type RequestBarrier struct {
	Group, Name string
	// TimeoutMS is the time in which the action must begin. Zero selects Policy.BarrierDeadlineMS.
	TimeoutMS uint64
	// Checkpoint requests a checkpoint. Due is the leader's request for the interval's next one, which has no name yet, and changes
	// nothing unless that is due. Both need [Level9].
	Checkpoint, Due bool
}

func (m *RequestBarrier) check(s *State) Verdict {
	if v := s.RequireLevel(Level9); (m.Checkpoint || m.Due) && !v.OK() {
		return v
	}
	if err := CheckBarrierName(m.Name); err != nil && !m.Due {
		return malformed(err.Error())
	}
	if m.Checkpoint && strings.HasPrefix(m.Name, intervalPrefix) {
		return malformed("only the interval's checkpoints have names that begin with " + intervalPrefix + "; choose another name")
	}
	if m.TimeoutMS > MaxBarrierTimeoutMS {
		return malformed("the deadline of a barrier is at most 24 hours")
	}
	return accepted(Facts{})
}

func (m *RequestBarrier) apply(s *State, x entryContext) Verdict {
	if v := m.check(s); !v.OK() {
		return v
	}
	group, v := s.groupNamed(m.Group)
	if !v.OK() {
		return v
	}
	if m.Due {
		s.openDueCheckpoint(group, x)
		return v
	}
	b, known := s.GroupBarrierNamed(&group, m.Name)
	if known && !b.canBeRequestedAgain() {
		if b.Checkpoint != m.Checkpoint { // the other kind has another action, and other guarantees
			return malformed("a barrier and a checkpoint cannot have the same name; choose another name")
		}
		return accepted(s.barrierFacts(b))
	}
	if known && !b.Requested() && s.letsStoresDecide() { // the shards would arrive wherever they are, instead of at the marker
		return rejected(BarrierCanceled, s.barrierFacts(b))
	}
	return s.openRequested(group, Barrier{Name: m.Name, Checkpoint: m.Checkpoint}, m.TimeoutMS, x)
}

func (s *State) openRequested(group Changefeed, b Barrier, timeoutMS uint64, x entryContext) Verdict {
	other, isOpen := s.BarrierInTheWay(&group)
	if isOpen && !s.yieldsToRequests(&other) {
		return rejected(BarrierOpen, s.barrierFacts(other))
	}
	if v := s.obstacleOrOutage(&group, &b); !v.OK() {
		return v
	}
	if isOpen {
		s.cancelGroupBarrier(other, Cancellation{Code: CancelSuperseded, Subject: b.Name}, x)
		group.Checkpoints.DueMS = s.meta.TimeMS // its turn is next
	}
	return accepted(s.barrierFacts(s.openGroupBarrier(group, b, timeoutMS, x)))
}

// openGroupBarrier takes the name, the kind and the finder from b.
func (s *State) openGroupBarrier(group Changefeed, b Barrier, timeoutMS uint64, x entryContext) Barrier {
	if timeoutMS == 0 {
		timeoutMS = s.meta.Policy.BarrierDeadlineMS
	}
	b.Key, b.Spec, b.Status = group.BarrierKey(group.Chain.TS+1), BarrierSpec{Influence: InfluenceAll}, BarrierCollecting
	b.OpenedAt, b.OpenedMS, b.DeadlineMS, b.By = x.index, s.meta.TimeMS, s.deadlineAfter(timeoutMS), x.by
	if b.Checkpoint { // a later watermark could cover work that the shards have done after their arrivals
		b.Watermark = group.Watermark.TS
	}
	b.ExemptsLatecomers = group.Group.Kind == GroupNamed && s.exemptsLatecomers()
	b.Record.Started = s.recordsReports()
	b.Round, group.Chain = s.firstRound(&b), b.Key.At
	s.setChangefeed(group)
	s.setBarrier(b)
	return b
}

// checkBarrierSupport keeps a worker that knows no barriers out of a group whose action has begun, since nothing would hold its shards.
func (m *RegisterNode) checkBarrierSupport(s *State) Verdict {
	if m.Barriers > BarriersAct || (m.Barriers != 0 && m.Group == "") {
		return malformed("only a group's worker can declare that it supports barriers")
	}
	if m.Checkpoints > BarriersAct || (m.Checkpoints != 0 && m.Barriers == 0) || (m.CheckpointEveryMS != 0 && m.Checkpoints == 0) {
		return malformed("a worker needs support for barriers to support checkpoints, and that to have an interval")
	}
	if m.Checkpoints != 0 {
		return s.checkInterval(CheckpointInterval{Set: true, EveryMS: m.CheckpointEveryMS})
	}
	if m.Barriers != 0 {
		return s.RequireLevel(Level8)
	}
	group, _ := s.groupRow(m.Group)
	if b, open := s.OpenGroupBarrier(group.ID); open && b.Begun() && b.StopsShards() {
		return rejected(BarrierBegun, s.barrierFacts(b))
	}
	return accepted(Facts{})
}

// noteBarrierSupport is called for a node that has just registered.
func (s *State) noteBarrierSupport(n *Node, x entryContext) {
	group, found := s.groupRow(n.Group)
	if !found {
		return
	}
	if (n.Barriers == BarriersAct && !group.HasAction) || (n.Checkpoints == BarriersAct && !group.Checkpoints.HasAction) {
		s.recordAction(group)
	}
	if n.CheckpointEveryMS != 0 {
		s.adoptInterval(group.Name)
	}
	if b, _ := s.OpenGroupBarrier(group.ID); n.Supports(&b) == 0 {
		s.interruptBarrier(group.ID, Cancellation{Code: CancelWorkerUnsupported, Subject: string(n.Name)}, x)
	}
}

// settleGroupBarrier takes the step that is due for a barrier whose permission nobody holds.
func (s *State) settleGroupBarrier(b Barrier, sum tally, x entryContext) {
	switch {
	case b.Canceling:
		s.voidGroupBarrier(b, x)
	case sum.members == 0:
		s.cancelGroupBarrier(b, Cancellation{Code: CancelNoShards}, x)
	case b.Begun():
		s.grantAction(b, x)
	case sum.members > MaxBarrierShards:
		s.cancelGroupBarrier(b, Cancellation{Code: CancelTooManyShards}, x)
	case b.DeadlineMS <= s.meta.TimeMS:
		s.cancelGroupBarrier(b, s.overdue(b), x)
	case b.AsksOnlyLateShards():
		s.advanceRound(b, sum)
	case sum.behind == 0:
		s.grantAction(b, x)
	default:
		s.advanceRound(b, sum)
	}
}

func (s *State) completeGroupBarrier(b Barrier, x entryContext) {
	b.WrittenAt, b.Notes, b.Cancellation = x.index, "", Cancellation{}
	s.endGroupBarrier(b, BarrierWritten, x)
	s.afterCompletion(b, x)
}

// endGroupBarrier keeps the record apart from those of changefeeds, so that a busy group cannot make another forget its names.
func (s *State) endGroupBarrier(b Barrier, result BarrierResult, x entryContext) {
	s.closeGroupBarrier(b)
	b.Round.Late = nil
	b.Status, b.Result, b.EndedAt, b.EndedMS, b.Canceling = BarrierEnded, result, x.index, s.meta.TimeMS, false
	s.closeRecord(&b)
	s.endedBarriers.put(&s.hash, b)
	s.trimGroupBarriers(&b)
	s.trimRecords(b.Key.Changefeed)
}

func (s *State) closeGroupBarrier(b Barrier) {
	s.barriers.drop(&s.hash, b.Key)
	s.unindexBarrier(b)
	s.releaseShards(b.Key.Changefeed)
}

// trimGroupBarriers counts the interval's checkpoints apart from the other barriers. They would otherwise push out a client's values
// within seconds, and its name within minutes, after which a retry would run the action again.
func (s *State) trimGroupBarriers(ended *Barrier) {
	later := 0
	for b := range s.groupBarriersFrom(ended.Key) {
		if b.OfInterval() != ended.OfInterval() {
			continue
		}
		switch later {
		case KeptArrivals:
			s.dropArrivals(b.Key)
		case KeptGroupBarriers:
			s.evictGroupBarrier(b.Key)
			return
		}
		later++
	}
}

// releaseShards takes the place of a changefeed's "passed" reports. A shard that kept Waits would be shown as blocked, and the scheduler
// would never move it for balance.
func (s *State) releaseShards(group ChangefeedID) {
	for _, row := range slices.Collect(s.dispatchersOfFeed(group)) {
		if row.Waits {
			row.Waits = false
			s.setDispatcher(row)
		}
	}
}

// forgetGroupBarriers is called when a group's row is deleted.
func (s *State) forgetGroupBarriers(group *Changefeed) {
	s.forgetMarkers(group.ID)
	for _, b := range slices.Collect(s.GroupBarriers(group)) {
		if _, open := s.barriers.drop(&s.hash, b.Key); open {
			s.unindexBarrier(b)
		}
		s.endedBarriers.drop(&s.hash, b.Key)
		s.deleteRecord(b.Key)
		s.dropArrivals(b.Key)
	}
}

// checkGroupBarrier verifies the rules at the top of this file for an open barrier.
func (d *data) checkGroupBarrier(group *Changefeed, b Barrier) error {
	if !b.OfGroup() || b.Key != group.BarrierKey(group.Chain.TS) {
		return violated("only a group's newest barrier is open", "group %s has the barrier %s", group.Name, b.Key)
	}
	if b.Checkpoint && b.Begun() {
		return nil
	}
	for n := range d.Workers(group.Name) {
		if !n.ended() && n.Supports(&b) == 0 {
			return violated("the workers at a barrier support it", "worker %s is live during barrier %s", n.Name, b.Name)
		}
	}
	for row := range d.BarrierMissing(b) {
		if b.Begun() && row.Phase != Absent && row.PlacedAt < b.BegunAt {
			return violated("no shard works during an action", "dispatcher %d has neither arrived at %s nor is it held", row.ID, b.Name)
		}
	}
	return nil
}

func (d *data) checkWaitingShards(group *Changefeed) error {
	b, open := d.OpenGroupBarrier(group.ID)
	for _, row := range d.Shards(group.ID) {
		if row.Waits && (!open || !row.HasArrived(b.Key)) {
			return violated("a shard waits only at an open barrier", "dispatcher %d waits after %s", row.ID, row.Position)
		}
	}
	return nil
}

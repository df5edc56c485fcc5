package fsm

import (
	"strconv"
	"strings"
)

// A barrier stops every shard until its action has succeeded, which a periodic commit cannot afford. A checkpoint is a barrier of
// group_barrier.go whose shards continue as soon as they have arrived. Its values therefore describe work that is already stored, and
// not the present state of the stores. Until the action begins, the rules are those of any requested barrier. Afterwards:
//
//   - The arrivals are final, so no shard counts as waiting, a new placement is not held, and any running one can run the action.
//   - The holder of the action can be moved, and a forced cancellation does not stop it. The action's token fences it instead.
//
// The invariant is that a checkpoint never stops a placement, and never rejects a worker or a move.
//
// A group has one barrier open at a time, so requests and the interval's checkpoints take turns. A checkpoint that is due opens in the
// command that completes another barrier. In return, the leader leaves a gap after each of the interval's checkpoints, and a request
// replaces one at which no shard has arrived yet. A barrier in the stream that has waited for a request goes before both (group_markers.go).

const (
	// MinCheckpointEveryMS is a group's shortest interval.
	MinCheckpointEveryMS = 1_000
	// MaxCheckpointEveryMS is the longest interval.
	MaxCheckpointEveryMS = 24 * 3_600_000
	// intervalPrefix is followed by a token. The barrier's number would repeat after a restore, and in a new group of the same name.
	intervalPrefix = "interval-"
)

// Checkpoints has a group's settings for checkpoints, and their schedule. It is zero below level 9.
type Checkpoints struct {
	// HasAction is Changefeed.HasAction for checkpoints.
	HasAction bool
	Interval  CheckpointInterval
	// DueMS is when the interval's next checkpoint opens. FreshMS is when one last completed, or the interval was changed.
	DueMS, FreshMS uint64
}

// CheckpointInterval is the time between checkpoints. Set tells an interval that has been ended from one that was never chosen.
type CheckpointInterval struct {
	Set     bool
	EveryMS uint64
}

// IntervalToken returns the token in the name of one of the interval's checkpoints. It rises with each of them.
func IntervalToken(name string) (token uint64, found bool) {
	digits, found := strings.CutPrefix(name, intervalPrefix)
	token, err := strconv.ParseUint(digits, 10, 63)
	return token, found && err == nil
}

// OfInterval reports whether the barrier is a checkpoint that no client has requested.
func (b *Barrier) OfInterval() bool { return b.Checkpoint && strings.HasPrefix(b.Name, intervalPrefix) }

// StopsShards reports whether the shards wait for the barrier's end.
func (b *Barrier) StopsShards() bool { return !b.Checkpoint }

// Supports returns what the worker does at a barrier of that kind.
func (n *Node) Supports(b *Barrier) BarrierSupport {
	if b.Checkpoint {
		return n.Checkpoints
	}
	return n.Barriers
}

// hasActionFor reports whether the group has recorded an action for barriers of that kind.
func (f *Changefeed) hasActionFor(b *Barrier) bool {
	if b.Checkpoint {
		return f.Checkpoints.HasAction
	}
	return f.HasAction
}

func (d *data) checkInterval(i CheckpointInterval) Verdict {
	if i == (CheckpointInterval{}) {
		return accepted(Facts{})
	}
	if isOutOfRange := i.EveryMS < MinCheckpointEveryMS || i.EveryMS > MaxCheckpointEveryMS; !i.Set || (i.EveryMS != 0 && isOutOfRange) {
		return malformed("the interval of checkpoints is from 1 second to 24 hours, or 0 for none")
	}
	return d.RequireLevel(Level9)
}

// changeInterval does nothing unless i is set, and differs from the group's.
func (d *data) changeInterval(group *Changefeed, i CheckpointInterval) {
	if c := &group.Checkpoints; i.Set && i != c.Interval {
		c.Interval, c.DueMS, c.FreshMS = i, d.meta.TimeMS+i.EveryMS, d.meta.TimeMS
	}
}

// adoptInterval gives a group that has never had an interval that of a worker. It is called whenever the two may have come together.
func (s *State) adoptInterval(name string) {
	group, found := s.groupRow(name)
	if !found || group.Checkpoints.Interval.Set {
		return
	}
	for n := range s.Workers(name) {
		if !n.ended() && n.CheckpointEveryMS != 0 {
			s.changeInterval(&group, CheckpointInterval{Set: true, EveryMS: n.CheckpointEveryMS})
			s.setChangefeed(group)
			return
		}
	}
}

// CheckpointDue reports whether the interval's next checkpoint could open at that state-machine time.
func (d *data) CheckpointDue(group *Changefeed, nowMS uint64) bool {
	c := &group.Checkpoints
	isTime := c.Interval.EveryMS != 0 && nowMS >= c.DueMS
	return isTime && group.Status == ChangefeedRunning && d.CheckpointObstacle(group).OK()
}

// CheckpointObstacle returns the verdict on a request for a checkpoint with a new name.
func (d *data) CheckpointObstacle(group *Changefeed) Verdict {
	return d.requestObstacle(group, &Barrier{Checkpoint: true})
}

// openDueCheckpoint keeps the checkpoints on their schedule, but does not make up for those that were missed.
func (s *State) openDueCheckpoint(group Changefeed, x entryContext) {
	if !s.CheckpointDue(&group, s.meta.TimeMS) {
		return
	}
	c := &group.Checkpoints
	c.DueMS = max(c.DueMS+c.Interval.EveryMS, s.meta.TimeMS+c.Interval.EveryMS/2)
	x.by = "interval"
	s.openGroupBarrier(group, Barrier{Name: intervalPrefix + strconv.FormatUint(uint64(s.nextEpoch()), 10), Checkpoint: true}, 0, x)
}

// afterCompletion is called when a barrier of the group has completed.
func (s *State) afterCompletion(b Barrier, x entryContext) {
	group, _ := s.ChangefeedByID(b.Key.Changefeed)
	if b.Checkpoint {
		group.Checkpoints.FreshMS = s.meta.TimeMS
		s.setChangefeed(group)
	}
	if !b.OfInterval() {
		s.openDueCheckpoint(group, x)
	}
}

// yieldsToRequests reports whether a request replaces the open barrier. The servers hold a request back while one of the interval's
// checkpoints is open, so this only covers the race between the two.
func (d *data) yieldsToRequests(b *Barrier) bool {
	sum := d.tallies.get(b.Key)
	return b.OfInterval() && !b.Begun() && sum.behind == sum.members
}

// canActBeside reports whether the placement can be given the action of a checkpoint.
func (d *Dispatcher) canActBeside() bool { return d.Phase == Running && !d.Leaving && d.Slot == 0 }

// checkpointActorOf prefers a worker that keeps its shards.
func (d *data) checkpointActorOf(group *Changefeed) (Dispatcher, bool) {
	for _, isDraining := range []bool{false, true} {
		for n := range d.Workers(group.Name) {
			if n.ended() || n.Checkpoints != BarriersAct || n.Draining != isDraining {
				continue
			}
			for row := range d.DispatchersOn(n.Incarnation) {
				if row.canActBeside() && d.feedOf(row) == uint64(group.ID) {
					return row, true
				}
			}
		}
	}
	return Dispatcher{}, false
}

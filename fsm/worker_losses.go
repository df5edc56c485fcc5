package fsm

import (
	"iter"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// A worker can be lost with its machine, through a bad release, or because one of its shards kills it. The state
// records only what happened, and no decision of Apply depends on those records. Package leader/policy/crashpolicy draws the conclusions,
// so its rules can change without a feature level.

// These limits bound the size of a group's records. The oldest losses are dropped first.
const (
	keptLosses     = 128
	repeatsPerLoss = 8_192
	keptRepeats    = 8 * repeatsPerLoss
)

// WorkerLoss is the end of a live worker without a goodbye.
type WorkerLoss struct {
	Group ChangefeedID
	// Seq numbers the group's retained losses consecutively.
	Seq         uint64
	Node        NodeName
	Incarnation Incarnation
	LeaseMS     uint32
	// RegisteredMS and EndedMS are state-machine times. The leader had not heard the worker for SilentMS before the end.
	RegisteredMS, EndedMS, SilentMS uint64
	// Inherited means that the worker expired under a leader that had never heard it, so its silence began before that term.
	Inherited bool
	// Survived means that the same process has registered again, so it was only paused or partitioned.
	Survived bool
	// Culprit and Cause are what the process has left for its witness; see [ReportExit]. Both may be zero.
	Culprit DispatcherID
	Cause   string
	// Shards counts the shards that it had. Repeats lists those that were also in an earlier loss.
	Shards  uint32
	Repeats []RepeatedLoss
}

// ShardLoss links a shard to the latest loss that it was in.
type ShardLoss struct {
	Shard DispatcherID
	// Seq is that of the WorkerLoss, and RanMS the sum of the shard's runs that have ended since.
	Seq, RanMS uint64
}

// RepeatedLoss is a shard that has been lost again.
type RepeatedLoss struct {
	Previous ShardLoss
	// RunningMS is how long it had been in the phase Running when the worker ended.
	RunningMS uint64
}

func (l *WorkerLoss) key() pair { return pair{uint64(l.Group), l.Seq} }

func (l *WorkerLoss) code(c *wire.Coder) {
	wire.Uint(c, &l.Group)
	c.Uint64(&l.Seq)
	wire.Str(c, &l.Node)
	wire.Uint(c, &l.Incarnation)
	wire.Uint32(c, &l.LeaseMS)
	c.Uint64(&l.RegisteredMS)
	c.Uint64(&l.EndedMS)
	c.Uint64(&l.SilentMS)
	c.Bool(&l.Inherited)
	c.Bool(&l.Survived)
	wire.Uint(c, &l.Culprit)
	wire.Str(c, &l.Cause)
	wire.Uint32(c, &l.Shards)
	wire.Slice(c, &l.Repeats, func(c *wire.Coder, r *RepeatedLoss) {
		r.Previous.code(c)
		c.Uint64(&r.RunningMS)
	})
}

func (l *ShardLoss) code(c *wire.Coder) {
	wire.Uint(c, &l.Shard)
	c.Uint64(&l.Seq)
	c.Uint64(&l.RanMS)
}

// WorkerLosses yields a group's retained losses, oldest first.
func (d *data) WorkerLosses(group ChangefeedID) iter.Seq[WorkerLoss] {
	return func(yield func(WorkerLoss) bool) {
		for l := range d.workerLosses.from(pair{uint64(group), 0}) {
			if l.Group != group || !yield(l) {
				return
			}
		}
	}
}

// LossOfShard returns the zero value for a shard that has not been lost since it was created or resumed.
func (d *data) LossOfShard(shard DispatcherID) ShardLoss {
	l, _ := d.shardLosses.get(shard)
	return l
}

// recordLoss is called for a live worker that has expired or exited, before its placements end.
func (s *State) recordLoss(n *Node, why endCause) {
	group, exists := s.groupRow(n.Group)
	if !exists {
		return
	}
	loss := WorkerLoss{
		Group: group.ID, Seq: 1, Node: n.Name, Incarnation: n.Incarnation, LeaseMS: n.LeaseMS,
		RegisteredMS: n.RegisteredMS, EndedMS: s.meta.TimeMS, SilentMS: uint64(why.agoMS), Cause: why.exitCause,
	}
	if why.reason == EndedByExpiry {
		loss.SilentMS, loss.Inherited = uint64(n.LeaseMS), n.LastTick <= s.meta.BeganAt
	}
	if _, row, found := s.Shard(Group{group}, why.culprit); found && row.Incarnation == n.Incarnation {
		loss.Culprit = row.ID
	}
	losses, repeats := 1, 0
	for earlier := range s.WorkerLosses(group.ID) {
		loss.Seq = earlier.Seq + 1
		losses++
		repeats += len(earlier.Repeats)
	}
	for row := range s.DispatchersOn(n.Incarnation) {
		loss.Shards++
		previous, repeated := s.shardLosses.put(&s.hash, ShardLoss{Shard: row.ID, Seq: loss.Seq})
		if repeated && (len(loss.Repeats) < repeatsPerLoss || row.ID == loss.Culprit) {
			loss.Repeats = append(loss.Repeats, RepeatedLoss{Previous: previous, RunningMS: s.ranMS(&row)})
		}
	}
	s.workerLosses.put(&s.hash, loss)
	for repeats += len(loss.Repeats); losses > 1 && (losses > keptLosses || repeats > keptRepeats); losses-- {
		oldest, _ := s.workerLosses.drop(&s.hash, pair{uint64(group.ID), loss.Seq + 1 - uint64(losses)})
		repeats -= len(oldest.Repeats)
	}
}

// recordRun is called when a placement leaves the phase Running. A run that has ended with its worker is part of that loss instead.
func (s *State) recordRun(row *Dispatcher) {
	if s.shardLosses.len() == 0 {
		return
	}
	l, lost := s.shardLosses.get(row.ID)
	if n, _ := s.NodeOf(row.Incarnation); lost && n.Status != NodeStatusExpired && n.Status != NodeStatusExited {
		l.RanMS += s.ranMS(row)
		s.shardLosses.put(&s.hash, l)
	}
}

// recordSurvival is called when a name registers again. A worker appends a slash and an id of its process to the host's boot id, so
// the same boot id then means the same process.
func (s *State) recordSurvival(old *Node, bootID string) {
	if old.Status != NodeStatusExpired || old.BootID != bootID || !strings.Contains(bootID, "/") {
		return
	}
	group, _ := s.groupRow(old.Group)
	var survived WorkerLoss
	for l := range s.WorkerLosses(group.ID) {
		if l.Incarnation == old.Incarnation {
			survived = l
			survived.Survived = true
		}
	}
	if survived.Survived {
		s.workerLosses.put(&s.hash, survived)
	}
}

func (s *State) forgetLossOfShard(shard DispatcherID) {
	if s.shardLosses.len() > 0 {
		s.shardLosses.drop(&s.hash, shard)
	}
}

func (s *State) forgetWorkerLosses(group ChangefeedID) {
	for _, l := range slices.Collect(s.WorkerLosses(group)) {
		s.workerLosses.drop(&s.hash, l.key())
	}
}

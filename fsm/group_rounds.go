package fsm

import (
	"cmp"
	"iter"
)

// A requested barrier stops each shard that arrives, so one shard in a long transaction would keep all others waiting. Nothing tells
// a transaction that hangs from one that is slow, and the barrier must complete after the latter. It therefore collects its arrivals
// in rounds:
//
//	all shards are asked --some are late--> only those are asked, and the others work --they have arrived--> all are asked again
//
// An arrival cannot be taken back. So a round that lets shards continue takes the next number, and the old number is forgotten, which
// the workers take for a cancellation. The name, the age and the deadline stay, and clients see one barrier.
//
// While only late shards are asked, none of them waits for longer than RoundMS. When all are asked again, they wait for twice the
// barrier's age, so that any number of slow shards meet in the end. Rounds only decide whom the orders ask: the action still needs an
// arrival from every shard under one number.

const (
	// RoundMS is how long shards wait for a late one at first.
	RoundMS = 2_000
	// maxLateShards bounds Round.Late, which every order carries. Further late shards are found by the next round.
	maxLateShards = 256
)

// Round is the progress of a requested barrier that stops its shards. It is zero for any other, and below level 9.
type Round struct {
	// First is the number with which the barrier was opened.
	First uint64
	// Late has the only shards that are asked, or is empty if all are.
	Late []DispatcherID
	// EndMS is when the shards that have arrived continue. It is zero until the first of the late shards has arrived.
	EndMS uint64
}

// AsksOnlyLateShards reports whether the group's other shards work, although the barrier is open.
func (b *Barrier) AsksOnlyLateShards() bool { return len(b.Round.Late) > 0 }

// GathersAllShards reports whether an open barrier stops each shard that arrives, and is waiting for the rest.
func (b *Barrier) GathersAllShards() bool {
	return b.StopsShards() && !b.Begun() && !b.AsksOnlyLateShards()
}

// HasHadNumber reports whether the number is that of one of the barrier's rounds.
func (b *Barrier) HasHadNumber(number uint64) bool {
	return cmp.Or(b.Round.First, b.Key.At.TS) <= number && number <= b.Key.At.TS
}

func (d *data) firstRound(b *Barrier) Round {
	if hasRounds := b.Requested() && b.StopsShards() && d.collectsInRounds(); hasRounds {
		return Round{First: b.Key.At.TS, EndMS: d.meta.TimeMS + RoundMS}
	}
	return Round{}
}

// missingLateShards skips those that were dropped or replaced, and are gone.
func (d *data) missingLateShards(b Barrier) iter.Seq[Dispatcher] {
	return func(yield func(Dispatcher) bool) {
		for _, id := range b.Round.Late {
			if row, exists := d.Dispatcher(id); exists && !row.HasArrived(b.Key) && !yield(row) {
				return
			}
		}
	}
}

func (d *data) countMissingLateShards(b Barrier) (count int) {
	for range d.missingLateShards(b) {
		count++
	}
	return count
}

// advanceRound is called for a barrier that cannot begin its action yet.
func (s *State) advanceRound(b Barrier, sum tally) {
	r, nowMS := &b.Round, s.meta.TimeMS
	switch {
	case b.AsksOnlyLateShards() && s.countMissingLateShards(b) == 0:
		r.Late, r.EndMS = nil, nowMS+2*(nowMS-b.OpenedMS)
		s.setBarrier(b)
	case r.First == 0 || sum.blocked == 0:
	case r.EndMS == 0:
		r.EndMS = nowMS + RoundMS
		s.setBarrier(b)
	case r.EndMS <= nowMS:
		s.askOnlyLateShards(b)
	}
}

// askOnlyLateShards does nothing while a worker has an older library, which would stop all its shards again at once.
func (s *State) askOnlyLateShards(b Barrier) {
	group, _ := s.ChangefeedByID(b.Key.Changefeed)
	for n := range s.Workers(group.Name) {
		if !n.ended() && n.Checkpoints == 0 {
			return
		}
	}
	var late []DispatcherID
	for row := range s.BarrierMissing(b) {
		if late = append(late, row.ID); len(late) == maxLateShards {
			break
		}
	}
	s.dropArrivals(b.Key)
	s.deleteRecord(b.Key)
	s.closeGroupBarrier(b)
	b.Key, b.StoredBytes, b.Round = group.BarrierKey(b.Key.At.TS+1), 0, Round{First: b.Round.First, Late: late}
	group.Chain = b.Key.At
	s.setChangefeed(group)
	s.setBarrier(b)
}

// latePairs names the late shards in an order. It has no epochs, because a successor is asked too.
func (b *Barrier) latePairs() (pairs []Pair) {
	for _, id := range b.Round.Late {
		pairs = append(pairs, Pair{Dispatcher: id})
	}
	return pairs
}

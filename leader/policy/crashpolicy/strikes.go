package crashpolicy

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// A dead worker often cannot say which shard has killed it, so each of its shards gets a strike. The shard that is responsible is in every
// crash, and the scheduler keeps the others apart from it, so it soon has more strikes than they do.

// Shard is the evidence against one shard. The zero value means that there is none. Otherwise 0 < Strikes, and a shard that is a
// Suspect or is isolated has at least [Repeated] strikes.
type Shard struct {
	// Strikes counts its crashes in a row. Rivals is the number of shards in the latest that have at least as many, this one included.
	Strikes, Rivals int
	// Suspect means that its last two crashes came right after its start.
	Suspect bool
	// ClearMS is how long it must run to lose its strikes, and LastMS when it got the latest.
	ClearMS, LastMS uint64
	// Cause is how its last worker has ended, if the process has said so. Named means that the process has also named the shard.
	Cause string
	Named bool

	// isolations counts the crash that isolated it, and those that have implicated it since. isolatedMS is the time from the first of
	// them to LastMS. Both are zero unless the shard is isolated.
	isolations int
	isolatedMS uint64
	// These are the lowest and the two highest ages at which a worker has given it a strike.
	youngestMS, oldestMS, nextOldestMS uint64
	// leads means that no shard in its latest crash has more strikes.
	leads bool
}

// IgnoresProbation reports whether the crashes follow the shard, and not the age of its workers. Probation cannot protect such a shard, and
// would only send it to the worker that has all the others.
//
// Strikes alone do not show that. A bad release gives healthy shards as many, and one of them would then stay with each crashing worker for
// ever. But a release kills its workers at similar ages. One older worker may have been lost with its machine, so it takes two. Nor may a
// shard that has fewer strikes than a neighbor follow that one to an empty worker.
func (s Shard) IgnoresProbation() bool {
	return s.Suspect || (s.Strikes >= Repeated && s.leads && s.nextOldestMS >= outliveMS(s.youngestMS))
}

// Isolated reports whether the shard is taken to kill its workers.
func (s Shard) Isolated() bool { return s.isolations > 0 }

// IsolatedAtMS returns the time of the crash that has isolated it.
func (s Shard) IsolatedAtMS() uint64 { return minus(s.LastMS, s.isolatedMS) }

// confirmed reports whether its retries have crashed too, more often than chance explains.
func (s Shard) confirmed() bool { return s.isolations > Repeated }

// implicated reports whether its latest crash points to the shard, and not merely to its worker.
func (s Shard) implicated() bool { return s.Suspect || s.Named && s.Strikes >= Repeated }

// record is a Shard while the losses are read.
type record struct {
	Shard

	// seq is its latest loss. ranMS is how long it had run by then since its latest strike, and lastRunMS the run before that strike.
	seq, ranMS, lastRunMS uint64
}

// addStrikes applies a loss to its shards. It returns true if one of them was isolated already, and so explains the loss.
func (a *Assessment) addStrikes(losses []loss, l *loss) (explained bool) {
	var struck []*record
	var counts []int
	for _, repeat := range l.Repeats {
		r := a.recordAfter(losses, repeat.Previous)
		r.ranMS += repeat.Previous.RanMS + minus(repeat.RunningMS, l.undetectedMS())
		if r.ranMS >= r.ClearMS {
			*r = record{}
		}
		r.seq = l.Seq
		if l.strikes(repeat.Previous.Shard) {
			explained = explained || r.Isolated()
			r.strike(l)
			struck, counts = append(struck, r), append(counts, r.Strikes)
		}
	}
	slices.Sort(counts)
	for _, r := range struck {
		fewer, _ := slices.BinarySearch(counts, r.Strikes)
		r.Rivals, r.leads = len(counts)-fewer, r.Strikes == counts[len(counts)-1]
		if r.implicated() && (r.Rivals == 1 || r.Isolated()) {
			r.isolations++
		}
		if r.Isolated() { // the time until a crash varies with the data, and an early release costs a whole new search
			r.ClearMS = max(r.ClearMS, promptMS)
		}
	}
	return explained
}

// recordAfter returns a shard's record as of its previous loss. The state lists a shard only from its second loss on.
func (a *Assessment) recordAfter(losses []loss, previous fsm.ShardLoss) *record {
	if r := a.records[previous.Shard]; r != nil && r.seq == previous.Seq {
		return r
	}
	r := &record{}
	a.records[previous.Shard] = r
	if first := losses[0].Seq; previous.Seq >= first && losses[previous.Seq-first].strikes(previous.Shard) {
		r.strike(&losses[previous.Seq-first])
	}
	return r
}

// strike adds a crash. The run before the first says nothing, because the shard's data may have turned bad at any time during it.
func (r *record) strike(l *loss) {
	r.Strikes++
	if r.Strikes == 1 {
		r.youngestMS = l.lifeMS()
	}
	r.nextOldestMS = max(r.nextOldestMS, min(r.oldestMS, l.lifeMS()))
	r.youngestMS, r.oldestMS = min(r.youngestMS, l.lifeMS()), max(r.oldestMS, l.lifeMS())
	shorterMS, longerMS := min(r.ranMS, r.lastRunMS), max(r.ranMS, r.lastRunMS)
	r.Suspect = r.Strikes >= Repeated && longerMS <= promptMS
	r.Cause, r.Named = l.Cause, l.Culprit != 0
	r.ClearMS = min(2*longerMS+marginMS, horizonMS)
	switch {
	case r.Strikes == 1:
		r.ClearMS = horizonMS
	case r.Strikes == 2 || l.Inherited: // a single run may look too short, and so does any that ends during an election
		r.ClearMS = max(r.ClearMS, promptMS)
	}
	// Two slow crashes end an isolation, as two prompt ones begin it. A bad release would otherwise keep a healthy shard isolated.
	if shorterMS > promptMS && !r.Named {
		r.isolations, r.isolatedMS = 0, 0
	}
	if r.Isolated() {
		r.isolatedMS += l.EndedMS - r.LastMS
	}
	r.LastMS, r.lastRunMS, r.ranMS = l.EndedMS, r.ranMS, 0
}

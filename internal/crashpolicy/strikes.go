package crashpolicy

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// A dead worker often cannot say which shard has killed it, so each of its shards gets a strike. The shard that is responsible is in every
// crash, and the scheduler keeps the others apart from it, so it soon has more strikes than they do.

// Shard is the evidence against one shard.
type Shard struct {
	// Strikes counts its crashes in a row. Rivals is the number of shards in the latest that have at least as many, this one included.
	Strikes, Rivals int
	// Suspect means that it has had [Repeated] crashes, the last two of them right after its start.
	Suspect bool
	// ClearMS is how long it must run to lose its strikes, and LastMS when it got the latest.
	ClearMS, LastMS uint64
	// Cause is how its last worker has ended, if the process has said so.
	Cause string
	// Named means that this process has also named the shard.
	Named bool

	// isolations counts the crash that isolated it, and the usual ones since. isolatedMS is the time that those span.
	isolations int
	isolatedMS uint64
	// unusual means that the latest crash was unlike the one before, or followed unrelated ones, and so may have had another cause.
	unusual bool
	// doubted means that its isolation has not ended the crashes of the other workers, and that nothing else points to it.
	doubted bool
	// slow means that it was not named, and has had a longer run than a [Shard.Suspect] has.
	slow bool
	// heldBack is set by holdBack.
	heldBack bool
}

// Isolated reports whether the shard is taken to kill its workers.
func (s Shard) Isolated() bool { return s.isolations > 0 }

// Tied reports whether its restarts keep failing to separate it from its rivals. Suspects have their waves for that.
func (s Shard) Tied() bool {
	return s.Strikes >= tiedStrikes && s.Rivals > 1 && !s.Suspect && !s.Isolated()
}

// IsolatedAtMS returns the time of the crash that has isolated it.
func (s Shard) IsolatedAtMS() uint64 { return minus(s.LastMS, s.isolatedMS) }

// confirmed reports whether its retries have crashed too, more often than chance explains.
func (s Shard) confirmed() bool { return s.isolations > Repeated && !s.doubted }

// record is a Shard while the losses are read.
type record struct {
	Shard

	// seq is its latest loss. ranMS is how long it had run by then since its latest strike, and lastRunMS the run before that strike.
	seq, ranMS, lastRunMS uint64
	// started means that it was reported as running before that strike.
	started bool
	// singledOut counts the crashes in which it had the most strikes, and isolatedAtMS is the time of the one that isolated it.
	singledOut   int
	isolatedAtMS uint64
	// longestMS is its longest run since it was singled out. Before its isolation, the loss of a worker without it resets that.
	longestMS uint64
	// missedAt is the number of strikes that it had when a worker was last lost without it.
	missedAt int
	// futileMS is when it last turned out that this had happened while the shard was held back.
	futileMS uint64
}

// addStrikes applies a loss to its shards. It returns true if one of them was isolated already, and so explains the loss.
func (a *Assessment) addStrikes(losses []loss, l *loss) (explained bool) {
	var struck []*record
	var counts []int
	for _, repeat := range l.Repeats {
		r := a.recordAfter(losses, repeat.Previous)
		r.ranMS += repeat.Previous.RanMS + minus(repeat.RunningMS, l.undetectedMS())
		alone := a.unexplained.Seq <= repeat.Previous.Seq // no worker was lost without it meanwhile, except to isolated shards
		r.weighRun(alone && l.strikes(repeat.Previous.Shard))
		r.seq = l.Seq
		if !alone {
			r.noteMissedCrash(l.EndedMS)
		}
		if l.strikes(repeat.Previous.Shard) {
			explained = explained || r.Isolated()
			r.strike(l, repeat.RunningMS > 0)
			r.unusual = r.unusual || !alone
			r.doubted = r.isDoubted(a.Workers.LastMS)
			struck, counts = append(struck, r), append(counts, r.Strikes)
		}
	}
	if l.Culprit != 0 && len(struck) == 0 { // the state does not list a first loss, but health reports this one
		a.recordAfter(losses, fsm.ShardLoss{Shard: l.Culprit, Seq: l.Seq}).seq = l.Seq
	}
	slices.Sort(counts)
	for _, r := range struck {
		fewer, _ := slices.BinarySearch(counts, r.Strikes)
		r.Rivals = len(counts) - fewer
		if r.Isolated() || (r.Rivals == 1 && r.Strikes >= Repeated) {
			r.singleOut(l)
			a.isolationMS = max(a.isolationMS, r.isolatedAtMS)
		}
	}
	a.holdBack(struck, l)
	return explained
}

// isDoubted follows a strike. It takes the time of the latest crash of a young worker that had no isolated shard.
func (r *record) isDoubted(otherCrashMS uint64) bool {
	return r.Isolated() && r.slow && otherCrashMS > r.isolatedAtMS && r.LastMS-otherCrashMS < relatedMS
}

// weighRun ends the strikes of a shard that has run for long enough before a loss. One that crashes at random times has such a run now and
// then. It therefore keeps its strikes if it has been singled out and is in the group's very next crash, and one more isolates it again.
func (r *record) weighRun(inNextCrash bool) {
	relapsed := r.singledOut > 0 && inNextCrash && r.ranMS < horizonMS
	r.longestMS = max(r.longestMS, r.ranMS)
	if !relapsed && !r.Isolated() {
		r.longestMS = 0
	}
	switch {
	case r.ranMS < r.ClearMS:
	case !relapsed:
		*r = record{}
	case r.Isolated():
		r.isolations, r.singledOut = 0, Repeated-1
	}
}

// recordAfter returns a shard's record as of its previous loss. The state lists a shard only from its second loss on.
func (a *Assessment) recordAfter(losses []loss, previous fsm.ShardLoss) *record {
	if r := a.records[previous.Shard]; r != nil && r.seq == previous.Seq {
		return r
	}
	r := &record{}
	a.records[previous.Shard] = r
	if first := losses[0].Seq; previous.Seq >= first && losses[previous.Seq-first].strikes(previous.Shard) {
		r.strike(&losses[previous.Seq-first], true)
	}
	return r
}

// strike adds a crash. The run before the first says nothing, because the shard's data may have turned bad at any time during it.
func (r *record) strike(l *loss, started bool) {
	r.Strikes++
	runMS := max(r.ranMS, r.lastRunMS)
	r.ClearMS = min(2*max(runMS, r.longestMS)+marginMS, horizonMS)
	switch {
	case r.Strikes == 1:
		r.ClearMS = horizonMS
	case r.Strikes == 2 || l.Inherited: // a single run may look too short, and so does any that ends during an election
		r.ClearMS = max(r.ClearMS, promptMS)
	}
	r.Suspect = r.Strikes >= Repeated && runMS <= promptMS
	r.unusual = !alike(r.ranMS, r.lastRunMS) || (r.started && !started)
	r.Cause, r.Named, r.started = l.Cause, l.Culprit != 0, started
	r.slow = !r.Named && (!r.Suspect || r.longestMS > promptMS)
	r.LastMS = l.EndedMS
	r.lastRunMS, r.ranMS = r.ranMS, 0
}

// singleOut notes a crash in which the shard was isolated or had the most strikes. A bad release or a failing machine does that to some shard too, but
// rarely right after its start, so a later crash has to repeat itself.
func (r *record) singleOut(l *loss) {
	r.singledOut++
	if !r.Isolated() {
		if !r.Suspect && l.Culprit == 0 && r.singledOut <= Repeated {
			return
		}
		r.isolatedAtMS = l.EndedMS
	}
	if !r.Isolated() || !r.unusual {
		r.isolations++
	}
	r.isolatedMS = l.EndedMS - r.isolatedAtMS
	// The time until a crash can vary with the data, and releasing the shard too early costs a whole new search.
	r.ClearMS = max(r.ClearMS, promptMS)
}

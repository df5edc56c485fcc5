package availability

import "slices"

// excuses holds when one shard may be without a working owner.
type excuses struct {
	// waits are those that no policy can avoid, and those of the time in which Weir learns of a defect.
	waits set
	// restarts follow each handoff and each error. They are short, but may not add up; see MinShare.
	restarts set
}

func (f *facts) excuse(s *Shard, gaps set) excuses {
	obstacles := []Interval{{f.Span.From, f.Span.From}}
	obstacles = append(obstacles, f.leaderless...)
	obstacles = append(obstacles, f.unstaffed...)
	obstacles = append(obstacles, f.untilRetried(s)...)
	for i := range s.Ownerships {
		obstacles = append(obstacles, f.handlerDelays(&s.Ownerships[i])...)
	}
	var restarts []Interval
	streak := map[loss]bool{}
	for i, gap := range gaps {
		if i > 0 && gap.From-gaps[i-1].To >= Learning {
			clear(streak)
		}
		obstacles = append(obstacles, f.leaseWaits(s, gap, streak)...)
		restarts = append(restarts, f.backoffs(s, gap)...)
	}
	return excuses{waits: f.untilStarted(obstacles...), restarts: f.untilStarted(restarts...)}
}

// untilRetried extends each time in which a shard was broken until Weir must have tried it again. Weir cannot know that a poison
// shard has been repaired, and so does not risk the only worker for it.
func (f *facts) untilRetried(s *Shard) set {
	if !s.Poison {
		return extended(s.Broken, Backoff)
	}
	waits := extended(s.Broken, f.Lease+IsolationBackoff)
	for i := range waits {
		for _, outage := range f.leaderless { // the delay counts log time, which pauses without a leader
			if outage.touches(waits[i]) {
				waits[i].To += outage.Length()
			}
		}
		for _, short := range f.noSpare {
			if short.touches(waits[i]) {
				waits[i].To = max(waits[i].To, short.To+IsolationBackoff)
			}
		}
	}
	return union(waits)
}

// handlerDelays returns when Weir had to wait for a handler: to miss its progress deadline, and to return.
func (f *facts) handlerDelays(o *Ownership) (delays []Interval) {
	if o.Stuck {
		delays = append(delays, Interval{o.workEnd(), min(o.Held.To, o.workEnd()+f.ProgressDeadline)})
	}
	if o.Canceled > 0 && o.Held.To > o.Canceled {
		delays = append(delays, Interval{o.Canceled, min(o.Held.To, o.Canceled+f.StopGrace)})
	}
	return delays
}

// backoffs returns the start of a gap, and the delays after the errors in it.
func (f *facts) backoffs(s *Shard, gap Interval) []Interval {
	delays := []Interval{{gap.From, gap.From}}
	probed := false
	for i := range s.Ownerships {
		o := &s.Ownerships[i]
		if !o.Failed || o.Held.To < gap.From || o.Held.To > gap.To {
			continue
		}
		if f.workers[o.Worker].Defective && f.avoidable(o, o.Held.To) {
			if probed { // only a probe can show that a worker has been repaired, but one is enough
				continue
			}
			probed = true
		}
		delay := Interval{o.Held.To, o.Held.To}
		if o.Held.Length() < QuickFailure {
			delay.To += Backoff
		}
		delays = append(delays, delay)
	}
	return delays
}

// leaseWaits returns the waits for the leases of lost workers in one gap. The shard waits for its owner. It may also have been
// given to a worker that was lost before it could start the handler, which no record shows. Both kinds of loss are added to
// streak, which holds those since the shard last worked for long.
func (f *facts) leaseWaits(s *Shard, gap Interval, streak map[loss]bool) (waits []Interval) {
	free := gap.From // before this, the shard cannot have been given to another worker
	for _, l := range f.losses {
		if l.at > gap.To {
			break
		}
		wait := Interval{l.at, f.expiry(l.at)}
		switch owner := s.ownershipEndedBy(l); {
		case f.started(wait.To) < gap.From:
			continue
		case owner != nil, f.releaseWasLost(s, l):
			free = max(free, l.at+f.Lease-f.Lease/5) // the last renewal may be two heartbeats old
		case l.at+Lag >= free && f.mayHaveChosen(l):
		default:
			continue
		}
		streak[l] = true
		switch {
		case len(streak) < SuspectLosses:
		case s.Poison: // even if it has been repaired, the loss looks like another of its crashes
			wait.To += IsolationBackoff
		default:
			wait.To += SuspectWait
		}
		waits = append(waits, wait)
	}
	return waits
}

// mayHaveChosen reports whether Weir may have given a shard to the worker just before its loss. Otherwise workers in a crash loop
// would excuse a gap of any length.
func (f *facts) mayHaveChosen(l loss) bool {
	before := Interval{l.at - Lag, l.at}
	if !l.worker.Alive.touches(before) || union(l.worker.Ineligible).covers(before) {
		return false
	}
	if !l.defect || f.learning.has(l.at) {
		return true
	}
	return l.worker.Defective && !f.hadBetterThan(l.worker, Interval{l.at - Lag, l.at + Lag})
}

// releaseWasLost reports whether a handler of the lost worker had returned, but no leader could be told before the loss.
func (f *facts) releaseWasLost(s *Shard, l loss) bool {
	return slices.ContainsFunc(s.Ownerships, func(o Ownership) bool {
		return o.Worker == l.worker.ID && o.Held.To < l.at && f.leaderless.covers(Interval{min(o.Held.To+commitTime, l.at-1), l.at})
	})
}

func (s *Shard) ownershipEndedBy(l loss) *Ownership {
	for i := range s.Ownerships {
		if o := &s.Ownerships[i]; o.endedBy(l) {
			return o
		}
	}
	return nil
}

package availability

import (
	"slices"
	"time"
)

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
	struck := map[loss]bool{}
	for _, gap := range gaps {
		obstacles = append(obstacles, f.leaseWaits(s, gap, struck)...)
		restarts = append(restarts, f.backoffs(s, gap)...)
	}
	return excuses{waits: f.untilStarted(obstacles...), restarts: f.untilStarted(restarts...)}
}

// untilRetried extends each time in which a shard was broken until Weir must have tried it again. Weir cannot know that a poison
// shard has been repaired, so it need not risk the only worker for that shard. Its last crash may also come just before the repair.
func (f *facts) untilRetried(s *Shard) set {
	waits := extended(s.Broken, Retry)
	for _, poisoned := range f.poisoned(s) {
		poisoned.To = f.retriedBy(poisoned.To)
		waits = union(waits, set{poisoned})
	}
	return waits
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

// backoffs returns the start of a gap, and the pauses after the errors in it.
func (f *facts) backoffs(s *Shard, gap Interval) []Interval {
	delays := []Interval{{gap.From, gap.From}}
	tried := false
	for i := range s.Ownerships {
		o := &s.Ownerships[i]
		if !o.Failed || o.Held.To < gap.From || o.Held.To > gap.To {
			continue
		}
		// Only an attempt can show that a bad release has been repaired, but the shard's next one must be on a healthy worker.
		if f.workers[o.Worker].Defective && f.avoidable(o, o.Held.To) {
			if tried {
				continue
			}
			tried = true
		}
		delay := Interval{o.Held.To, o.Held.To}
		if s.failedJustBefore(o.Held.To) {
			delay.To += Retry
		}
		delays = append(delays, delay)
	}
	return delays
}

// failedJustBefore reports whether an error at the given time is a repeated one. A single error is no reason to pause.
func (s *Shard) failedJustBefore(at time.Duration) bool {
	return slices.ContainsFunc(s.Ownerships, func(o Ownership) bool {
		return o.Failed && o.Held.To < at && at-o.Held.To <= Retry+Slack
	})
}

// leaseWaits returns the waits for the leases of lost workers in one gap. The shard waits for its owner. It may also have been
// given to a worker that was lost before it could start the handler, which no record shows. Both kinds of loss are added to
// struck, which holds the shard's losses so far.
func (f *facts) leaseWaits(s *Shard, gap Interval, struck map[loss]bool) (waits []Interval) {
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
		case (l.at+Lag >= free || f.Coincidence) && f.mayHaveChosen(l): // a proof of exit frees the shard earlier
		case f.mayBeDestination(s, l):
		default:
			continue
		}
		struck[l] = true
		if lossesSince(struck, l.at-Learning) >= CrashLoop {
			wait.To = f.diagnosedBy(l.at)
		}
		waits = append(waits, wait)
	}
	return waits
}

func lossesSince(losses map[loss]bool, since time.Duration) (count int) {
	for l := range losses {
		if l.at >= since {
			count++
		}
	}
	return count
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
	return l.worker.Defective && f.unproven.meets(Interval{l.at - Lag, l.at + Lag})
}

// mayBeDestination reports whether a move of the shard may have led to a worker that then shut down, and exited without a quorum. The
// destination is chosen before the handler is canceled, and gets the shard once a leader learns of the stop.
func (f *facts) mayBeDestination(s *Shard, l loss) bool {
	shuttingDown := union(l.worker.Ineligible).has(l.at - 1)
	return shuttingDown && !l.defect && slices.ContainsFunc(s.Ownerships, func(o Ownership) bool {
		return o.Canceled > 0 && o.Canceled <= l.at && l.worker.eligible.has(o.Canceled) && f.stopUnheard(&o, l.at)
	})
}

// releaseWasLost reports whether a handler of the lost worker had returned, but no leader could be told before the loss.
func (f *facts) releaseWasLost(s *Shard, l loss) bool {
	return slices.ContainsFunc(s.Ownerships, func(o Ownership) bool {
		return o.Worker == l.worker.ID && o.Held.To < l.at && f.stopUnheard(&o, l.at)
	})
}

// stopUnheard reports whether there is no leader at the given time, and none has had the time to learn that the handler has returned.
func (f *facts) stopUnheard(o *Ownership, at time.Duration) bool {
	return f.leaderless.covers(Interval{min(o.Held.To+commitTime, at-1), at})
}

func (s *Shard) ownershipEndedBy(l loss) *Ownership {
	for i := range s.Ownerships {
		if o := &s.Ownerships[i]; o.endedBy(l) {
			return o
		}
	}
	return nil
}

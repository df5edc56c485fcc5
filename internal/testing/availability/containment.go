package availability

import (
	"fmt"
	"time"
)

// Containment returns, for each of the run's defects, for how long the run has shown whether Weir contains it. [Check] rejects a
// run in which one of these times is shorter than [MinContainment].
func Containment(run Run) (checked []time.Duration) {
	f := newFacts(&run)
	for _, defect := range run.Defects {
		checked = append(checked, f.contained(defect).length())
	}
	return checked
}

// learnedAt returns when Weir has had the time to contain a defect. It can learn nothing without a leader, and a new leader sees no
// crash before it has waited for a lease.
func (f *facts) learnedAt(since time.Duration) time.Duration {
	return extended(f.leaderless, f.Lease).after(since, Learning)
}

// contained returns when a defect was present and Weir had no excuse for exposing healthy shards to it.
func (f *facts) contained(defect Defect) set {
	times := set{defect.Interval}.within(f.Span).minus(f.learning, f.leaderless)
	if defect.Shard == "" {
		return times.minus(f.unproven)
	}
	return times
}

// avoidable reports whether Weir should have known better than to expose an ownership to a defect that struck at the given time.
// A new healthy worker looks like one of a release that has not crashed yet, so only an established one is a known alternative.
func (f *facts) avoidable(o *Ownership, struck time.Duration) bool {
	switch w := f.workers[o.Worker]; {
	case f.learning.has(struck):
		return false
	case !w.Defective:
		return true
	case o.Failed:
		return !f.untilStarted(f.unstaffed...).has(o.Held.From)
	default:
		return !f.unproven.has(o.Held.From)
	}
}

func (f *facts) checkContainment() (found []Violation) {
	for _, defect := range f.Defects {
		if checked := f.contained(defect).length(); checked < MinContainment {
			found = append(found, Violation{Kind: Unchecked, Shard: defect.Shard, During: defect.Interval, Detail: fmt.Sprintf(
				"the containment of a defect was checked for only %.1fs; let the defect last until that is %v", checked.Seconds(), MinContainment)})
		}
	}
	for _, l := range f.losses {
		if victims := f.victims(l); len(victims) > 0 {
			found = append(found, Violation{Kind: Collateral, Shard: victims[0], During: Interval{l.at, l.at}, Detail: fmt.Sprintf(
				"the healthy shards %v died with worker %s, of a defect that Weir has had %v to contain", victims, l.worker.ID, Learning)})
		}
	}
	return found
}

// victims returns the healthy shards that Weir should have kept away from a crash.
func (f *facts) victims(l loss) (names []string) {
	if !l.defect || !(set{f.Span}).has(l.at) {
		return nil
	}
	for i := range f.Shards {
		s := &f.Shards[i]
		o := s.ownershipEndedBy(l)
		// A shard that was handed over just before the death has lost nothing.
		if o != nil && o.Canceled == 0 && !o.Failed && !f.broken(s).has(l.at) && f.avoidable(o, l.at) {
			names = append(names, s.Name)
		}
	}
	return names
}

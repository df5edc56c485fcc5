package availability

import (
	"slices"
	"time"
)

// holdings returns when the faulty worker owned each of its shards with these keys.
func (fault *Fault) holdings(keys ...Shard) (all []Interval) {
	for _, key := range keys {
		for _, o := range key.Ownerships {
			held := set{o.Held}.within(fault.Interval)
			if o.Worker == fault.Worker && len(held) > 0 && !slices.Contains(all, held[0]) {
				all = append(all, held[0])
			}
		}
	}
	return all
}

// errorsInDrain returns when the worker failed requests between the stop of a key's shard and its next owner. A stopping shard still
// admits the calls of other requests.
func (fault *Fault) errorsInDrain(stop time.Duration, gaps set) (times []Interval) {
	for _, at := range fault.Errors {
		if at >= stop && gaps.covers(Interval{stop, at}) {
			times = append(times, Interval{at, at + 1})
		}
	}
	return times
}

// evidentAt returns when Weir must know of the fault, if the worker had shards at the given times. It is the fault's end if they
// show too little.
func (fault *Fault) evidentAt(held set) time.Duration {
	from := fault.From
	if !fault.Unreachable {
		errors := slices.DeleteFunc(slices.Clone(fault.Errors), func(at time.Duration) bool { return !held.has(at) })
		if len(errors) < EvidentErrors {
			return fault.To
		}
		from = errors[EvidentErrors-1]
	}
	return min(fault.To, set{fault.Interval}.minus(held).after(from, Detection))
}

// tolerated returns when a faulty worker may have shards: until it has been found and they have moved, and then in rare trials with
// one shard. A new leader has to find it again, and it cannot be compared with peers that are lost or missing.
func (f *serviceFacts) tolerated(fault Fault) (times set) {
	holdings := fault.holdings(f.Shards...)
	spells := union(holdings)
	untilMoved := func(from time.Duration) time.Duration {
		return f.loaded(fault.evidentAt(spells.within(Interval{from, fault.To})))
	}
	blind := slices.Concat(set{{fault.From, fault.From}}, f.leaderless, extended(f.unstaffed, f.service.Load))
	for _, l := range f.losses {
		blind = append(blind, Interval{l.at, f.loaded(l.at)})
	}
	for _, b := range blind {
		times = union(times, set{{b.From, untilMoved(b.To)}})
	}
	var several set
	for i, held := range holdings {
		several = union(several, union(holdings[:i]).within(held))
	}
	for i, spell := range spells {
		if i > 0 && spell.From-spells[i-1].To >= TrialPause {
			times = union(times, set{{spell.From, untilMoved(spell.From)}}.minus(several))
		}
	}
	return times
}

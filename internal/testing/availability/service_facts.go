package availability

import (
	"slices"
	"time"
)

// serviceFacts derives when a service's callers may go unserved. Moves, resizes, streams and the failure of an optional warm-up
// excuse nothing.
type serviceFacts struct {
	*facts

	service     *ServiceRun
	failedLoads set
}

// newServiceFacts does not count a worker as healthy during its faults.
func newServiceFacts(run *ServiceRun) *serviceFacts {
	f := &serviceFacts{facts: newFacts(&run.Run), service: run}
	for _, load := range run.FailedLoads {
		f.failedLoads = union(f.failedLoads, set{load.Interval})
	}
	f.unstaffed = set{run.Span}
	for _, w := range f.workers {
		healthy := w.eligible
		for _, fault := range run.Faults {
			if fault.Worker == w.ID {
				healthy = healthy.minus(set{fault.Interval})
			}
		}
		if !w.Defective {
			f.unstaffed = f.unstaffed.minus(healthy)
		}
	}
	return f
}

// wasLost reports whether the worker died or was frozen at some time in the interval.
func (f *serviceFacts) wasLost(id string, during Interval) bool {
	w := f.workers[id]
	return w != nil && (w.Killed && w.Alive.To <= during.To || slices.ContainsFunc(w.Unreachable, during.touches))
}

// excuseKeys returns when the calls of each key may wait or fail.
func (f *serviceFacts) excuseKeys() map[string]set {
	excuses := map[string]set{}
	for i := range f.Shards {
		excuses[f.Shards[i].Name] = f.failovers(&f.Shards[i])
	}
	for _, fault := range f.service.Faults {
		tolerated := f.tolerated(fault)
		for _, s := range f.Shards {
			for _, held := range fault.holdings(s) {
				excuses[s.Name] = union(excuses[s.Name], tolerated.within(held))
				if tolerated.has(held.To - 1) {
					excuses[s.Name] = union(excuses[s.Name], fault.errorsInDrain(held.To, f.gaps(&s)))
				}
			}
		}
	}
	for _, c := range f.service.Calls {
		f.excuseStop(c, excuses)
	}
	return excuses
}

// excuseStop adds the time for which a stopping shard waited for a request, if that was calling a key with an excuse.
func (f *serviceFacts) excuseStop(c Call, excuses map[string]set) {
	if !slices.ContainsFunc(c.Keys[1:], func(key string) bool { return excuses[key].meets(c.Interval) }) {
		return
	}
	for _, o := range f.ownershipsOf(c.Keys[0]) {
		stop := o.Held.To
		if !(set{c.Interval}).has(stop) {
			continue
		}
		wait := set{{stop, min(c.To, stop+f.StopGrace) + commitTime}}
		for i, s := range f.Shards {
			for _, gap := range f.gaps(&f.Shards[i]) {
				if (gap.From - stop).Abs() <= commitTime { // the key is in that shard, or merges with it
					excuses[s.Name] = union(excuses[s.Name], wait.within(gap))
				}
			}
		}
	}
}

func (f *serviceFacts) ownershipsOf(key string) []Ownership {
	for _, s := range f.Shards {
		if s.Name == key {
			return s.Ownerships
		}
	}
	return nil
}

// gaps returns when the key had no owner that could be heard.
func (f *serviceFacts) gaps(s *Shard) set {
	var owned []Interval
	for _, o := range s.Ownerships {
		owned = append(owned, o.Held.Without(f.workers[o.Worker].Unreachable)...)
	}
	return set{f.Span}.minus(owned)
}

// failovers returns the parts of a key's gaps in which it had to wait for a lease or a worker, and then for a warm-up.
func (f *serviceFacts) failovers(s *Shard) (excused set) {
	obstacles := slices.Clone(f.unstaffed)
	for _, l := range f.losses {
		obstacles = append(obstacles, Interval{l.at, f.expiry(l.at)})
	}
	obstacles = append(obstacles, f.forcedStops(s)...)
	for _, gap := range f.gaps(s) {
		for _, o := range obstacles {
			if o.touches(gap) {
				excused = union(excused, set{{o.From, f.loaded(f.afterHang(s.Name, o.To))}}.within(Interval{gap.From, gap.To + commitTime}))
			}
		}
	}
	return excused
}

// forcedStops returns when an owner has shut down without having had the time for one undisturbed warm-up of a successor.
func (f *serviceFacts) forcedStops(s *Shard) (stops []Interval) {
	for _, o := range s.Ownerships {
		for _, leaving := range f.workers[o.Worker].Ineligible {
			handover := Interval{leaving.From, leaving.From + f.service.WarmUpTimeout}
			calm := handover.Without(union(f.disturbances(o.Worker), f.failedLoads, f.stillLoading(s, o, leaving.From)))
			if o.Held.To >= leaving.From && !slices.ContainsFunc(calm, func(i Interval) bool { return i.Length() >= f.service.Load+Slack }) {
				stops = append(stops, Interval{o.Held.To, o.Held.To})
			}
		}
	}
	return stops
}

// stillLoading returns the rest of a failover's warm-up, if its worker began to shut down during it. Finishing that warm-up serves the key
// sooner than starting again elsewhere would, but leaves the successor less time.
func (f *serviceFacts) stillLoading(s *Shard, o Ownership, shutdown time.Duration) set {
	rest := Interval{shutdown, o.Held.From}
	if rest.Length() <= 0 || rest.Length() > f.service.Load || !f.gaps(s).covers(rest) {
		return nil
	}
	return set{rest}
}

// afterHang returns when a warm-up of the key can begin, if the one that is under way or begins at the given time hangs. Nobody can know
// that before its timeout.
func (f *serviceFacts) afterHang(key string, free time.Duration) time.Duration {
	next := free
	for _, load := range f.service.FailedLoads {
		if slices.Contains(load.Keys, key) && load.Hung && load.From <= free+2*Slack {
			next = max(next, min(load.To, load.From+f.service.WarmUpTimeout))
		}
	}
	return next
}

// disturbances returns the events that can end a move away from the worker, or keep it from beginning.
func (f *serviceFacts) disturbances(id string) set {
	all := slices.Concat(f.leaderless, f.unstaffed)
	for _, l := range f.losses {
		all = append(all, Interval{l.at, f.expiry(l.at)})
	}
	for _, w := range f.Workers {
		for _, leaving := range w.Ineligible {
			if w.ID != id {
				all = append(all, Interval{leaving.From, leaving.From + commitTime})
			}
		}
	}
	return union(all)
}

// loaded returns by when a shard must serve, if its warm-up could begin at the given time. That begins again if its worker shuts down.
func (f *serviceFacts) loaded(free time.Duration) time.Duration {
	end := free + f.service.Load + Slack
	for _, d := range f.disturbances("") {
		if d.touches(Interval{free, end}) {
			end = max(end, d.To+f.service.Load+Slack)
		}
	}
	return end
}

// tenureOf returns the ownership that has served a stream, and when the key's next one began.
func (f *serviceFacts) tenureOf(stream Stream) (held Interval, next time.Duration) {
	all := f.ownershipsOf(stream.Key)
	for _, o := range all {
		if o.Worker == stream.Owner && o.Held.From <= stream.From && o.Held.From >= held.From {
			held = o.Held
		}
	}
	next = f.Span.To
	for _, o := range all {
		if o.Held.From > held.From {
			next = min(next, o.Held.From)
		}
	}
	return held, next
}

// evidentlyUnserved returns when health must not be ok.
func (f *serviceFacts) evidentlyUnserved() (times set) {
	for i := range f.Shards {
		times = union(times, f.gaps(&f.Shards[i]))
	}
	for _, fault := range f.service.Faults {
		for _, spell := range union(fault.holdings(f.Shards...)).minus(f.leaderless) {
			times = union(times, set{{fault.evidentAt(set{spell}), spell.To}})
		}
	}
	return times
}

// troubled returns when health may be other than ok. Only a trial shows that a worker has been repaired, and trials become rarer.
func (f *serviceFacts) troubled() set {
	trouble := slices.Concat(f.leaderless, f.failedLoads)
	for _, l := range f.losses {
		trouble = append(trouble, Interval{l.at, f.expiry(l.at)})
	}
	for _, fault := range f.service.Faults {
		trouble = append(trouble, Interval{fault.From, fault.To + fault.Length()})
	}
	times := extended(trouble, Settling)
	for i := range f.Shards {
		times = union(times, f.gaps(&f.Shards[i]))
	}
	return times
}

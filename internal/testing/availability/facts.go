package availability

import (
	"cmp"
	"slices"
	"time"
)

// facts holds what the checks derive from a run's records of the servers and the workers.
type facts struct {
	*Run

	leaderless set // the outages with their elections
	unstaffed  set // no healthy worker was eligible
	noSpare    set // at most one was
	unproven   set // none had been for Established
	learning   set
	misled     set    // the part of learning that follows an unrelated loss
	losses     []loss // in the order of time
	workers    map[string]*workerFacts
}

type workerFacts struct {
	*Worker

	// heard is when Weir could hear the process, and eligible when it could also give it shards.
	heard, eligible set
}

// loss is an instant from which a worker could neither be reached nor release its shards.
type loss struct {
	worker *workerFacts
	at     time.Duration
	// defect marks a death that a poison shard or a bad release has caused.
	defect bool
}

func newFacts(run *Run) *facts {
	f := &facts{Run: run, leaderless: extended(run.Outages, Election), workers: map[string]*workerFacts{}}
	var staffed, spare, proven set
	for i := range run.Workers {
		w := f.describe(&run.Workers[i])
		f.workers[w.ID] = w
		if !w.Defective {
			spare = union(spare, w.eligible.minus(w.eligible.minus(staffed)))
			staffed = union(staffed, w.eligible)
			proven = union(proven, w.established())
		}
		if w.Killed {
			f.losses = append(f.losses, loss{worker: w, at: w.Alive.To, defect: w.Crashed})
		}
		for _, away := range w.Unreachable {
			f.losses = append(f.losses, loss{worker: w, at: away.From})
		}
	}
	slices.SortStableFunc(f.losses, func(a, b loss) int { return cmp.Compare(a.at, b.at) })
	always := set{{min(run.Span.From, 0), run.Span.To}}
	f.unstaffed, f.noSpare, f.unproven = always.minus(staffed), always.minus(spare), always.minus(proven)
	for _, defect := range run.Defects {
		f.misled = union(f.misled, f.relearning(defect))
		f.learning = union(f.learning, set{{defect.From, f.learnedAt(defect.From)}}, f.misled)
	}
	return f
}

func (f *facts) describe(w *Worker) *workerFacts {
	registered := w.Alive
	for i := range f.Workers {
		// A name stays taken until the lease of its previous holder has expired. A process that is stopped while it registers cannot
		// release the name either.
		p := &f.Workers[i]
		if p != w && w.Name != "" && p.Name == w.Name && (p.Killed || p.Alive.Length() < commitTime) && p.Alive.To <= w.Alive.From {
			registered.From = max(registered.From, f.expiry(p.Alive.To))
		}
	}
	heard := union(set{registered}).minus(w.Unreachable)
	return &workerFacts{Worker: w, heard: heard, eligible: heard.minus(w.Ineligible)}
}

// established returns when the worker had been eligible without a break for long enough to be trusted.
func (w *workerFacts) established() (times []Interval) {
	for _, eligible := range w.eligible {
		times = append(times, Interval{eligible.From + Established, eligible.To})
	}
	return times
}

// expiry returns when the lease of a worker that was lost at the given time has expired. A new leader does not know when its
// predecessor last renewed a lease, so it has to wait for a whole lease again.
func (f *facts) expiry(lost time.Duration) time.Duration {
	end := lost + f.Lease
	for _, outage := range f.leaderless {
		if outage.touches(Interval{lost, f.started(end)}) {
			end = max(end, outage.To+f.Lease)
		}
	}
	return end
}

// started returns by when a shard must work, if nothing has kept Weir from starting it since the given time.
func (f *facts) started(free time.Duration) time.Duration {
	end := free + Slack
	for _, disk := range f.SlowDisks {
		if disk.touches(Interval{free, free + Slack}) {
			end = max(end, free+Slack+commitsPerStart*disk.Write)
		}
	}
	return end
}

// untilStarted extends each obstacle by the time that a start may take after it.
func (f *facts) untilStarted(obstacles ...Interval) set {
	longer := make([]Interval, len(obstacles))
	for i, o := range obstacles {
		longer[i] = Interval{o.From, f.started(o.To)}
	}
	return union(longer)
}

// owed returns when a shard was healthy, while a quorum and an eligible healthy worker existed.
func (f *facts) owed(s *Shard) set {
	return union(set{f.Span}).minus(f.broken(s), f.Outages, f.unstaffed)
}

// poisoned returns when the shard killed its workers.
func (f *facts) poisoned(s *Shard) (times []Interval) {
	for _, defect := range f.Defects {
		if defect.Shard == s.Name {
			times = append(times, defect.Interval)
		}
	}
	return times
}

func (f *facts) broken(s *Shard) set { return union(s.Broken, f.poisoned(s)) }

func (s *Shard) work() set {
	var all []Interval
	for _, o := range s.Ownerships {
		all = append(all, o.Work...)
	}
	return union(all)
}

// workEnd returns when the handler last made progress, or else when it started.
func (o *Ownership) workEnd() time.Duration {
	end := o.Held.From
	for _, work := range o.Work {
		end = max(end, work.To)
	}
	return end
}

// endedBy reports whether the loss struck the ownership. A record can end a little before its process does.
func (o *Ownership) endedBy(l loss) bool {
	return o.Worker == l.worker.ID && o.Held.From <= l.at && l.at <= o.Held.To+recordSkew
}

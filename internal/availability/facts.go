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
	learning   set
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
	var staffed, spare set
	for i := range run.Workers {
		w := f.describe(&run.Workers[i])
		f.workers[w.ID] = w
		if !w.Defective {
			spare = union(spare, w.eligible.minus(w.eligible.minus(staffed)))
			staffed = union(staffed, w.eligible)
		}
		if w.Killed {
			f.losses = append(f.losses, loss{worker: w, at: w.Alive.To, defect: (w.Defective && !w.OnlyFails) || w.Poisoned})
		}
		for _, away := range w.Unreachable {
			f.losses = append(f.losses, loss{worker: w, at: away.From})
		}
	}
	slices.SortStableFunc(f.losses, func(a, b loss) int { return cmp.Compare(a.at, b.at) })
	always := set{{min(run.Span.From, 0), run.Span.To}}
	f.unstaffed, f.noSpare = always.minus(staffed), always.minus(spare)
	for _, defect := range run.Defects {
		f.learning = union(f.learning, set{{defect.From, f.learnedAt(defect)}})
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

// learnedAt returns when Weir has had the time to contain a defect. It can learn nothing without a leader. A worker that is lost for
// another reason misleads it, because that loss looks like one of the defect's. The search then needs two more crashes: one that it
// has missed, and one to clear the shards that it has suspected wrongly.
func (f *facts) learnedAt(defect Interval) time.Duration {
	end := defect.From + Learning
	for _, outage := range f.leaderless {
		if outage.touches(Interval{defect.From, end}) {
			end += outage.Length() + f.Lease
		}
	}
	if slices.ContainsFunc(f.losses, func(l loss) bool { return !l.defect && defect.From <= l.at && l.at < end }) {
		end += 2 * (f.Lease + Slack)
	}
	return end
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
func (f *facts) owed(s *Shard) set { return union(set{f.Span}).minus(s.Broken, f.Outages, f.unstaffed) }

// avoidable reports whether Weir should have known better than to expose an ownership to a defect that struck at the given time.
func (f *facts) avoidable(o *Ownership, struck time.Duration) bool {
	if f.learning.has(struck) {
		return false
	}
	w := f.workers[o.Worker]
	return !w.Defective || f.hadBetterThan(w, Interval{o.Held.From, o.Held.From + 1})
}

// hadBetterThan reports whether, throughout a window, Weir had an eligible worker that it could tell from a defective one. Next to
// a release that crashes, a healthy worker looks the same until it has clearly outlived that release.
func (f *facts) hadBetterThan(defective *workerFacts, window Interval) bool {
	probation := time.Duration(0)
	if defective.Killed {
		probation = defective.Alive.Length()*3/2 + ProbationMargin
	}
	var proven []Interval
	for _, w := range f.workers {
		for _, eligible := range w.eligible {
			if !w.Defective {
				proven = append(proven, Interval{f.started(eligible.From + probation), eligible.To})
			}
		}
	}
	return union(proven).covers(window)
}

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
	return o.Worker == l.worker.ID && o.Held.From <= l.at && l.at <= o.Held.To+QuickFailure/2
}

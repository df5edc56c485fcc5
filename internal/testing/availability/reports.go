package availability

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	healthOK      = "ok"
	healthStalled = "stalled"
	// sampleLength is the longest time for which one report is taken to have been shown.
	sampleLength = time.Second
)

// evidence holds when a shard or a worker must be counted, and when it may be. Weir cannot know the times in between.
type evidence struct{ certain, possible set }

// bounds returns how many were certain throughout the window, and how many were possible at some time in it.
func bounds(all []evidence, window Interval) (least, most int) {
	for _, e := range all {
		if e.certain.covers(window) {
			least++
		}
		if e.possible.meets(window) {
			most++
		}
	}
	return least, most
}

// truth is what reports are compared with.
type truth struct {
	shards, workers []evidence
	troubled        set
	// known holds, for each poison shard, when Weir must have found it.
	known map[string]set
}

func (f *facts) truth() truth {
	t := truth{known: map[string]set{}}
	trouble := slices.Concat(f.leaderless, f.unstaffed)
	for _, defect := range f.Defects {
		trouble = append(trouble, defect.Interval)
		if defect.Shard != "" {
			t.known[defect.Shard] = union(t.known[defect.Shard], f.contained(defect))
		}
	}
	for i := range f.Shards {
		s := &f.Shards[i]
		var certain, possible []Interval
		for _, o := range s.Ownerships {
			certain = append(certain, union(o.Work).minus(f.workers[o.Worker].Unreachable)...)
			possible = append(possible, o.Work...)
			if o.Stuck {
				possible = append(possible, Interval{o.workEnd(), min(o.Held.To, o.workEnd()+f.ProgressDeadline)})
			}
			if o.Canceled > 0 && !o.Stuck { // the handler may be finishing its work
				possible = append(possible, Interval{o.Canceled, o.Held.To})
			}
			if o.Failed || o.Stuck {
				trouble = append(trouble, Interval{o.Held.To, o.Held.To})
			}
		}
		trouble = append(trouble, f.untilRetried(s)...)
		t.shards = append(t.shards, evidence{certain: union(certain).minus(f.leaderless), possible: union(possible)})
	}
	for _, w := range f.Workers {
		t.workers = append(t.workers, evidence{
			certain: f.workers[w.ID].eligible.minus(f.leaderless), possible: union(set{w.Alive}).minus(w.Unreachable),
		})
		trouble = append(trouble, w.Unreachable...)
	}
	for _, l := range f.losses {
		trouble = append(trouble, Interval{l.at, f.expiry(l.at)})
	}
	t.troubled = extended(trouble, Settling)
	return t
}

// contradictions returns the ways in which a report differs from every state of the last Lag.
func (t *truth) contradictions(r Report) map[Kind]string {
	window := Interval{r.At - Lag, r.At + 1} // an interval excludes its end
	found := map[Kind]string{}
	note := func(kind Kind, contradicts bool, format string, args ...any) {
		if contradicts {
			found[kind] = fmt.Sprintf(format, args...)
		}
	}
	all := len(t.shards)
	least, most := bounds(t.shards, window)
	note(FalseOK, r.Health == healthOK && most < all, "ok while %d of %d shards did no work", all-most, all)
	note(FalseStalled, r.Health == healthStalled && least > 0, "stalled while %d of %d shards worked", least, all)
	note(FalseAlarm, r.Health != healthOK && least == all && !t.troubled.meets(window),
		"%s although all shards worked, more than %v after the last trouble", r.Health, Settling)
	note(RunningTooHigh, r.Running > most, "%d running shards while at most %d worked", r.Running, most)
	note(RunningTooLow, r.Running < least, "%d running shards while at least %d worked", r.Running, least)
	least, most = bounds(t.workers, window)
	note(WorkersTooHigh, r.Workers > most, "%d workers while at most %d were alive", r.Workers, most)
	note(WorkersTooLow, r.Workers < least, "%d workers while at least %d were alive", r.Workers, least)
	for shard, known := range t.known {
		note(UnnamedPoison, r.NamesShards && r.Isolated != shard && known.covers(window),
			"%s without naming shard %s, which has been killing its workers for over %v", r.Health, shard, Learning)
	}
	return found
}

// falsehood is one report that contradicts the records.
type falsehood struct {
	shown  Interval
	detail string
}

func (f *facts) checkReports() (found []Violation) {
	t := f.truth()
	reports := slices.Clone(f.Reports)
	slices.SortStableFunc(reports, func(a, b Report) int { return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.At, b.At)) })
	type series struct {
		source string
		kind   Kind
	}
	falsehoods := map[series][]falsehood{}
	for i, r := range reports {
		if !(set{f.Span}).has(r.At) {
			continue
		}
		shown := Interval{r.At, r.At + sampleLength}
		if i+1 < len(reports) && reports[i+1].Source == r.Source {
			shown.To = min(shown.To, reports[i+1].At)
		}
		for kind, detail := range t.contradictions(r) {
			key := series{r.Source, kind}
			falsehoods[key] = append(falsehoods[key], falsehood{shown, r.Source + " reported " + detail})
		}
	}
	for key, all := range falsehoods {
		found = append(found, intolerable(key.kind, all)...)
	}
	slices.SortFunc(found, func(a, b Violation) int { return cmp.Compare(a.Detail, b.Detail) })
	return found
}

// intolerable returns one violation for each stretch in which the falsehoods exceed the tolerance. They need not be consecutive:
// health that is ok for every other second of an outage is wrong too.
func intolerable(kind Kind, all []falsehood) (found []Violation) {
	first, total := 0, time.Duration(0)
	for _, next := range all {
		total += next.shown.Length()
		for next.shown.To-all[first].shown.From > ToleranceWindow {
			total -= all[first].shown.Length()
			first++
		}
		switch last := len(found) - 1; {
		case total <= Tolerance:
		case last >= 0 && all[first].shown.From <= found[last].During.To:
			found[last].During.To = next.shown.To
		default:
			found = append(found, Violation{Kind: kind, During: Interval{all[first].shown.From, next.shown.To}, Detail: next.detail})
		}
	}
	return found
}

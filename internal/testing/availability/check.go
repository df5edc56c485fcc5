package availability

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Kind names the rule that a run has violated.
type Kind string

// The kinds of violations.
const (
	Gap            Kind = "gap"              // a healthy shard had no working owner, and no excuse
	LowShare       Kind = "low share"        // short gaps have added up
	Collateral     Kind = "collateral"       // a healthy shard died with a defect that Weir should have contained
	Unchecked      Kind = "unchecked"        // a defect ended too early to show whether Weir contains it
	UnnamedPoison  Kind = "unnamed poison"   // health did not name a poison shard that Weir had had the time to find
	FalseOK        Kind = "false ok"         // health was ok while a shard did no work
	FalseStalled   Kind = "false stalled"    // health was stalled while a shard worked
	FalseAlarm     Kind = "false alarm"      // health was not ok long after all trouble
	RunningTooHigh Kind = "running too high" // more shards were reported running than worked
	RunningTooLow  Kind = "running too low"
	WorkersTooHigh Kind = "workers too high"
	WorkersTooLow  Kind = "workers too low"
	BadRecords     Kind = "bad records" // the records are inconsistent, or leave nothing to check
)

// Violation is one breach of a rule.
type Violation struct {
	Kind  Kind
	Group string
	// Shard is empty if the violation concerns the whole group.
	Shard  string
	During Interval
	Detail string
}

// String returns the violation as one line.
func (v Violation) String() string {
	return fmt.Sprintf("%s: group %s, %v: %s", v.Kind, v.Group, v.During, v.Detail)
}

// Check returns the violations of a run, in the order of time.
func Check(run Run) []Violation {
	f := newFacts(&run)
	found := f.checkRecords()
	if len(found) == 0 {
		found = slices.Concat(f.checkGaps(), f.checkContainment(), f.checkReports())
	}
	return f.sorted(found)
}

// sorted also names the group in each violation.
func (f *facts) sorted(found []Violation) []Violation {
	for i := range found {
		found[i].Group = f.Group
	}
	slices.SortStableFunc(found, func(a, b Violation) int { return cmp.Compare(a.During.From, b.During.From) })
	return found
}

// checkRecords keeps a run from passing because its recording has failed.
func (f *facts) checkRecords() []Violation {
	bad := func(format string, args ...any) []Violation {
		return []Violation{{Kind: BadRecords, During: f.Span, Detail: fmt.Sprintf(format, args...)}}
	}
	var owed time.Duration
	for i := range f.Shards {
		s := &f.Shards[i]
		owed += f.owed(s).length()
		for _, o := range s.Ownerships {
			if f.workers[o.Worker] == nil {
				return bad("shard %s was owned by %q, which is not among the workers", s.Name, o.Worker)
			}
		}
	}
	switch {
	case f.Lease <= 0:
		return bad("the lease is missing")
	case owed == 0:
		return bad("no shard was ever healthy while a quorum and a healthy worker existed")
	case !slices.ContainsFunc(f.Reports, func(r Report) bool { return set{f.Span}.has(r.At) }):
		return bad("no report of Weir was sampled")
	default:
		return nil
	}
}

func (f *facts) checkGaps() (found []Violation) {
	var slow []Interval
	for _, disk := range f.SlowDisks {
		slow = append(slow, disk.Interval)
	}
	var shares []shardShare
	for i := range f.Shards {
		s := &f.Shards[i]
		gaps := set{{min(f.Span.From, 0), f.Span.To}}.minus(s.work())
		e := f.excuse(s, gaps)
		due := f.owed(s).minus(e.waits)
		unexcused := due.minus(e.restarts)
		for _, gap := range gaps {
			if late := unexcused.within(gap); len(late) > 0 {
				found = append(found, Violation{Kind: Gap, Shard: s.Name, During: gap, Detail: fmt.Sprintf(
					"shard %s had no working owner for %.1fs, of which %.1fs, from %.1fs on, have no excuse",
					s.Name, gap.Length().Seconds(), late.length().Seconds(), late[0].From.Seconds())})
			}
		}
		due = due.minus(f.learning, f.untilStarted(slow...))
		shares = append(shares, shardShare{due: due, worked: due.minus(gaps)})
	}
	return append(found, f.checkShare(shares)...)
}

type shardShare struct{ due, worked set }

// checkShare reports the worst window. It skips those that two restarts could decide, because the group is small or little of
// the time counts.
func (f *facts) checkShare(shards []shardShare) (found []Violation) {
	const step = ShareWindow / 6
	worst := MinShare
	for from := f.Span.From; from < f.Span.To; from += step {
		window := Interval{from, min(from+ShareWindow, f.Span.To)}
		var due, worked time.Duration
		for _, s := range shards {
			due += s.due.within(window).length()
			worked += s.worked.within(window).length()
		}
		significant := due >= time.Duration(len(shards))*ShareWindow/2 && due-worked > 2*(Retry+Slack)
		if share := ratio(worked, due); significant && share < worst {
			worst = share
			found = []Violation{{Kind: LowShare, During: window, Detail: fmt.Sprintf(
				"healthy shards worked %.1f %% of the time in which nothing kept them from it; the minimum is %.0f %%", 100*share, 100*MinShare)}}
		}
	}
	return found
}

func ratio(part, whole time.Duration) float64 {
	if whole == 0 {
		return 0
	}
	return float64(part) / float64(whole)
}

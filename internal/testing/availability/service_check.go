package availability

import (
	"fmt"
	"slices"
)

// The kinds of violations that only services have.
const (
	FailedCall   Kind = "failed call"   // a call was not served, and has no excuse
	SlowCall     Kind = "slow call"     // a call took longer than its excuses allow, whatever its outcome
	WrongOutcome Kind = "wrong outcome" // the store contradicts what a caller was told
	StaleStream  Kind = "stale stream"  // a stream stayed open after its shard had left
	CutStream    Kind = "cut stream"    // a stream ended although its shard and its workers stayed
	Exit         Kind = "exit"          // a healthy worker has ended its own process
)

// CheckService returns the violations of a service, in the order of time. A running handler proves nothing here: only callers count.
func CheckService(run ServiceRun) []Violation {
	f := newServiceFacts(&run)
	if found := f.checkRecords(); len(found) > 0 {
		return f.sorted(found)
	}
	return f.sorted(slices.Concat(f.checkOutcomes(), f.checkCalls(), f.checkStreams(), f.checkExits(), f.checkHealth()))
}

func (c *Call) violation(kind Kind, problem string) Violation {
	return Violation{Kind: kind, Shard: c.Keys[0], During: c.Interval, Detail: fmt.Sprintf(
		"a call of the keys %v through %q %s (%s: %s)", c.Keys, c.Entry, problem, c.Outcome, c.Response)}
}

func (f *serviceFacts) checkOutcomes() (found []Violation) {
	for _, c := range f.service.Calls {
		if len(c.Commits) > 1 || c.Outcome == NotExecuted && len(c.Commits) > 0 || c.Outcome == Served && !slices.Contains(c.Commits, c.Response) {
			found = append(found, c.violation(WrongOutcome, fmt.Sprint("has committed ", c.Commits)))
		}
	}
	return found
}

func (f *serviceFacts) checkCalls() (found []Violation) {
	excuses, checked := f.excuseKeys(), 0
	for _, c := range f.service.Calls {
		if c.Withdrawn || f.wasLost(c.Entry, c.Interval) { // a lost entry is a matter for the load balancer
			continue
		}
		var excused set
		for _, key := range c.Keys {
			excused = union(excused, excuses[key])
		}
		mayFail := slices.ContainsFunc(excused, c.touches)
		if !mayFail {
			checked++
		}
		if c.Outcome != Served && !mayFail {
			found = append(found, c.violation(FailedCall, "was not served"))
		}
		if late := (set{c.Interval}).minus(excused, f.leaderless).length(); late > Slack {
			found = append(found, c.violation(SlowCall, fmt.Sprintf("took %.1fs without an excuse", late.Seconds())))
		}
	}
	if checked == 0 {
		found = append(found, Violation{Kind: BadRecords, During: f.Span, Detail: "no call was due to be served"})
	}
	return found
}

func (f *serviceFacts) checkStreams() (found []Violation) {
	for _, s := range f.service.Streams {
		if f.wasLost(s.Entry, s.Interval) {
			continue
		}
		note := func(kind Kind, problem string) {
			found = append(found, Violation{Kind: kind, Shard: s.Key, During: s.Interval, Detail: fmt.Sprintf(
				"a stream of key %s from %s through %q %s", s.Key, s.Owner, s.Entry, problem)})
		}
		held, next := f.tenureOf(s)
		due := held.To
		if f.wasLost(s.Owner, held) { // the relaying worker learns of that from the next owner
			due = next
		}
		if s.To > f.leaderless.after(due, f.service.StreamGrace+Slack) {
			note(StaleStream, fmt.Sprintf("stayed open for %.1fs after the shard had stopped there", (s.To-held.To).Seconds()))
		}
		entry := f.workers[s.Entry]
		if s.To < min(held.To, f.Span.To) && (entry == nil || !union(entry.Ineligible).has(s.To)) {
			note(CutStream, "ended while the shard was running there")
		}
	}
	return found
}

func (f *serviceFacts) checkExits() (found []Violation) {
	for _, w := range f.Workers {
		if w.Crashed && !w.Defective {
			found = append(found, Violation{Kind: Exit, During: Interval{w.Alive.To, w.Alive.To}, Detail: "worker " + w.ID + " has exited by itself"})
		}
	}
	return found
}

func (f *serviceFacts) checkHealth() []Violation {
	unserved, troubled := f.evidentlyUnserved(), f.troubled()
	var falseOK, falseAlarms []falsehood
	for _, r := range f.Reports {
		window, shown := Interval{r.At - Lag, r.At}, Interval{r.At, r.At + sampleLength}
		switch {
		case !(set{f.Span}).covers(window):
		case r.Health == healthOK && unserved.covers(window):
			falseOK = append(falseOK, falsehood{shown, r.Source + " reported ok while the callers of a key were not served"})
		case r.Health != healthOK && !troubled.meets(window):
			falseAlarms = append(falseAlarms, falsehood{shown, r.Source + " reported " + r.Health + " without any recent trouble"})
		}
	}
	return append(intolerable(FalseOK, falseOK), intolerable(FalseAlarm, falseAlarms)...)
}

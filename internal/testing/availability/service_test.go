package availability

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func call(from, to float64, outcome Outcome) Call {
	c := Call{Interval: span(from, to), Keys: []string{"0"}, Outcome: outcome}
	if outcome == Served {
		c.Response, c.Commits = "1", []string{"1"}
	}
	return c
}

// serviceOf adds a key that stays on worker b, with one call. A warm-up takes 5 s.
func serviceOf(run Run, calls ...Call) ServiceRun {
	run.Shards = append(run.Shards, Shard{Name: "1", Ownerships: []Ownership{owns("b", 0, end)}})
	run.Reports = []Report{{Health: healthOK}}
	return ServiceRun{Run: run, Load: sec(5), WarmUpTimeout: sec(15), StreamGrace: sec(0.5), Calls: append(calls, of(call(1, 2, Served), "1"))}
}

func of(c Call, keys ...string) Call {
	c.Keys = keys
	return c
}

func (run ServiceRun) with(change func(*ServiceRun)) ServiceRun {
	change(&run)
	return run
}

func (run ServiceRun) reporting(health string, from, to float64) ServiceRun {
	for at := sec(from); at < sec(to); at += time.Second {
		run.Reports = append(run.Reports, Report{At: at, Health: health})
	}
	return run
}

func (run ServiceRun) streamingUntil(to float64) ServiceRun {
	run.Streams = []Stream{{Interval: span(50, to), Key: "0", Entry: "b", Owner: "a"}}
	return run
}

// unreachable has worker a unreachable from 10 s on. It loses key 0 at 100 s, and has it again from the given time.
func unreachable(again float64, calls ...Call) ServiceRun {
	run := serviceOf(handoff(100), calls...)
	run.Shards[0].Ownerships = []Ownership{owns("a", 0, 100), owns("b", 100, again), owns("a", again, end)}
	run.Faults = []Fault{{Interval: span(10, end), Worker: "a", Unreachable: true}}
	return run
}

func TestCheckService(t *testing.T) {
	moved := func(calls ...Call) ServiceRun { return serviceOf(handoff(100.1), calls...) }
	commits := func(values ...string) func(*ServiceRun) { return func(r *ServiceRun) { r.Calls[0].Commits = values } }
	cold := func() ServiceRun {
		return serviceOf(handoff(105), call(100, 105, Served)).with(func(r *ServiceRun) { r.Workers[0].Ineligible = []Interval{span(85, end)} })
	}
	waitsForCallOf := func(key string) ServiceRun {
		run := serviceOf(failover(116), of(call(110, 116, Served), "1", key), of(call(112, 116, Served), "1"))
		run.Shards[1].Ownerships = []Ownership{owns("b", 0, 111), owns("b", 116, end)}
		return run
	}
	loadFails := func(key string, from, to float64) func(*ServiceRun) {
		return func(r *ServiceRun) { r.FailedLoads = []FailedLoad{{span(from, to), []string{key}, to-from > 1}} }
	}
	failedLoad := func(from, to, served float64) ServiceRun {
		return serviceOf(failover(served), call(100, served, Served)).with(loadFails("0", from, to))
	}
	// Worker c loads the key from 110 s to 120 s, and has to stop 15 s after its shutdown has begun.
	leavesAt := func(shutdown float64) ServiceRun {
		stop := shutdown + 15
		run := serviceOf(failover(115), call(stop, stop+5, Served))
		run.Load = sec(10)
		run.Workers = append(run.Workers, Worker{ID: "c", Alive: span(0, end), Ineligible: []Interval{span(shutdown, end)}})
		run.Shards[0].Ownerships = []Ownership{owns("a", 0, 100), owns("c", 120, stop), owns("b", stop+5, end)}
		return run
	}
	election := func(r *ServiceRun) { r.Outages = []Interval{span(50, 50)} }
	errorEachSecond := func(r *ServiceRun) {
		r.Faults[0].Unreachable = false
		for at := sec(10); at < sec(100); at += time.Second {
			r.Faults[0].Errors = append(r.Faults[0].Errors, at)
		}
	}
	failsInDrain := func(stop, at float64) ServiceRun {
		run := unreachable(130, call(at, at, Failed)).with(errorEachSecond)
		run.Shards[0].Ownerships = []Ownership{owns("a", 0, stop), owns("b", stop+0.5, end)}
		run.Faults[0].Errors = slices.Sorted(slices.Values(append(run.Faults[0].Errors, sec(at))))
		return run
	}
	for name, test := range map[string]struct {
		run  ServiceRun
		want Kind
	}{
		"a prompt call in a move": {moved(call(100, 101, Served)), ""},
		"a slow call in a move":   {serviceOf(handoff(108), call(100, 108, Served)), SlowCall},
		"a failed call in a move": {moved(call(100, 101, Unknown)), FailedCall},
		"a withdrawn call":        {moved(call(5, 6, Unknown)).with(func(r *ServiceRun) { r.Calls[0].Withdrawn = true }), ""},
		"no calls":                {moved().with(func(r *ServiceRun) { r.Calls = nil }), BadRecords},

		"a lost write":     {moved(call(5, 6, Served)).with(commits()), WrongOutcome},
		"a repeated write": {moved(call(5, 6, Served)).with(commits("1", "2")), WrongOutcome},
		"stale state":      {moved(call(5, 6, Served)).with(commits("2")), WrongOutcome},
		"a denied write":   {serviceOf(failover(115), call(100, 101, NotExecuted)).with(commits("1")), WrongOutcome},

		"a failover":                  {serviceOf(failover(116), call(100, 117, Unknown)), ""},
		"a slow failover":             {serviceOf(failover(120), call(100, 120, Served)), SlowCall},
		"a call outlasts a failover":  {serviceOf(failover(111), call(100, 115, Unknown)), SlowCall},
		"a bystander of a failover":   {serviceOf(failover(116), of(call(105, 106, Failed), "1")), FailedCall},
		"a nested call in a failover": {serviceOf(failover(116), of(call(105, 106, Failed), "1", "0")), ""},
		"a lost entry":                {serviceOf(failover(116), of(call(99, 100, Unknown), "1")).with(func(r *ServiceRun) { r.Calls[0].Entry = "a" }), ""},
		"an exit":                     {serviceOf(failover(116)).with(func(r *ServiceRun) { r.Workers[0].Crashed = true }), Exit},

		"a failover's warm-up hangs": {failedLoad(110, 125, 131), ""},
		"it hangs past its timeout":  {failedLoad(110, 130, 136), SlowCall},
		"it is canceled early":       {failedLoad(110, 118, 124), ""},
		"nothing follows that":       {failedLoad(110, 118, 131), SlowCall},
		"it fails at once":           {failedLoad(110, 111, 131), SlowCall},
		"an earlier warm-up hangs":   {failedLoad(100, 125, 121), ""},
		"it has timed out sooner":    {failedLoad(100, 125, 125), SlowCall},
		"a later warm-up hangs":      {failedLoad(116, 131, 137), SlowCall},
		"another key's one hangs":    {failedLoad(110, 125, 131).with(loadFails("1", 110, 125)), SlowCall},

		"a shutdown during a failover": {leavesAt(112), ""},
		"a shutdown before a failover": {leavesAt(108), SlowCall},
		"a shutdown after a failover":  {leavesAt(121), SlowCall},

		"a stop waits for a failover": {waitsForCallOf("0"), ""},
		"a stop waits for itself":     {waitsForCallOf("1"), SlowCall},

		"a cold start in a deploy":  {cold(), SlowCall},
		"no time for a warm-up":     {cold().with(loadFails("0", 85, 96)), ""},
		"time for a second warm-up": {cold().with(loadFails("0", 85, 86)), SlowCall},

		"a stream ends with its shard":  {moved().streamingUntil(101), ""},
		"a stream outlasts its shard":   {moved().streamingUntil(103), StaleStream},
		"a stream ends early":           {moved().streamingUntil(99), CutStream},
		"a stream ends with a failover": {serviceOf(failover(116)).streamingUntil(118), ""},
		"a stream outlasts a failover":  {serviceOf(failover(116)).streamingUntil(119), StaleStream},

		"a wrong address being found": {unreachable(130, call(28, 28.5, NotExecuted)), ""},
		"a wrong address that stays":  {unreachable(130, call(55, 56, NotExecuted)), FailedCall},
		"a new leader finds it again": {unreachable(130, call(55, 56, NotExecuted)).with(election), ""},
		"no healthy worker": {unreachable(130, call(55, 56, NotExecuted)).with(func(r *ServiceRun) {
			r.Workers[1].Ineligible = []Interval{span(45, 50)}
		}), ""},
		"errors being counted":  {unreachable(130, call(55, 56, Failed)).with(errorEachSecond), ""},
		"errors that stay":      {unreachable(130, call(60, 61, Failed)).with(errorEachSecond), FailedCall},
		"an error in the drain": {failsInDrain(50, 50.2), ""},
		"an error after it":     {failsInDrain(50, 50.7), FailedCall},
		"a drain that is late":  {failsInDrain(70, 70.2), FailedCall},
		"a trial":               {unreachable(130, call(131, 132, NotExecuted)), ""},
		"an early trial":        {unreachable(110, call(111, 112, NotExecuted)), FailedCall},
		"a long trial":          {unreachable(130, call(150, 151, NotExecuted)), FailedCall},
		"a trial with two shards": {unreachable(130, call(135, 136, NotExecuted)).with(func(r *ServiceRun) {
			r.Shards[1].Ownerships = []Ownership{owns("b", 0, 132), owns("a", 132, end)}
		}), FailedCall},

		"ok before the detection":   {unreachable(130).reporting(healthOK, 10, 25), ""},
		"ok after the detection":    {unreachable(130).reporting(healthOK, 10, 30), FalseOK},
		"ok without an owner":       {serviceOf(failover(116)).reporting(healthOK, 100, 110), FalseOK},
		"an alarm after a failover": {serviceOf(failover(116)).reporting("degraded", 100, 160), ""},
		"an alarm after a move":     {moved().reporting("degraded", 100, 110), FalseAlarm},
	} {
		t.Run(name, func(t *testing.T) {
			found := CheckService(test.run)
			require.Equal(t, test.want != "", len(found) > 0, "%v", found)
			require.Empty(t, slices.DeleteFunc(found, func(v Violation) bool { return v.Kind == test.want }))
		})
	}
}

package availability

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const end = 300

func sec(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func span(from, to float64) Interval { return Interval{sec(from), sec(to)} }

func owns(worker string, from, to float64) Ownership {
	return Ownership{Worker: worker, Held: span(from, to), Work: []Interval{span(from, to)}}
}

func defect(from, to float64) []Defect { return []Defect{{Interval: span(from, to)}} }

func poison(from, to float64) []Defect { return []Defect{{Interval: span(from, to), Shard: "0"}} }

func fails(worker string, from, to float64) Ownership {
	return Ownership{Worker: worker, Held: span(from, to), Failed: true}
}

func killed(id string, from, to float64) Worker {
	return Worker{ID: id, Alive: span(from, to), Killed: true}
}

// failover is a singleton whose owner a dies at 100 s, and which resumes on b.
func failover(resumed float64) Run {
	return Run{
		Group: "g", Span: span(0, end), Lease: sec(10), StopGrace: sec(10), ProgressDeadline: sec(5),
		Shards:  []Shard{{Name: "0", Ownerships: []Ownership{owns("a", 0, 100), owns("b", resumed, end)}}},
		Workers: []Worker{killed("a", 0, 100), {ID: "b", Alive: span(0, end)}},
	}
}

// handoff is like failover, but a stays alive.
func handoff(resumed float64) Run {
	run := failover(resumed)
	run.Workers[0] = Worker{ID: "a", Alive: span(0, end)}
	return run
}

// kinds checks a run whose reports are true, apart from the changes by lie.
func kinds(run Run, lie func(*Report)) (found []Kind) {
	for at := run.Span.From; at < run.Span.To; at += time.Second {
		r := Report{At: at, Source: "test", Health: "degraded"}
		for i := range run.Shards {
			r.Running += countAt(run.Shards[i].work(), at)
		}
		for _, w := range run.Workers {
			r.Workers += countAt(set{w.Alive}.minus(w.Unreachable), at)
		}
		if r.Running == len(run.Shards) {
			r.Health = healthOK
		}
		if lie != nil {
			lie(&r)
		}
		run.Reports = append(run.Reports, r)
	}
	for _, v := range Check(run) {
		found = append(found, v.Kind)
	}
	return slices.Compact(found)
}

// excuseCase is a run in which the shard must resume by the time latest.
type excuseCase struct {
	name   string
	base   func(resumed float64) Run
	change func(*Run)
	latest float64
}

func excuseCases() []excuseCase {
	first := func(r *Run) *Ownership { return &r.Shards[0].Ownerships[0] }
	crashLoop := func(r *Run) {
		r.Defects = defect(0, end)
		for i := range 140 {
			w := killed(fmt.Sprint("c", i), float64(2*i), float64(2*i+1))
			w.Defective, w.Crashed = true, true
			r.Workers = append(r.Workers, w)
		}
	}
	return []excuseCase{
		{"a handoff", handoff, func(*Run) {}, 102},
		{"a death", failover, func(*Run) {}, 112},
		{"a death beside a crash loop", failover, crashLoop, 112},
		{"a death, and an early one of a standby", failover, func(r *Run) { r.Workers = append(r.Workers, killed("c", 0, 103)) }, 112},
		{"a death, and one of the likely successor", failover, func(r *Run) { r.Workers = append(r.Workers, killed("c", 0, 109)) }, 121},
		{"a death and an election", failover, func(r *Run) { r.Outages = []Interval{span(105, 105)} }, 119},
		{"a death after an election", failover, func(r *Run) { r.Outages = []Interval{span(90, 90)} }, 112},
		{"a death and a slow disk", failover, func(r *Run) { r.SlowDisks = []SlowDisk{{span(90, 120), sec(0.25)}} }, 114},
		{"no other worker", failover, func(r *Run) { r.Workers[1].Alive.From = sec(130) }, 132},
		{"a successor with the same name", failover, func(r *Run) {
			r.Workers[1].Alive.From, r.Workers[1].Name = sec(121), "w"
			r.Workers = append(r.Workers, Worker{ID: "c", Name: "w", Alive: span(0, 120), Killed: true, Ineligible: []Interval{span(0, end)}})
		}, 132},
		{"an ineligible worker", failover, func(r *Run) { r.Workers[1].Ineligible = []Interval{span(0, 130)} }, 132},
		{"a partition", handoff, func(r *Run) { r.Workers[0].Unreachable = []Interval{span(92, 200)} }, 104},
		{"no quorum", handoff, func(r *Run) { r.Outages = []Interval{span(91, 130)} }, 134},
		{"a shutdown without a quorum", failover, func(r *Run) {
			r.Outages = []Interval{span(99, 110)}
			r.Workers[0].Alive.To, r.Workers[0].Ineligible = sec(105), []Interval{span(95, end)}
		}, 124},
		{"a database outage", handoff, func(r *Run) { r.Shards[0].Broken = []Interval{span(100, 160)} }, 165},
		{"a repaired poison shard", handoff, func(r *Run) { r.Defects = poison(70, 160) }, 202},
		{"a repaired poison shard without a spare worker", handoff, func(r *Run) {
			r.Defects = poison(70, 160)
			r.Workers[0].Ineligible = []Interval{span(180, 220)}
		}, 242},
		{"a repaired poison shard without a quorum", handoff, func(r *Run) { r.Defects, r.Outages = poison(70, 160), []Interval{span(180, 188)} }, 212},
		{"starts on a worker that is known to fail", handoff, func(r *Run) {
			r.Defects = defect(0, end)
			r.Workers = append(r.Workers, Worker{ID: "c", Alive: span(0, end), Defective: true})
			for _, at := range []float64{101, 103} {
				r.Shards[0].Ownerships = append(r.Shards[0].Ownerships, fails("c", at, at+0.5))
			}
		}, 103.5},
		{"a rare error", handoff, func(r *Run) { first(r).Failed = true }, 102},
		{"one error right after a start", handoff, func(r *Run) {
			r.Shards[0].Ownerships = append(r.Shards[0].Ownerships, fails("b", 101, 101.5))
		}, 103.5},
		{"a repeated error", handoff, func(r *Run) {
			first(r).Failed = true
			r.Shards[0].Ownerships = append(r.Shards[0].Ownerships, fails("b", 101, 101.5))
		}, 106.5},
		{"a slow stop", handoff, func(r *Run) { first(r).Canceled, first(r).Held.To = sec(100), sec(106) }, 108},
		{"a stuck handler", handoff, func(r *Run) { first(r).Stuck, first(r).Held.To = true, sec(106) }, 107},
		{"a third loss, after one before the handler started", failover, func(r *Run) {
			r.Workers = append(r.Workers, killed("c", 0, 70), killed("d", 0, 80))
			*first(r) = owns("a", 91, 100)
			r.Shards[0].Ownerships = append(r.Shards[0].Ownerships, owns("c", 0, 70))
		}, 122},
		{"a third loss in a row", failover, func(r *Run) {
			r.Workers = append(r.Workers, killed("c", 0, 70), killed("d", 0, 85))
			*first(r) = owns("a", 95, 100)
			r.Shards[0].Ownerships = append(r.Shards[0].Ownerships, owns("c", 0, 70), owns("d", 80, 85))
		}, 122},
		{"a third loss, over a minute after the first", failover, func(r *Run) {
			r.Workers = append(r.Workers, killed("c", 0, 39), killed("d", 0, 85))
			*first(r) = owns("a", 95, 100)
			r.Shards[0].Ownerships = append(r.Shards[0].Ownerships, owns("c", 0, 39), owns("d", 49, 85))
		}, 112},
	}
}

func TestEachExcuseEndsAtItsBound(t *testing.T) {
	for _, test := range excuseCases() {
		t.Run(test.name, func(t *testing.T) {
			inTime, late := test.base(test.latest), test.base(test.latest+0.1)
			test.change(&inTime)
			test.change(&late)
			require.Empty(t, kinds(inTime, nil))
			require.Equal(t, []Kind{Gap}, kinds(late, nil))
		})
	}
}

func TestShortGapsAddUp(t *testing.T) {
	restarts := func(gap float64) Run {
		run := handoff(100)
		run.Shards[0].Ownerships = nil
		for from := 0.0; from < end; from += 10 {
			o := owns("a", from, from+10-gap)
			o.Failed = true
			run.Shards[0].Ownerships = append(run.Shards[0].Ownerships, o)
		}
		return run
	}
	require.Empty(t, kinds(restarts(0.5), nil))
	require.Equal(t, []Kind{LowShare}, kinds(restarts(1.9), nil))
}

// crash is a run in which shard 0 dies with worker a at 100 s, of a defect that has lasted since the given time.
func crash(since float64) Run {
	run := failover(111)
	run.Shards[0].Ownerships = []Ownership{owns("b", 0, 90), owns("a", 90, 100), owns("b", 111, end)}
	run.Workers[0].Alive.From, run.Workers[0].Crashed, run.Defects = sec(90), true, defect(since, end)
	return run
}

func TestDefectsMustBeContainedAfterTheTimeToLearn(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*Run)
		// earliest is the earliest start of the defect with which the crash is excused.
		earliest float64
	}{
		"poison":      {func(*Run) {}, 40},
		"bad release": {func(r *Run) { r.Workers[0].Defective = true }, 40},
		"an election": {func(r *Run) { r.Outages = []Interval{span(50, 50)} }, 28},
		"an unrelated loss, which extends nothing": {func(r *Run) { r.Workers = append(r.Workers, killed("c", 0, 50)) }, 40},
	} {
		excused, late := crash(test.earliest+0.1), crash(test.earliest)
		test.change(&excused)
		test.change(&late)
		require.Empty(t, kinds(excused, nil), name)
		require.Equal(t, []Kind{Collateral}, kinds(late, nil), name)
	}
}

func TestDeathOfADefectiveWorkerFromAnotherCauseIsNoCollateral(t *testing.T) {
	run := crash(0)
	run.Workers[0].Defective, run.Workers[0].Crashed = true, false
	require.Empty(t, kinds(run, nil))
}

func TestBadReleaseIsExcusedUntilAHealthyWorkerIsEstablished(t *testing.T) {
	beside := func(healthySince, life float64) Run {
		run := crash(0)
		run.Span.From = sec(90)
		run.Shards[0].Ownerships = run.Shards[0].Ownerships[1:]
		run.Workers[0].Alive.From, run.Workers[0].Defective = sec(100-life), true
		run.Workers[1].Alive.From = sec(healthySince)
		return run
	}
	for _, life := range []float64{10, 25} { // the bound does not depend on it
		require.Empty(t, kinds(beside(60.1, life), nil))
		require.Equal(t, []Kind{Collateral}, kinds(beside(60, life), nil))
	}
}

func TestEveryDefectMustBeObservedAfterTheTimeToLearn(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*Run)
		// until is how long a bad release that comes at 100 s must stay.
		until float64
	}{
		"no other trouble":                {func(*Run) {}, 190},
		"an election while Weir learns":   {func(r *Run) { r.Outages = []Interval{span(120, 120)} }, 202},
		"no quorum afterwards":            {func(r *Run) { r.Outages = []Interval{span(170, 178)} }, 200},
		"only new workers are left to it": {func(r *Run) { r.Workers[1].Ineligible = []Interval{span(140, 150)} }, 210},
	} {
		lasting := func(until float64) Run {
			run := failover(111)
			run.Defects = defect(100, until)
			test.change(&run)
			return run
		}
		require.Equal(t, []time.Duration{MinContainment}, Containment(lasting(test.until)), name)
		require.Empty(t, kinds(lasting(test.until), nil), name)
		require.Equal(t, []Kind{Unchecked}, kinds(lasting(test.until-0.1), nil), name)
	}
	cutShort := failover(111)
	cutShort.Defects = defect(220, 400)
	require.Equal(t, []Kind{Unchecked}, kinds(cutShort, nil))
}

// A singleton has no healthy shard that could die with it, so only health can show whether Weir has found it.
func TestPoisonShardMustBeNamedAfterTheTimeToLearn(t *testing.T) {
	run := handoff(200)
	run.Defects = poison(100, 200)
	names := func(shard string, from float64) func(*Report) {
		return func(r *Report) {
			r.NamesShards = true
			if r.At >= sec(from) {
				r.Isolated = shard
			}
		}
	}
	require.Empty(t, kinds(run, names("0", 166)))
	require.Equal(t, []Kind{UnnamedPoison}, kinds(run, names("0", 167)))
	require.Equal(t, []Kind{UnnamedPoison}, kinds(run, names("1", 0)))
	require.Empty(t, kinds(run, nil), "the source names no shards")
}

func TestReportsMayBeWrongOnlyBriefly(t *testing.T) {
	for kind, test := range map[Kind]struct {
		from float64 // the first report that contradicts the records
		lie  func(*Report)
	}{
		FalseOK:        {103, func(r *Report) { r.Health = healthOK }},
		RunningTooHigh: {103, func(r *Report) { r.Running = 1 }},
		WorkersTooHigh: {103, func(r *Report) { r.Workers = 2 }},
		FalseStalled:   {114, func(r *Report) { r.Health = healthStalled }},
		RunningTooLow:  {114, func(r *Report) { r.Running = 0 }},
		WorkersTooLow:  {101, func(r *Report) { r.Workers = 0 }},
		FalseAlarm:     {173, func(r *Report) { r.Health = "degraded" }},
	} {
		until := func(last float64) func(*Report) {
			return func(r *Report) {
				if r.At > sec(100) && r.At <= sec(last) {
					test.lie(r)
				}
			}
		}
		require.Empty(t, kinds(failover(110.5), until(test.from+2)), kind)
		require.Equal(t, []Kind{kind}, kinds(failover(110.5), until(test.from+3)))
	}
}

func TestFlickeringHealthIsFalse(t *testing.T) {
	run := handoff(160)
	run.Shards[0].Broken = []Interval{span(100, 160)}
	require.Equal(t, []Kind{FalseOK}, kinds(run, func(r *Report) {
		if r.At%sec(4) == 0 {
			r.Health = healthOK
		}
	}))
}

func TestRunWithNothingToCheckFails(t *testing.T) {
	require.Equal(t, BadRecords, Check(failover(111))[0].Kind, "no reports")
	broken := failover(111)
	broken.Shards[0].Broken = []Interval{broken.Span}
	require.Equal(t, []Kind{BadRecords}, kinds(broken, nil))
	unknown := failover(111)
	unknown.Workers = unknown.Workers[:1]
	require.Equal(t, []Kind{BadRecords}, kinds(unknown, nil))
	idle := failover(111)
	idle.Shards[0].Ownerships = nil
	require.Contains(t, kinds(idle, nil), Gap)
}

func TestMeasure(t *testing.T) {
	run := handoff(130)
	run.Shards = append(run.Shards, Shard{Name: "1", Ownerships: []Ownership{owns("b", 0, 200)}, Broken: []Interval{span(200, end)}})
	m := Measure(run)
	require.Equal(t, Measures{Total: sec(600), Busy: sec(470), Owed: sec(500), Worked: sec(470), Gaps: 1, LongestGap: sec(30), Imbalance: m.Imbalance}, m)
	require.InDelta(t, 0.94, m.Share(), 1e-9)
	require.InDelta(t, 470/600.0, m.PlainShare(), 1e-9)
	require.InDelta(t, (230+2*70)/300.0, m.Imbalance, 1e-9)
}

func TestStepsAreJoinedUpToTheLongestPause(t *testing.T) {
	require.Equal(t, []Interval{span(1, 3), span(7, 8)}, Steps([]time.Duration{sec(2), sec(1), sec(3), sec(5), sec(7), sec(8)}, sec(1)))
}

func TestAStopThatNoLeaderHasHeardCostsALease(t *testing.T) {
	stoppedAt := func(stop, resumed float64) []Kind {
		run := failover(resumed)
		run.Shards[0].Ownerships[0] = owns("a", 0, stop)
		run.Workers[0].Ineligible = []Interval{span(90, end)}
		run.Outages = []Interval{span(95, 105)}
		return kinds(run, nil)
	}
	require.Empty(t, stoppedAt(94.95, 118))
	require.Equal(t, []Kind{Gap}, stoppedAt(95, 120))
	require.Equal(t, []Kind{Gap}, stoppedAt(94, 118), "the leader had a second to learn of the stop")
}

func TestTheDestinationOfAMoveMayShutDownWithoutAQuorum(t *testing.T) {
	check := func(shutdown, stop, resumed float64) []Kind {
		run := handoff(resumed)
		run.Shards[0].Ownerships[0].Canceled, run.Shards[0].Ownerships[0].Held.To = sec(100), sec(stop)
		destination := killed("c", 0, 111)
		destination.Ineligible = []Interval{span(shutdown, end)}
		run.Workers, run.Outages = append(run.Workers, destination), []Interval{span(104, 116)}
		return kinds(run, nil)
	}
	require.Empty(t, check(102, 105, 130))
	require.Equal(t, []Kind{Gap}, check(102, 105, 131))
	require.Equal(t, []Kind{Gap}, check(99, 105, 130), "the worker was shutting down before the move")
	require.Equal(t, []Kind{Gap}, check(102, 103, 130), "the leader had a second to offer it the shard")
}

func TestADestinationThatShutsDownWithAQuorumCostsNoLease(t *testing.T) {
	check := func(resumed float64) []Kind {
		run := handoff(resumed)
		run.Shards[0].Ownerships[0].Canceled, run.Shards[0].Ownerships[0].Held.To = sec(100), sec(105)
		destination := killed("c", 0, 104.5)
		destination.Ineligible = []Interval{span(101, end)}
		run.Workers = append(run.Workers, destination)
		return kinds(run, nil)
	}
	require.Empty(t, check(106))
	require.Equal(t, []Kind{Gap}, check(114))
}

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
		r.Defects = []Interval{span(0, end)}
		for i := range 140 {
			w := killed(fmt.Sprint("c", i), float64(2*i), float64(2*i+1))
			w.Defective = true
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
		{"a repaired poison shard", handoff, func(r *Run) { r.Shards[0].Broken, r.Shards[0].Poison = []Interval{span(100, 160)}, true }, 202},
		{"a repaired poison shard without a spare worker", handoff, func(r *Run) {
			r.Shards[0].Broken, r.Shards[0].Poison = []Interval{span(100, 160)}, true
			r.Workers[0].Ineligible = []Interval{span(150, 220)}
		}, 252},
		{"starts on a worker that is known to fail", handoff, func(r *Run) {
			r.Defects = []Interval{span(0, end)}
			r.Workers = append(r.Workers, Worker{ID: "c", Alive: span(0, end), Defective: true})
			for _, at := range []float64{101, 105} {
				r.Shards[0].Ownerships = append(r.Shards[0].Ownerships, Ownership{Worker: "c", Held: span(at, at+0.5), Failed: true})
			}
		}, 106.5},
		{"a rare error", handoff, func(r *Run) { first(r).Failed = true }, 102},
		{"a quick failure", handoff, func(r *Run) {
			r.Shards[0].Ownerships = append(r.Shards[0].Ownerships, Ownership{Worker: "b", Held: span(101, 101.5), Failed: true})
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

func TestDefectsMustBeContainedAfterTheTimeToLearn(t *testing.T) {
	for name, mark := range map[string]func(*Worker){
		"poison": func(w *Worker) { w.Poisoned = true }, "bad release": func(w *Worker) { w.Defective = true },
	} {
		run := failover(111)
		run.Shards[0].Ownerships = []Ownership{owns("b", 0, 90), owns("a", 90, 100), owns("b", 111, end)}
		run.Workers[0].Alive.From = sec(90)
		mark(&run.Workers[0])
		run.Defects = []Interval{span(41, end)}
		require.Empty(t, kinds(run, nil), name)
		run.Defects = []Interval{span(39, end)}
		require.Equal(t, []Kind{Collateral}, kinds(run, nil), name)
	}
}

func TestBadReleaseIsExcusedUntilAHealthyWorkerHasOutlivedIt(t *testing.T) {
	beside := func(healthySince float64) Run {
		run := failover(111)
		run.Span.From, run.Defects = sec(90), []Interval{span(0, end)}
		run.Shards[0].Ownerships[0] = owns("a", 90, 100)
		run.Workers[0].Alive.From, run.Workers[0].Defective = sec(90), true
		run.Workers[1].Alive.From = sec(healthySince)
		return run
	}
	require.Empty(t, kinds(beside(69), nil))
	require.Equal(t, []Kind{Collateral}, kinds(beside(67), nil))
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
	require.Equal(t, Measures{Owed: sec(500), Worked: sec(470), Gaps: 1, LongestGap: sec(30), Imbalance: m.Imbalance}, m)
	require.InDelta(t, 0.94, m.Share(), 1e-9)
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

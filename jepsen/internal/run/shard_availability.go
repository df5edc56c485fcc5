package run

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
)

// This file translates the ledgers of the workers and the history of faults for package availability. Nothing that Weir has
// reported, not even a change of leader, can therefore excuse a gap.

const (
	// slowWrite is the longest write that counts as work. A write takes 100 ms; shard_waits.go has the reasons that excuse a slow one.
	slowWrite = time.Second
	// startup is how long a process may take to start and register, or a worker to reconnect after a partition.
	startup = 2 * time.Second
	// restoreHold is how long a restored cluster waits for the longest possible lease, with the allowance for clock drift.
	restoreHold = 38 * time.Second
	// minChecked is the share of a run, apart from its restore, in which no fault of the servers may excuse a gap.
	minChecked = 0.4
	// minOwedShare is the share of the time with a quorum and a healthy worker in which the shards must work.
	minOwedShare = 0.75
)

const restoreKind = "restore"

type interval = availability.Interval

// groupRecords is what a run has recorded about its group. Times are CLOCK_BOOTTIME in nanoseconds.
type groupRecords struct {
	*shardSetup
	// span is the time that is checked. Its start is the origin of all intervals.
	span    checker.Window
	lives   []cluster.Incarnation
	calls   []evidence.Call
	faults  []fault.Record
	reports []groupReport
}

func (g *groupRecords) at(t int64) time.Duration { return time.Duration(t - g.span.From) }

// check adds the verdict of the availability checker, and minimum counts which show that it had enough to check.
func (g *groupRecords) check(s *Summary) {
	run := g.run()
	r := &checker.Report{Check: "every shard has a working owner", Looked: len(run.Reports)}
	for _, v := range availability.Check(run) {
		r.Count++
		r.Violations = append(r.Violations, v.String())
		r.Instants = append(r.Instants, g.span.From+int64(v.During.From))
	}
	for _, shard := range run.Shards {
		r.Looked += len(shard.Ownerships)
	}
	s.add(r)
	m := availability.Measure(run)
	s.note("while a quorum and a healthy worker existed, %v", m)
	s.count("percent of that time in which the shards worked", 100*m.Share(), 100*minOwedShare)
	s.count("percent of the whole run in which the shards worked", 100*m.PlainShare(), 100*minPlainShare(run.Span.Length()))

	// Each outage also excuses the election and the starts that follow it.
	for i := range run.Outages {
		run.Outages[i].To += availability.Election + availability.Slack
	}
	checked, length := availability.Measure(run).Owed/time.Duration(g.keys), run.Span.Length()
	s.note("availability was checked for %.0f s of %.0f s; times count from %d", checked.Seconds(), length.Seconds(), g.span.From)
	minimum := minChecked * (length - g.restore().Length() - stagedTime(g.faults)).Seconds()
	s.count("seconds in which availability was checked", checked.Seconds(), minimum)
	samples := map[string]float64{}
	for _, report := range run.Reports {
		samples[report.Source]++
	}
	sources := []string{fromAPI, fromMetrics}
	if g.resizes {
		sources = []string{fromAPI}
	}
	for _, source := range sources {
		s.count("samples of "+source, samples[source], minimum/reportPeriod.Seconds())
	}
}

// hasGapSoFar checks a run that is still going on. The processes that are alive count as if they shut down at the end of the span.
func (g *groupRecords) hasGapSoFar() bool {
	for i := range g.lives {
		if life := &g.lives[i]; life.Gone == 0 {
			life.Gone, life.Status = g.span.To, "exit status 0"
		}
	}
	return slices.ContainsFunc(availability.Check(g.run()), func(v availability.Violation) bool { return v.Kind == availability.Gap })
}

// minPlainShare returns the share of a whole run in which the shards must work, whatever its faults were. Each run has one restore,
// which takes a third of a short one.
func minPlainShare(length time.Duration) float64 {
	if length < 10*time.Minute {
		return 0.35
	}
	return 0.55
}

func (g *groupRecords) run() availability.Run {
	run := availability.Run{Group: shardGroup, Span: interval{To: g.at(g.span.To)}, Lease: shardLease, Outages: g.outages()}
	run.ProgressDeadline = run.Span.Length() // the workers set none, and each excused wait has a bound of its own
	for _, life := range g.lives {
		if g.kindOf[life.Process] != "" {
			run.Workers = append(run.Workers, g.worker(life))
		}
	}
	run.Shards = make([]availability.Shard, g.keys)
	placements := g.placements()
	contested := contestedTokens(placements)
	for i := range run.Shards {
		shard := &run.Shards[i]
		shard.Name = strconv.Itoa(i)
		for _, calls := range placements[shard.Name] {
			shard.Ownerships = append(shard.Ownerships, g.ownerships(calls, run.Workers, contested[calls[0].Epoch])...)
		}
	}
	for _, r := range g.reports {
		run.Reports = append(run.Reports, availability.Report{
			At: g.at(r.At), Source: r.Source, Health: r.Health, Running: r.Running, Workers: r.Workers,
		})
	}
	return run
}

// outages returns when the servers may have had no leader. A fault of one server costs at most an election, because the scheduler
// of faults keeps a quorum.
func (g *groupRecords) outages() (outages []interval) {
	for i := range g.faults {
		r := &g.faults[i]
		begun, mended := g.at(r.Begun), g.at(r.Mended)
		switch {
		case r.Kind == restoreKind:
			outages = append(outages, g.restore())
		case r.Majority || r.Kind == "halves": // the record does not say which workers were with the minority
			outages = append(outages, interval{From: begun, To: mended})
		case strings.HasPrefix(r.Kind, failoverPrefix):
			outages = append(outages, interval{From: begun, To: mended})
		case g.kindOf[r.Targets[0]] == "":
			outages = append(outages, interval{From: begun, To: g.at(r.Injected)})
		}
	}
	return outages
}

// restore returns the time from the backup until the restored cluster may place shards, or nothing if the run had no restore.
func (g *groupRecords) restore() interval {
	for i := range g.faults {
		if r := &g.faults[i]; r.Kind == restoreKind {
			return interval{From: g.at(r.Begun), To: g.at(r.Mended) + restoreHold}
		}
	}
	return interval{}
}

func (g *groupRecords) worker(life cluster.Incarnation) availability.Worker {
	alive := interval{From: g.at(life.Started), To: g.at(life.Gone)}
	w := availability.Worker{
		ID: fmt.Sprintf("%s (pid %d)", life.Process, life.PID), Name: life.Process, Alive: alive, Killed: life.Status != "exit status 0",
		Ineligible: []interval{{From: alive.From, To: alive.From + startup}},
	}
	if life.Signalled != 0 {
		w.Ineligible = append(w.Ineligible, interval{From: g.at(life.Signalled), To: alive.To})
	}
	for i := range g.faults {
		r := &g.faults[i]
		during := interval{From: max(g.at(r.Begun), alive.From), To: min(g.at(r.Mended), alive.To)}
		if during.Length() <= 0 || !slices.Contains(r.Targets, life.Process) {
			continue
		}
		switch actionOf(r) {
		case "pause", "brief-pause", "isolate", "one-way":
			w.Unreachable = append(w.Unreachable, during)
			w.Ineligible = append(w.Ineligible, interval{From: during.To, To: during.To + startup})
		case "broken":
			w.Ineligible = append(w.Ineligible, during)
		}
	}
	return w
}

// placements returns the writes of each shard by token, in the order of the tokens.
func (g *groupRecords) placements() map[string][][]evidence.Call {
	calls := slices.Clone(g.calls)
	slices.SortFunc(calls, func(a, b evidence.Call) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Table, b.Table), cmp.Compare(a.Begun, b.Begun))
	})
	placements := map[string][][]evidence.Call{}
	for len(calls) > 0 {
		n := 1
		for n < len(calls) && calls[n].Epoch == calls[0].Epoch && calls[n].Table == calls[0].Table {
			n++
		}
		placements[calls[0].Table] = append(placements[calls[0].Table], calls[:n])
		calls = calls[n:]
	}
	return placements
}

// ownerships returns the record of one placement, followed by one for each time in which it had a reason to wait for the database.
func (g *groupRecords) ownerships(calls []evidence.Call, workers []availability.Worker, contested bool) []availability.Ownership {
	first, last := &calls[0], &calls[len(calls)-1]
	w := &availability.Worker{ID: first.Node} // the checker reports a worker that it does not know
	for i := range workers {
		if workers[i].Name == first.Node && workers[i].Alive.From <= g.at(first.Begun) {
			w = &workers[i]
		}
	}
	var steps []time.Duration
	var waits []availability.Ownership
	for i := range calls {
		write := g.write(&calls[i], w)
		if write.Length() > slowWrite {
			waits = append(waits, g.excusedWaits(write, w, contested && i == 0)...)
		}
		if calls[i].Outcome == "accepted" {
			steps = append(steps, write.From, write.To)
		}
	}
	return append([]availability.Ownership{{
		Worker: w.ID, Held: interval{From: g.at(first.Begun), To: g.write(last, w).To}, Work: availability.Steps(steps, slowWrite),
		Failed: !slices.Contains([]string{"accepted", "stopped", ""}, last.Outcome),
	}}, waits...)
}

// write returns for how long a write occupied its handler.
func (g *groupRecords) write(c *evidence.Call, w *availability.Worker) interval {
	switch {
	case c.Outcome != "":
		return interval{From: g.at(c.Begun), To: g.at(c.Returned)}
	case g.kindOf[c.Node] == wrappedWorker: // the command was killed, but its worker may live on
		return interval{From: g.at(c.Begun), To: g.at(max(c.Begun, c.Waited))}
	default:
		return interval{From: g.at(c.Begun), To: w.Alive.To}
	}
}

package soak_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/report"
	"github.com/weir-project/weir/jepsen/internal/run"
	"github.com/weir-project/weir/jepsen/internal/soak"
)

// fakeRunner simulates runs by writing only their files.
type fakeRunner struct {
	t      testing.TB
	runsOf []run.Options
	// broken and stuck name the runs that find a violation, and that never end.
	broken, stuck []int
	// late names the runs that exceed a time bound.
	late []int
	// rare is the count of a rare state in each run.
	rare float64
}

var everything = []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"}

func (s *fakeRunner) execute(_ context.Context, o *run.Options) error {
	s.runsOf = append(s.runsOf, *o)
	n := len(s.runsOf)
	dir := filepath.Join(o.Dir, fmt.Sprintf("%04d-seed%d", n, o.Seed))
	require.NoError(s.t, os.Mkdir(dir, 0o700))
	write := func(name string, value any) {
		raw, err := json.Marshal(value)
		require.NoError(s.t, err)
		require.NoError(s.t, os.WriteFile(filepath.Join(dir, name), raw, 0o600))
	}
	write("history.jsonl", map[string]any{"id": 1, "answer": map[string]string{"outcome": "ok"}})
	if slices.Contains(s.stuck, n) {
		return errors.New("the agents are not live")
	}
	kinds := o.Faults
	if len(kinds) == 0 {
		kinds = everything
	}
	write("run.json", run.Setting{Workload: o.Workload, Faults: kinds, Begun: 1, Ended: 1 + int64(10*time.Minute)})
	var lines []string
	for i, kind := range kinds {
		raw, err := json.Marshal(fault.Record{N: i, Kind: kind, Calls: 1, Begun: 5, Mended: 6})
		require.NoError(s.t, err)
		lines = append(lines, string(raw))
	}
	require.NoError(s.t, os.WriteFile(filepath.Join(dir, "faults.jsonl"), []byte(strings.Join(lines, "\n")), 0o600))
	check := &checker.Report{
		Check: "one writer per range", Looked: 5, Figures: map[string]int64{"least " + checker.Margins: int64(n) * 1_000_000},
	}
	summary := &run.Summary{
		Run: "run", Seed: o.Seed, Folder: dir, Rerun: o.Rerun("run"), Outcomes: map[string]int{"ok": 10}, Reports: []*checker.Report{check},
	}
	if slices.Contains(s.broken, n) {
		check.Count, check.Violations = 1, []string{"two owners"}
	}
	summary.Counts = []run.Count{{Name: run.Sometimes + "a leader stalls", Have: s.rare}}
	if slices.Contains(s.late, n) {
		check.Count, check.Violations, check.Timely = 1, []string{"it took a minute"}, true
	}
	write(run.SummaryFile, summary)
	if err := o.Kept(dir); err != nil {
		return err
	}
	if check.Count > 0 {
		return run.ErrFailed
	}
	return nil
}

func soaked(t *testing.T, s *fakeRunner, dir string, total time.Duration) (printed string, err error) {
	t.Helper()
	var out strings.Builder
	err = soak.Run(t.Context(), &soak.Config{
		Folder: dir, Total: total, Each: time.Minute, Workloads: []string{"ownership", "admission"}, Seed: 100, Binary: "weir", Play: s.execute,
		Out: &out,
	})
	return out.String(), err
}

func TestASoakResumes(t *testing.T) {
	s, dir := &fakeRunner{t: t, rare: 1}, t.TempDir()
	_, err := soaked(t, s, dir, time.Hour)
	require.NoError(t, err)
	require.Len(t, s.runsOf, 6, "six runs of ten minutes make an hour")
	_, err = soaked(t, s, dir, 2*time.Hour)
	require.NoError(t, err)
	require.Len(t, s.runsOf, 12)
	seeds := map[uint64]bool{}
	for _, o := range s.runsOf {
		seeds[o.Seed] = true
	}
	require.Len(t, seeds, 12, "no run is repeated")
	_, err = soaked(t, s, dir, 2*time.Hour)
	require.NoError(t, err)
	require.Len(t, s.runsOf, 12, "a finished soak starts no runs")
}

func TestEveryFaultMeetsEveryWorkload(t *testing.T) {
	s := &fakeRunner{t: t, rare: 1}
	_, err := soaked(t, s, t.TempDir(), 4*time.Hour)
	require.NoError(t, err)
	met := map[string]int{}
	for _, o := range s.runsOf {
		for _, kind := range o.Faults {
			met[o.Workload+" "+kind]++
		}
	}
	require.Len(t, met, 2*len(everything))
	for cell, n := range met {
		require.InDelta(t, 5, n, 2, cell)
	}
}

func TestAResumedSoakKeepsItsViolations(t *testing.T) {
	s, dir := &fakeRunner{t: t, rare: 1, broken: []int{2}}, t.TempDir()
	printed, err := soaked(t, s, dir, time.Hour)
	require.ErrorIs(t, err, run.ErrFailed)
	require.Contains(t, printed, "✗ failed: run admission, seed 101, 1 violations; rerun: go run ./jepsen/cmd/jepsen run --seed 101")
	require.FileExists(t, filepath.Join(dir, "0002-seed101", "history.jsonl"), "the evidence of a violation is kept")
	require.NoFileExists(t, filepath.Join(dir, "0001-seed100", "history.jsonl"))
	require.FileExists(t, filepath.Join(dir, "0001-seed100", report.PageName))
	page, err := os.ReadFile(filepath.Join(dir, report.PageName))
	require.NoError(t, err)
	require.Contains(t, string(page), `<a href="0002-seed101/report.html">run admission, seed 101</a>`)
	_, err = soaked(t, s, dir, time.Hour)
	require.ErrorIs(t, err, run.ErrFailed, "a resumed soak still fails")
}

func TestARunThatTimedOutIsRetried(t *testing.T) {
	s, dir := &fakeRunner{t: t, rare: 1, late: []int{2}}, t.TempDir()
	printed, err := soaked(t, s, dir, time.Hour)
	require.NoError(t, err)
	require.Len(t, s.runsOf, 7, "the first time does not count")
	require.Equal(t, s.runsOf[1].Seed, s.runsOf[2].Seed)
	require.Equal(t, s.runsOf[1].Faults, s.runsOf[2].Faults)
	require.Contains(t, printed, "passed on retry: run admission, seed 101")
	require.FileExists(t, filepath.Join(dir, "0002-seed101", "history.jsonl"))

	s = &fakeRunner{t: t, rare: 1, late: []int{2, 3}}
	_, err = soaked(t, s, t.TempDir(), time.Hour)
	require.ErrorIs(t, err, run.ErrFailed, "a second timeout fails the soak")

	s = &fakeRunner{t: t, rare: 1, broken: []int{2}}
	_, err = soaked(t, s, t.TempDir(), time.Hour)
	require.ErrorIs(t, err, run.ErrFailed)
	require.Len(t, s.runsOf, 6, "a safety violation is never retried")
}

func TestAnUnreachedRareStateIsReported(t *testing.T) {
	s, dir := &fakeRunner{t: t}, t.TempDir()
	_, err := soaked(t, s, dir, 50*time.Minute)
	require.NoError(t, err, "there is time left")
	printed, err := soaked(t, s, dir, time.Hour)
	require.ErrorIs(t, err, run.ErrFailed)
	require.Contains(t, printed, "it never happened that a leader stalls")
	s.rare = 1
	_, err = soaked(t, s, dir, 70*time.Minute)
	require.NoError(t, err)
}

func TestClustersRunConcurrently(t *testing.T) {
	const all = 3
	s, dir := &fakeRunner{t: t, rare: 1, broken: []int{4}}, t.TempDir()
	var out strings.Builder
	var one sync.Mutex // the fake is not concurrency-safe; only concurrent starts matter here
	var begun sync.WaitGroup
	begun.Add(all)
	first := make(chan struct{}, all)
	c := &soak.Config{
		Folder: dir, Total: 2 * time.Hour, Each: 10 * time.Minute, Workloads: []string{"a", "b", "c", "d"}, Clusters: all, Seed: 100,
		Binary: "weir", Out: &out,
		Play: func(ctx context.Context, o *run.Options) error {
			select {
			case first <- struct{}{}:
				begun.Done()
				begun.Wait() // blocks forever unless the runs are concurrent
			default:
			}
			one.Lock()
			defer one.Unlock()
			_, _ = fmt.Fprintf(o.Out, "two lines of\nrun %d\n", o.Seed)
			return s.execute(ctx, o)
		},
	}
	require.ErrorIs(t, soak.Run(t.Context(), c), run.ErrFailed, "a violation in any cluster fails the soak")
	require.Len(t, s.runsOf, 12, "twelve runs of ten minutes make two hours")
	seeds, runsOf := map[uint64]bool{}, map[string]int{}
	for _, o := range s.runsOf {
		seeds[o.Seed] = true
		runsOf[o.Workload]++
		require.Contains(t, out.String(), fmt.Sprintf("[%d] run %d\n", o.Seed, o.Seed))
	}
	require.Len(t, seeds, 12, "no run is repeated")
	require.Equal(t, map[string]int{"a": 3, "b": 3, "c": 3, "d": 3}, runsOf, "workloads take turns over all clusters")
}

func TestAbortedRunsAreReported(t *testing.T) {
	s := &fakeRunner{t: t, rare: 1, stuck: []int{3}}
	printed, err := soaked(t, s, t.TempDir(), time.Hour)
	require.ErrorContains(t, err, "the agents are not live")
	require.Contains(t, printed, "--seed 102")
	require.Len(t, s.runsOf, 7)
	require.NotEqual(t, s.runsOf[2].Seed, s.runsOf[3].Seed)

	s = &fakeRunner{t: t, rare: 1, stuck: []int{1, 2, 3, 4, 5, 6, 7}}
	_, err = soaked(t, s, t.TempDir(), time.Hour)
	require.Error(t, err)
	require.Len(t, s.runsOf, 5, "the soak stops if every run aborts")
}

func TestEveryWorkloadRunsOnAgedAndNewClusters(t *testing.T) {
	s := &fakeRunner{t: t, rare: 1}
	require.NoError(t, soak.Run(t.Context(), &soak.Config{
		Folder: t.TempDir(), MinRuns: 2, Workloads: []string{"ownership", "admission"}, Binary: "weir", Play: s.execute, Out: t.Output(),
	}))
	var runs []string
	for _, o := range s.runsOf {
		runs = append(runs, fmt.Sprint(o.Workload, " ", strings.Contains(o.Rerun("run"), " --aged")))
	}
	require.Equal(t, []string{"ownership true", "admission false", "ownership false", "admission true"}, runs)
}

package mutants

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	chosenFlag   = flag.String("mutants", "all", "all, sample, or comma-separated words from the ids, rules or levels of the mutants to run")
	discoverFlag = flag.Bool("discover", false, "print everything that fails for each mutant, in every stage")
)

// stage is a package and the tests to run in it.
type stage struct {
	pkg  string
	args []string
}

// stages lists the stages, cheapest first. Seeds are fixed, so results are reproducible.
func stages() []stage {
	return []stage{
		{pkg: "./fsm", args: []string{"-test.run=^(TestScenarios|TestField_|TestHazard_|TestMovesOnTheirWay)"}},
		{pkg: "./fsm", args: []string{"-test.run=^(TestRandomLogsKeepTheInvariants|TestALongRandomLogKeepsTheInvariants)$", "-rapid.seed=1"}},
	}
}

const (
	buildTimeout = 15 * time.Minute
	// sampleSize is how many mutants the short run takes.
	sampleSize = 5
)

// outcome is the result for one mutant.
type outcome struct {
	mutant  *mutant
	caught  caught
	ok      bool
	why     string // set if the mutant survived
	seconds float64
}

// storedCatch is a caught mutant in the results file.
type storedCatch struct {
	Kind    catcherKind `json:"kind"`
	Catcher string      `json:"catcher"`
	Test    string      `json:"test"`
	Message string      `json:"message"`
	Seconds float64     `json:"seconds"`
}

func (l *runner) mutantKey(m *mutant) string {
	l.t.Helper()
	return l.resultKey(m, strings.Join(names(m.catchers), ", "))
}

// resume separates the mutants that an earlier run has caught from those that have yet to be tried.
func (l *runner) resume(chosen []*mutant) (earlier []outcome, untried []*mutant) {
	l.t.Helper()
	for _, m := range chosen {
		var c storedCatch
		if !l.results.get(l.mutantKey(m), &c) {
			untried = append(untried, m)
			continue
		}
		by := caught{by: catcher{c.Kind, c.Catcher}, test: c.Test, message: c.Message}
		earlier = append(earlier, outcome{mutant: m, caught: by, ok: true, seconds: c.Seconds})
	}
	return earlier, untried
}

// record stores a caught mutant in the results file. A survivor is not stored, so the next run tries it again.
func (l *runner) record(key string, o *outcome) {
	if !o.ok {
		return
	}
	c := storedCatch{Kind: o.caught.by.kind, Catcher: o.caught.by.name, Test: o.caught.test, Message: o.caught.message, Seconds: o.seconds}
	if err := l.results.put(key, c); err != nil {
		l.t.Error(err)
	}
}

// choose selects all mutants, an even sample of the lists, or those that match one of the words.
func choose(which string) []*mutant { return chooseFrom(which, mutants()) }

func chooseFrom(which string, every []mutant) []*mutant {
	var chosen []*mutant
	for i := range every {
		m := &every[i]
		switch which {
		case "all":
			chosen = append(chosen, m)
		case "sample":
			if i*sampleSize/len(every) != (i-1)*sampleSize/len(every) || i == 0 {
				chosen = append(chosen, m)
			}
		default:
			for word := range strings.SplitSeq(which, ",") {
				if strings.Contains(m.id+" "+strings.Join(m.rules, " "), word) {
					chosen = append(chosen, m)
					break
				}
			}
		}
	}
	return chosen
}

func names(catchers []catcher) []string {
	var all []string
	for _, c := range catchers {
		all = append(all, c.String())
	}
	return all
}

// runner holds the test binaries.
type runner struct {
	t        *testing.T
	root     string
	dir      string
	binaries map[string]string // by package
	results  *resultsFile
	// runTimeout bounds one test process.
	runTimeout time.Duration
	// test2json is the path of that tool. Running it through "go tool" each time would cost more than most mutants do.
	test2json string
	// program is weir with all seeded bugs compiled in, and harness is the jepsen program.
	program, harness string
	// programOverlay is the file with which program was built.
	programOverlay string
}

func newRunner(t *testing.T) *runner {
	t.Helper()
	abs, err := filepath.Abs(root)
	require.NoError(t, err)
	dir := t.TempDir()
	results, err := openResults(*resultsFlag)
	require.NoError(t, err)
	tool, err := exec.CommandContext(t.Context(), "go", "tool", "-n", "test2json").Output()
	require.NoError(t, err)
	return &runner{
		t: t, root: abs, dir: dir, binaries: map[string]string{}, results: results,
		runTimeout: 5 * time.Minute, test2json: strings.TrimSpace(string(tool)),
	}
}

// overlay writes the files with all mutants in them, and returns the file that go build -overlay takes.
func (l *runner) overlay(all []mutant) string {
	l.t.Helper()
	files, err := variants(l.root, all)
	require.NoError(l.t, err)
	replace := map[string]string{}
	for path, text := range files {
		changed := filepath.Join(l.dir, strings.ReplaceAll(path, "/", "_"))
		require.NoError(l.t, os.WriteFile(changed, []byte(text), 0o600))
		replace[filepath.Join(l.root, path)] = changed
	}
	data, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	require.NoError(l.t, err)
	path := filepath.Join(l.dir, "overlay.json")
	require.NoError(l.t, os.WriteFile(path, data, 0o600))
	return path
}

// build compiles the tests of the stages with all mutants in them.
func (l *runner) build(all []mutant, stages []stage) {
	l.t.Helper()
	overlay := l.overlay(all)
	ctx, cancel := context.WithTimeout(l.t.Context(), buildTimeout)
	defer cancel()
	for _, s := range stages {
		if l.binaries[s.pkg] != "" {
			continue
		}
		binary := filepath.Join(l.dir, filepath.Base(s.pkg)+".test")
		cmd := exec.CommandContext(ctx, "go", "test", "-c", "-tags", "full", "-overlay", overlay, "-vet=off", "-o", binary, s.pkg)
		cmd.Dir = l.root
		out, err := cmd.CombinedOutput()
		require.NoError(l.t, err, "a mutant does not compile; NAME__3 is NAME of the third mutant\n%s", out)
		l.binaries[s.pkg] = binary
	}
}

// control checks that all tests pass without a mutant, since an always-failing test would catch every one.
func (l *runner) control() {
	l.t.Helper()
	for _, s := range stages() {
		run, err := l.run(s, 0)
		require.NoError(l.t, err)
		require.False(l.t, run.panicked)
		require.Empty(l.t, run.failures, "without any mutant")
		require.NotZero(l.t, run.passed, "%s runs nothing", s.pkg)
	}
}

func (l *runner) all(chosen []*mutant) []outcome {
	outcomes := make([]outcome, len(chosen))
	keys := make([]string, len(chosen))
	for i, m := range chosen {
		keys[i] = l.mutantKey(m)
	}
	work := make(chan int)
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for i := range work {
				outcomes[i] = l.try(chosen[i])
				o := &outcomes[i]
				l.record(keys[i], o)
				l.t.Logf("%-40s %5.1f s  %s %s%s", o.mutant.id, o.seconds, o.caught.by, o.caught.message, o.why)
			}
		})
	}
	for i := range chosen {
		work <- i
	}
	close(work)
	workers.Wait()
	return outcomes
}

// try runs a mutant through the stages until one of its catchers fails.
func (l *runner) try(m *mutant) outcome {
	start := time.Now()
	o := l.evaluate(m)
	o.mutant, o.seconds = m, time.Since(start).Seconds()
	return o
}

func (l *runner) evaluate(m *mutant) (o outcome) {
	others := map[string]bool{}
	for _, s := range stagesFor(m) {
		run, err := l.run(s, m.number)
		if err != nil {
			o.why = err.Error()
			return o
		}
		if *discoverFlag {
			l.discover(m, run)
		}
		o.caught, o.ok = countsFor(m, run)
		if o.ok {
			return o
		}
		if run.panicked {
			o.why = "a test panics, which does not count: " + s.pkg
			return o
		}
		for _, f := range run.failures {
			others[f.test] = true
		}
	}
	o.why = "none of its catchers failed; others that did: " + strings.Join(slices.Sorted(maps.Keys(others)), ", ")
	return o
}

// stagesFor lists the stages in which to look for a mutant, cheapest first. Its own scripts and tests usually catch it. Any test
// can violate an invariant, so the other scripts and the general stages follow.
func stagesFor(m *mutant) []stage {
	var own []string
	for _, c := range m.catchers {
		switch c.kind {
		case byScript:
			own = append(own, "^TestScenarios$/^"+c.name+`\.txt$`)
		case byTest:
			own = append(own, "^"+c.name)
		case byInvariant:
		}
	}
	var first []stage
	if len(own) > 0 {
		first = append(first, stage{pkg: "./fsm", args: []string{"-test.run=" + strings.Join(own, "|")}})
	}
	first = append(first, stage{pkg: "./fsm", args: []string{"-test.run=^TestScenarios$"}})
	return append(first, stages()...)
}

func (l *runner) discover(m *mutant, run testRun) {
	for _, f := range run.failures {
		for _, c := range failedCatchers(f) {
			l.t.Logf("  %s: %s in %s: %s", m.id, c.by, f.test, c.message)
		}
	}
}

// run executes the tests of a stage in a process that has one mutant, or none for zero.
func (l *runner) run(s stage, number int) (testRun, error) {
	ctx, cancel := context.WithTimeout(l.t.Context(), l.runTimeout)
	defer cancel()
	// The tests are a direct child, so that the timeout kills them. If test2json started them, they would outlive it, and a mutant
	// that loops would take the processors and the memory from the mutants after it.
	args := []string{"-test.v=test2json", "-test.timeout=" + (2 * l.runTimeout).String()} // in case this process is killed first
	cmd := exec.CommandContext(ctx, l.binaries[s.pkg], append(args, s.args...)...)
	cmd.Dir = filepath.Join(l.root, s.pkg)
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", mutantEnv, number))
	cmd.WaitDelay = time.Minute // a process that a killed test has started may keep the output open
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		return testRun{}, fmt.Errorf("the tests of %s have not ended after %s", s.pkg, l.runTimeout)
	}
	run, readErr := l.parse(out)
	if readErr != nil {
		return run, fmt.Errorf("read the output of the tests of %s: %w", s.pkg, readErr)
	}
	if err != nil && !run.panicked && len(run.failures) == 0 {
		return run, fmt.Errorf("run the tests of %s: %w: %s", s.pkg, err, lastLine(string(out)))
	}
	return run, nil
}

// parse reads the results from the output of a test binary.
func (l *runner) parse(out []byte) (testRun, error) {
	convert := exec.CommandContext(l.t.Context(), l.test2json)
	// test2json holds a test's result back until the next framed line, and a binary that panics after a failure prints none.
	const lastFramedLine = "\n\x16FAIL\n"
	convert.Stdin = io.MultiReader(bytes.NewReader(out), strings.NewReader(lastFramedLine))
	events, err := convert.Output()
	if err != nil {
		return testRun{}, err
	}
	return readEvents(bytes.NewReader(events))
}

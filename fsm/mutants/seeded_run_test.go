package mutants

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

func chooseSeeded(which string, all []seededBug) []*seededBug {
	words := make([]mutant, len(all))
	for i := range all {
		words[i] = mutant{id: all[i].id, number: all[i].number, rules: []string{all[i].show.level()}}
	}
	var chosen []*seededBug
	for _, m := range chooseFrom(which, words) {
		chosen = append(chosen, &all[m.number-1])
	}
	return chosen
}

// prepare builds the binaries that the finders need.
func (l *runner) prepare(all []seededBug, missing []*seededBug) {
	l.t.Helper()
	mutants := make([]mutant, len(all))
	for i := range all {
		mutants[i] = all[i].mutant
	}
	var stages []stage
	processes := false
	for _, b := range missing {
		processes = processes || b.show.run != ""
		if b.show.run == "" && !slices.ContainsFunc(stages, func(s stage) bool { return s.pkg == b.show.pkg }) {
			stages = append(stages, stage{pkg: b.show.pkg})
		}
	}
	l.build(mutants, stages)
	if processes {
		l.programs(l.overlay(mutants))
	}
}

// seededKey returns a bug's key in the results file.
func (l *runner) seededKey(b *seededBug) string {
	l.t.Helper()
	return l.resultKey(&b.mutant, fmt.Sprintf("%+v", b.show))
}

// release checks that a normal build contains no mutant switch and passes a run.
func (l *runner) release() string {
	l.t.Helper()
	program, harness := filepath.Join(l.dir, "weir"), filepath.Join(l.dir, "jepsen")
	l.compile("build", "-o", program, "./cmd/weir")
	l.compile("build", "-o", harness, "./jepsen/cmd/jepsen")
	l.harness = harness
	data, err := os.ReadFile(program)
	require.NoError(l.t, err)
	require.False(l.t, bytes.Contains(data, []byte(mutantEnv)), "a release build knows of mutants")
	out, err := l.jepsen(0, releaseWithin, program, releaseRun)
	require.NoError(l.t, err, "the release build fails the run that finds the bugs\n%s", out)
	return "A release build of the same tree was run right after (`" + releaseRun + " --seed 1`): " + violationsLine(out) + "."
}

// releaseRun is what a build without bugs must pass.
const (
	releaseRun    = "run --workload ownership --faults kill,pause,one-way --time 40s"
	releaseWithin = 10 * time.Minute
)

// violationsLine extracts a run's violation count.
func violationsLine(out string) string {
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "violations: ") {
			return strings.TrimSpace(line)
		}
	}
	return "no violation count"
}

func (l *runner) seededTable(bugs []*seededBug) string {
	l.t.Helper()
	var b strings.Builder
	found := 0
	b.WriteString("| bug | description | level | workload | fault | found by | first schedule | s |\n|---|---|---|---|---|---|---|---|\n")
	for _, bug := range bugs {
		var s detection
		require.True(l.t, l.results.get(l.seededKey(bug), &s), bug.id)
		by, seed := s.By, "-"
		if s.Why == "" {
			found++
		} else {
			by = "**survived**: " + s.Why
		}
		by = cell(by)
		if s.Message != "" {
			by += ": " + quoted(s.Message)
		}
		if s.Seed > 0 {
			seed = fmt.Sprint(s.Seed)
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s | %s | %s | %.0f |\n",
			bug.id, cell(bug.breaks), bug.show.level(), cell(bug.workload), cell(bug.fault), by, seed, s.Seconds)
	}
	fmt.Fprintf(&b, "\nfound %d of %d seeded bugs", found, len(bugs))
	return b.String()
}

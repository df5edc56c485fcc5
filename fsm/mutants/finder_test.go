package mutants

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// finder describes how to detect a seeded bug: by random cluster schedules or worlds, one test, or a run of real processes. A failure
// counts only if its first message or its checker's name contains one of the expected texts.
type finder struct {
	pkg, test string
	run       string
	trouble   string
	catchers  []string
}

// Packages with integration tests under fake time: whole clusters, Raft servers, and nodes.
const (
	clusters = "./internal/testing/bubble"
	replicas = "./raftnode"
	nodes    = "./dispatcher"

	modelChecker = "./internal/testing/explore"

	randomSchedules = "TestRandomSchedules"
	randomWorlds    = "TestRandomWorlds"
)

// bySchedules runs random schedules until one fails.
func bySchedules(catchers ...string) finder {
	return finder{pkg: clusters, test: randomSchedules, catchers: catchers}
}

// byEveryWorld runs the random worlds that have a trouble. All of them must fail.
func byEveryWorld(trouble string, catchers ...string) finder {
	return finder{pkg: clusters, test: randomWorlds, trouble: trouble, catchers: catchers}
}

// byCluster runs one cluster or node test. The catchers identify the assertion, because a bug can also break a test's setup.
func byCluster(pkg, test string, catchers ...string) finder {
	return finder{pkg: pkg, test: test, catchers: catchers}
}

// byModel runs a test of the model checker. The catchers name the violated property.
func byModel(test string, catchers ...string) finder {
	return byCluster(modelChecker, test, catchers...)
}

// byRun runs the jepsen program with the given arguments.
func byRun(run string, catchers ...string) finder { return finder{run: run, catchers: catchers} }

// level names the kind of test that detects the bug.
func (f *finder) level() string {
	switch {
	case f.run != "":
		return "processes"
	case f.test == randomSchedules:
		return "random clusters"
	case f.test == randomWorlds:
		return "worlds"
	case f.pkg == clusters:
		return "clusters"
	case f.pkg == modelChecker:
		return "model checking"
	case f.pkg == nodes:
		return "nodes"
	default:
		return "servers"
	}
}

// detection is the result of searching for a seeded bug.
type detection struct {
	// By is the test or checker that detected the bug, and Message is its first message.
	By      string `json:"by"`
	Message string `json:"message"`
	// Seed is the failing schedule, counted from 1.
	Seed    int     `json:"seed,omitempty"`
	Seconds float64 `json:"seconds"`
	// Why says why it was not found; empty if it was.
	Why string `json:"why,omitempty"`
}

// maxSchedules limits the search for one bug. A bug that needs more reveals a gap in the tests.
const maxSchedules = 100

// find runs a seeded bug's finder.
func (l *runner) find(b *seededBug) detection {
	began := time.Now()
	var s detection
	switch {
	case b.show.run != "":
		s = l.process(b)
	case b.show.test == randomSchedules:
		s = l.schedules(b)
	case b.show.test == randomWorlds:
		s = l.worlds(b)
	default:
		s = l.single(b)
	}
	s.Seconds = time.Since(began).Seconds()
	if s.Why == "" && s.Seconds > b.within().Seconds() {
		s.Why = fmt.Sprintf("found after %.0f s; the limit is %v", s.Seconds, b.within())
	}
	return s
}

// schedules runs random schedules in turn. A failing one must pass without the bug.
func (l *runner) schedules(b *seededBug) detection {
	for seed := 1; seed <= maxSchedules; seed++ {
		msg, err := l.runSchedule(seed, b.number)
		switch {
		case err != nil:
			return detection{Seed: seed, Why: err.Error()}
		case msg == "":
			continue
		}
		if clean, err := l.runSchedule(seed, 0); err != nil || clean != "" {
			return detection{Seed: seed, Why: fmt.Sprintf("schedule %d fails without the bug, too: %s (%v)", seed, clean, err)}
		}
		if !b.show.expects(msg) {
			return detection{Seed: seed, Message: msg, Why: "the first failure is unrelated to the bug"}
		}
		return detection{By: "random schedules", Message: msg, Seed: seed}
	}
	return detection{Why: fmt.Sprintf("not detected in %d schedules", maxSchedules)}
}

// runSchedule runs one seed and returns its failure message, if any.
func (l *runner) runSchedule(seed, number int) (string, error) {
	run, err := l.run(stage{pkg: clusters, args: []string{
		"-test.run=^" + randomSchedules + "$", "-runs=1", "-seed=" + strconv.Itoa(seed),
	}}, number)
	switch {
	case err != nil:
		return "", err
	case len(run.failures) > 0:
		return failureMessage(&run.failures[0]), nil
	case run.passed == 0:
		return "", errors.New("no schedule was run")
	default:
		return "", nil
	}
}

// worldSeeds is the number of seeds among which worlds looks for a trouble. The seeds take turns with 13 troubles, so it finds
// each in at least minWorlds of them.
const worldSeeds, minWorlds = 78, 6

// worlds requires that each world with the trouble fails for the expected reason. `make sim ONLY=worlds` runs them without the bug.
func (l *runner) worlds(b *seededBug) detection {
	run, err := l.run(stage{pkg: clusters, args: []string{
		"-test.run=^" + randomWorlds + "$", "-runs=" + strconv.Itoa(worldSeeds), "-bubble.trouble=" + b.show.trouble,
	}}, b.number)
	switch {
	case err != nil:
		return detection{Why: err.Error()}
	case run.passed > 0 || len(run.failures) < minWorlds:
		return detection{Why: fmt.Sprintf("%d worlds with that trouble pass, and %d fail", run.passed, len(run.failures))}
	}
	for i := range run.failures {
		if f := &run.failures[i]; !b.show.expects(f.output) {
			return detection{Message: failureMessage(f), Why: f.test + " fails for an unrelated reason"}
		}
	}
	return detection{By: fmt.Sprintf("all %d worlds with a %s", len(run.failures), b.show.trouble), Message: failureMessage(&run.failures[0])}
}

var plainly = regexp.MustCompile(`_test\.go:\d+: (\S.*)`)

// failureMessage returns a failure's first message, even if it is not from an assertion.
func failureMessage(f *failure) string {
	text := firstMessage(f.output)
	if m := plainly.FindStringSubmatch(f.output); m != nil && !strings.Contains(text, ": ") {
		text += ": " + m[1]
	}
	return text
}

func (f *finder) expects(msg string) bool {
	return slices.ContainsFunc(f.catchers, func(text string) bool { return strings.Contains(msg, text) })
}

// single runs the one test that names the bug's rule: it fails with the bug, and passes without it.
func (l *runner) single(b *seededBug) detection {
	s := namedTest(b.show.pkg, b.show.test)
	clean, err := l.run(s, 0)
	if err != nil || clean.panicked || len(clean.failures) > 0 || clean.passed == 0 {
		return detection{Why: fmt.Sprintf("the test does not pass without the bug: %v %v", err, clean.failures)}
	}
	run, err := l.run(s, b.number)
	switch {
	case err != nil:
		return detection{Why: err.Error()}
	case len(run.failures) == 0:
		return detection{Why: "no assertion of the test fails"}
	}
	msg := failureMessage(&run.failures[0])
	if !b.show.expects(msg) {
		return detection{Message: msg, Why: "the first failure is unrelated to the bug"}
	}
	return detection{By: "`" + b.show.test + "`", Message: msg}
}

// summary is the part of a run's summary that lists violations.
type summary struct {
	Reports []struct {
		Check      string   `json:"check"`
		Count      int      `json:"count"`
		Violations []string `json:"violations"`
		// Timely is set if the violations are only missed deadlines, which a busy machine can cause without any bug.
		Timely bool `json:"timely"`
	} `json:"reports"`
	// Violations are the harness's own findings, such as an exit or a timeout. They belong to no checker, so a catcher must match
	// their text.
	Violations []string `json:"violations"`
}

// detection looks for the expected checker among those that have failed.
func (s *summary) detection(show *finder) detection {
	var others []string
	for _, r := range s.Reports {
		if r.Count == 0 {
			continue
		}
		first := strings.Join(r.Violations[:min(1, len(r.Violations))], "")
		if show.expects(r.Check) && !r.Timely {
			return detection{By: r.Check, Message: first}
		}
		others = append(others, r.Check+": "+first)
	}
	if i := slices.IndexFunc(s.Violations, show.expects); i >= 0 {
		return detection{By: "the harness", Message: s.Violations[i]}
	}
	return detection{Why: fmt.Sprintf("the run fails for an unrelated reason: %q", append(others, s.Violations...))}
}

// process runs the jepsen program with a build that has the bug.
func (l *runner) process(b *seededBug) detection {
	out, err := l.jepsen(b.number, b.within(), l.program, b.show.run)
	found, readErr := readSummary(out)
	switch {
	case err == nil:
		return detection{Why: "the run is clean"}
	case readErr != nil:
		return detection{Why: fmt.Sprintf("the run aborted: %v: %s", err, abortReason(out))}
	}
	return found.detection(&b.show)
}

// jepsen runs the harness against a binary, whose processes inherit the mutant number. The workers of shard groups are built by the
// harness, so it gets the overlay for that.
func (l *runner) jepsen(number int, limit time.Duration, program, run string) (out string, err error) {
	ctx, cancel := context.WithTimeout(l.t.Context(), limit)
	defer cancel()
	args := append(strings.Fields(run), "--seed", "1", "--binary", program, "--dir", filepath.Join(l.dir, "runs"))
	cmd := exec.CommandContext(ctx, l.harness, args...)
	cmd.Dir = l.root
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", mutantEnv, number))
	if number > 0 {
		cmd.Env = append(cmd.Env, "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+l.programOverlay)
	}
	text, err := cmd.CombinedOutput()
	return string(text), err
}

var dirLine = regexp.MustCompile(`(?m)^directory: (/.*)$`)

// abortReason extracts the harness's fatal error.
func abortReason(out string) string {
	for line := range strings.Lines(out) {
		if why, found := strings.CutPrefix(line, "jepsen: "); found {
			return strings.TrimSpace(why)
		}
	}
	return lastLine(out)
}

// readSummary reads the summary from a failed run's directory. A control run may have come before it.
func readSummary(out string) (s summary, err error) {
	dirs := dirLine.FindAllStringSubmatch(out, -1)
	if dirs == nil {
		return s, errors.New("the output names no run directory")
	}
	data, err := os.ReadFile(filepath.Join(dirs[len(dirs)-1][1], "summary.json"))
	if err != nil {
		return s, fmt.Errorf("read the run's summary: %w", err)
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return s, fmt.Errorf("read the run's summary: %w", err)
	}
	return s, nil
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}

// programs builds weir with all seeded bugs, and the harness without any.
func (l *runner) programs(overlay string) {
	l.t.Helper()
	l.program, l.harness = filepath.Join(l.dir, "weir-with-bugs"), filepath.Join(l.dir, "jepsen")
	l.programOverlay = overlay
	l.compile("build", "-overlay", overlay, "-o", l.program, "./cmd/weir")
	l.compile("build", "-o", l.harness, "./jepsen/cmd/jepsen")
}

func (l *runner) compile(args ...string) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), buildTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = l.root
	out, err := cmd.CombinedOutput()
	require.NoError(l.t, err, "go %s\n%s", strings.Join(args, " "), out)
}

package mutants

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// schedulesPerMutant is how many schedules are simulated with each mutant, starting at seed 1.
const schedulesPerMutant = 500

// minDetectionPercent is the percentage of schedules that must detect a mutant. Fewer means that a fault sequence is
// missing.
const minDetectionPercent = 1

// testPasses is the Why of a run without any failure.
const testPasses = "it passes"

// leaseResult is the result for a lease mutant.
type leaseResult struct {
	mutant *leaseMutant
	// First is the first failing schedule. Failing counts the schedules that fail, out of All. They are zero for a plain test.
	First, Failing, All int
	Message             string
	Why                 string // set if the mutant survived
	Seconds             float64
}

// detectionPercent returns the percentage of schedules that detect the mutant.
func (f *leaseResult) detectionPercent() float64 { return 100 * float64(f.Failing) / float64(f.All) }

// leaseKey returns a mutant's key in the results file.
func (l *runner) leaseKey(m *leaseMutant) string {
	l.t.Helper()
	return l.resultKey(&m.mutant, fmt.Sprintf("%+v %d", m.shown, schedulesPerMutant))
}

var violationCount = regexp.MustCompile(`simulation: (\d+) of (\d+) schedules are violated, the first is number (\d+): (.*)`)

// namedTest returns a stage that runs one test.
func namedTest(pkg, name string) stage {
	return stage{pkg: pkg, args: []string{"-test.run=^" + name + "$"}}
}

// show runs the test that must fail with a mutant, or without one for zero.
func (l *runner) show(m *leaseMutant, number int) (f leaseResult) {
	f.mutant = m
	s := namedTest(m.shown.pkg, m.shown.test)
	if m.shown.test == simulation {
		schedules := schedulesPerMutant
		if number == 0 {
			schedules = min(schedules, 50)
		}
		s.args = append(s.args, "-runs="+strconv.Itoa(schedules))
	}
	run, err := l.run(s, number)
	switch {
	case err != nil:
		f.Why = err.Error()
	case run.panicked:
		f.Why = "the test panics, which does not count"
	case len(run.failures) == 0 && run.passed == 0:
		l.t.Fatalf("%s runs no %s", m.shown.pkg, m.shown.test)
	case len(run.failures) == 0:
		f.Why = testPasses
	case m.shown.test != simulation:
		f.Message = firstMessage(run.failures[0].output)
	default:
		f.evaluate(run.failures[0].output)
	}
	return f
}

// evaluate parses the simulation's output. Only violations of the mutant's own rules count.
func (f *leaseResult) evaluate(output string) {
	m := violationCount.FindStringSubmatch(output)
	if m == nil {
		f.Why = "the simulation fails, and shows no violation"
		return
	}
	f.Failing, _ = strconv.Atoi(m[1])
	f.All, _ = strconv.Atoi(m[2])
	f.First, _ = strconv.Atoi(m[3])
	f.Message = m[4]
	rule, _, _ := strings.Cut(m[4], ":")
	switch {
	case !slices.Contains(f.mutant.shown.rules, rule):
		f.Why = "an unrelated rule was violated first: " + rule
	case f.detectionPercent() < minDetectionPercent:
		f.Why = fmt.Sprintf("only %d of %d schedules show it: add the one that does", f.Failing, f.All)
	}
}

// times formats the first failing schedule and the detection rate.
func (f *leaseResult) times() string {
	if f.All == 0 {
		return ""
	}
	return fmt.Sprintf("schedule %d, %.1f %%", f.First, f.detectionPercent())
}

func leaseTable(results []leaseResult) string {
	var b strings.Builder
	shown := 0
	for i := range results {
		if results[i].Why == "" {
			shown++
		}
	}
	b.WriteString("| mutant | rules | description | file | caught by | first schedule | detection rate | first message |\n" +
		"|---|---|---|---|---|---|---|---|\n")
	for i := range results {
		f := &results[i]
		first, detectionPercent := "-", "-"
		if f.All > 0 {
			first, detectionPercent = strconv.Itoa(f.First), fmt.Sprintf("%.1f %%", f.detectionPercent())
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s | `%s` | %s | %s | %s |\n",
			f.mutant.id, strings.Join(f.mutant.rules, ", "), cell(f.mutant.breaks), f.mutant.file, f.mutant.shown.test,
			first, detectionPercent, quoted(strings.TrimSpace(f.Message+" "+f.Why)))
	}
	fmt.Fprintf(&b, "\ncaught %d of %d mutants, with %d schedules per simulation", shown, len(results), schedulesPerMutant)
	return b.String()
}

// A mutant that is rarely detected counts as a survivor.
func TestDetectionRateIsParsed(t *testing.T) {
	m := &leaseMutant{shown: bySimulation(oneWriter)}
	output := func(failing int, rule string) string {
		return fmt.Sprintf("sim_test.go:9: simulation: %d of 1000 schedules are violated, the first is number 7: %s: a and b\n", failing, rule)
	}
	for text, why := range map[string]string{
		output(20, oneWriter): "",
		output(9, oneWriter):  "only 9 of 1000 schedules show it: add the one that does",
		output(20, runsAgain): "an unrelated rule was violated first: " + runsAgain,
		"something else":      "the simulation fails, and shows no violation",
	} {
		f := leaseResult{mutant: m}
		f.evaluate(text)
		require.Equal(t, why, f.Why, text)
		require.Equal(t, 7, cmp.Or(f.First, 7))
	}
}

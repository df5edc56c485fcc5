package schedbench

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// The targets of the current policy.
const (
	maxImbalance         = 1.15
	minShare             = 0.95
	maxHandoffs          = 1.5
	maxHandoffsToBalance = 2
)

// Results are the results of one policy in many worlds.
type Results []Result

// MeasureAll runs a policy in the worlds of consecutive seeds.
func MeasureAll(first uint64, worlds int, policy Policy) Results {
	results := make(Results, worlds)
	var running sync.WaitGroup
	slots := make(chan struct{}, runtime.GOMAXPROCS(0))
	for i := range results {
		slots <- struct{}{}
		running.Go(func() {
			results[i] = Measure(first + uint64(i))
			<-slots
		})
	}
	running.Wait()
	return results
}

func (rs Results) sorted(figure func(Result) float64) []float64 {
	values := make([]float64, len(rs))
	for i, r := range rs {
		values[i] = figure(r)
	}
	slices.Sort(values)
	return values
}

func (rs Results) count(matches func(Result) bool) int {
	return len(rs) - len(slices.DeleteFunc(slices.Clone(rs), matches))
}

// Check returns an error that lists every missed target.
func (rs Results) Check() error {
	var errs []error
	balanced := rs.count(func(r Result) bool { return r.Imbalance <= maxImbalance })
	if float64(balanced) < minShare*float64(len(rs)) {
		errs = append(errs, fmt.Errorf("only %d of %d worlds end within %.2f times the lower bound", balanced, len(rs), maxImbalance))
	}
	for _, r := range rs {
		restless := r.Handoffs > maxHandoffs || r.HandoffsToBalance > maxHandoffsToBalance
		if r.SteadyMoves+r.Violations+r.Stranded > 0 || r.Interruptions > 1 || restless {
			errs = append(errs, fmt.Errorf("a world misses a target: %+v", r))
		}
	}
	return errors.Join(errs...)
}

// figure is one row of the report.
type figure struct {
	name string
	of   func(Results) string
}

func figures() []figure {
	worlds := func(matches func(Result) bool) func(Results) string {
		return func(rs Results) string { return strconv.Itoa(rs.count(matches)) }
	}
	spread := func(value func(Result) float64) func(Results) string {
		return func(rs Results) string {
			v := rs.sorted(value)
			return fmt.Sprintf("%.2f, %.2f, %.2f", v[len(v)/2], v[(len(v)*95+99)/100-1], v[len(v)-1])
		}
	}
	return []figure{
		{"worlds whose busiest node is within 1.15 times the lower bound", worlds(func(r Result) bool { return r.Imbalance <= maxImbalance })},
		{"busiest node against the lower bound (*)", spread(func(r Result) float64 { return r.Imbalance })},
		{"seconds to converge after the hot spots shift (*)", spread(func(r Result) float64 { return r.SettleSeconds })},
		{"worlds with a move under a steady load", worlds(func(r Result) bool { return r.SteadyMoves > 0 })},
		{"worlds with a violated constraint", worlds(func(r Result) bool { return r.Violations > 0 })},
		{"dispatchers that a broken node interrupts in 30 s (*)", spread(func(r Result) float64 { return float64(r.Interruptions) })},
		{"worlds in which a broken node keeps work down", worlds(func(r Result) bool { return r.Stranded > 0 })},
		{"handoffs per dispatcher in a rolling restart (*)", spread(func(r Result) float64 { return r.Handoffs })},
		{"worlds with more than 1.5", worlds(func(r Result) bool { return r.Handoffs > maxHandoffs })},
		{"lower bound of those handoffs (*)", spread(func(r Result) float64 { return r.LeastHandoffs })},
		{"handoffs per dispatcher until balance is restored (*)", spread(func(r Result) float64 { return r.HandoffsToBalance })},
		{"nodes per PostgreSQL changefeed (*)", spread(func(r Result) float64 { return r.Streams })},
	}
}

// Main compares the current policy with a baseline and prints Markdown tables. It returns an error if a target of quality is
// missed. Times are only printed, because they depend on the machine.
func Main(args []string, out, progress io.Writer, baseline Policy) error {
	flags := flag.NewFlagSet("bench-scheduler", flag.ContinueOnError)
	worlds := flags.Int("worlds", 200, "the number of worlds; 0 skips them")
	first := flags.Uint64("seed", 1, "the seed of the first world")
	nodes := flags.Int("nodes", 1_000, "the nodes, of 1,000 dispatchers each, on which planning is timed; 0 skips that")
	if err := flags.Parse(args); err != nil {
		return err
	}
	policies := []Policy{Current(), baseline}
	var report strings.Builder
	var missed error
	if *worlds > 0 {
		var results []Results
		for _, policy := range policies {
			_, _ = fmt.Fprintf(progress, "running %d worlds with the policy %s\n", *worlds, policy.Name)
			results = append(results, MeasureAll(*first, *worlds, policy))
		}
		fmt.Fprintf(&report, "| in %d worlds | %s | %s |\n|---|---|---|\n", *worlds, policies[0].Name, baseline.Name)
		for _, f := range figures() {
			fmt.Fprintf(&report, "| %s | %s | %s |\n", f.name, f.of(results[0]), f.of(results[1]))
		}
		report.WriteString("\n(*) The median, the 95th percentile and the maximum.\n\n")
		missed = results[0].Check()
	}
	if *nodes > 0 {
		_, _ = fmt.Fprintf(progress, "timing plans for %d dispatchers\n", *nodes*spansPerTable)
		fmt.Fprintf(&report, "| one plan for %d dispatchers on %d nodes | %s | %s | ratio |\n|---|---|---|---|\n",
			*nodes*spansPerTable, *nodes, policies[0].Name, baseline.Name)
		for _, c := range MeasureCost(*nodes, policies) {
			fmt.Fprintf(&report, "| %s | %v | %v | %.2f |\n", c.Situation,
				c.Times[0].Round(10*time.Microsecond), c.Times[1].Round(10*time.Microsecond), c.Times[0].Seconds()/c.Times[1].Seconds())
		}
	}
	_, err := io.WriteString(out, report.String())
	return errors.Join(err, missed)
}

package schedbench

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// The targets of the policy.
const (
	maxImbalance         = 1.15
	minShare             = 0.95
	maxHandoffs          = 1.5
	maxHandoffsToBalance = 2
)

// Results are the results of many worlds.
type Results []Result

// MeasureAll runs the worlds of consecutive seeds.
func MeasureAll(first uint64, worlds int) Results {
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
		if r.SteadyMoves+r.Violations+r.Stranded > 0 || r.Interruptions > 1 || restless || r.Tenants.missesTarget() {
			errs = append(errs, fmt.Errorf("a world misses a target: %+v", r))
		}
	}
	return errors.Join(errs...)
}

func (r TenantResult) missesTarget() bool {
	return r.Imbalance > maxImbalance || r.TrickleMoves+r.Aborted+r.Bystanders > 0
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
		{"tenants: busiest worker against the lower bound (*)", spread(func(r Result) float64 { return r.Tenants.Imbalance })},
		{"tenants: moves under a trickle of load (*)", spread(func(r Result) float64 { return float64(r.Tenants.TrickleMoves) })},
		{"tenants: long transactions that a new worker aborts (*)", spread(func(r Result) float64 { return float64(r.Tenants.Aborted) })},
		{"tenants: healthy shards in a slow shard's late crashes (*)", spread(func(r Result) float64 { return float64(r.Tenants.Bystanders) })},
	}
}

// String formats the figures as a Markdown table.
func (rs Results) String() string {
	var table strings.Builder
	fmt.Fprintf(&table, "| in %d worlds | figure |\n|---|---|\n", len(rs))
	for _, f := range figures() {
		fmt.Fprintf(&table, "| %s | %s |\n", f.name, f.of(rs))
	}
	return table.String() + "\n(*) The median, the 95th percentile and the maximum.\n"
}

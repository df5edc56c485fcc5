// Package results collects the rounds of a benchmark that compares Weir with another system, and writes them as JSON, as a
// table and as a plot.
package results

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
)

// Side is one of the two systems of a comparison.
type Side int

// The sides.
const (
	Weir Side = iota
	Baseline
)

// Spec describes a metric. Name identifies it within a report.
type Spec struct {
	Name string `json:"name"`
	Unit string `json:"unit"`
	// LowerIsBetter is set for costs, such as time and memory, and unset for rates.
	LowerIsBetter bool `json:"lower_is_better"`
	// Target bounds Weir's median divided by the baseline's, or Weir's median itself if there is no baseline. Zero means none.
	Target float64 `json:"target,omitempty"`
}

// Metric holds one value per round and side.
type Metric struct {
	Spec
	Weir     []float64 `json:"weir"`
	Baseline []float64 `json:"baseline,omitempty"`
}

// Report is the result of one benchmark program.
type Report struct {
	// Name names the report's files and its block in docs/internals/performance.md.
	Name string `json:"name"`
	// Baseline names the other system.
	Baseline string    `json:"baseline"`
	Machine  string    `json:"machine"`
	Metrics  []*Metric `json:"metrics"`
}

// New returns an empty report for this machine.
func New(name, baseline string) *Report {
	machine := fmt.Sprintf("%d CPUs", runtime.NumCPU())
	info, _ := os.ReadFile("/proc/cpuinfo") // the model is optional
	if m := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(info); m != nil {
		machine += " (" + string(m[1]) + ")"
	}
	return &Report{Name: name, Baseline: baseline, Machine: machine + ", " + runtime.Version()}
}

// Record adds one round's value, and prints it as progress.
func (r *Report) Record(spec Spec, side Side, value float64) {
	i := r.index(spec.Name)
	if i < 0 {
		i, r.Metrics = len(r.Metrics), append(r.Metrics, &Metric{Spec: spec})
	}
	values, system := &r.Metrics[i].Weir, "Weir"
	if side == Baseline {
		values, system = &r.Metrics[i].Baseline, r.Baseline
	}
	*values = append(*values, value)
	fmt.Fprintf(os.Stderr, "%-12s %s: %s %s\n", system, spec.Name, number(value), spec.Unit)
}

func (r *Report) index(name string) int {
	return slices.IndexFunc(r.Metrics, func(m *Metric) bool { return m.Name == name })
}

// compared reports whether both sides were measured.
func (m *Metric) compared() bool { return len(m.Weir) > 0 && len(m.Baseline) > 0 }

// score is what Target bounds.
func (m *Metric) score() float64 {
	if m.compared() {
		return Median(m.Weir) / Median(m.Baseline)
	}
	return Median(m.Weir)
}

// missed reports whether the metric has a target and misses it.
func (m *Metric) missed() bool {
	if m.LowerIsBetter {
		return m.Target != 0 && m.score() > m.Target
	}
	return m.score() < m.Target
}

// Median returns the median, or 0 for no values.
func Median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

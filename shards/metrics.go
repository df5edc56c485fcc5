package shards

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/internal/node/noderuntime"
	"github.com/weir-project/weir/shards/internal/traffic"
	"github.com/weir-project/weir/shards/internal/worker"
)

// The text format is written here, because the Prometheus client would add several modules to every application.

// Metric is a gauge or a counter of the workers of a process; see [Process.Metrics].
type Metric struct {
	Name, Help string
	Counter    bool
	Series     []Series
}

// Series is one value of a [Metric]. All series of a metric have the same label names.
type Series struct {
	Labels map[string]string
	Value  float64
}

// sample is the state of one worker at a scrape.
type sample struct {
	worker.Counts

	group, name string
	failsafe    bool
	traffic     *traffic.Meter
	node        noderuntime.Status
}

type metric struct {
	name, kind, help string
	read             func(*sample) float64
}

func metrics() []metric {
	return []metric{
		{"weir_worker_lease_held", "gauge", "1 while the worker holds a lease.", func(s *sample) float64 {
			if s.node.Incarnation != 0 && s.node.Lease.State == fence.Open {
				return 1
			}
			return 0
		}},
		{"weir_worker_failsafe", "gauge", "1 while the worker has no lease, and is within its failsafe limit.", func(s *sample) float64 {
			if s.failsafe {
				return 1
			}
			return 0
		}},
		{
			"weir_worker_lease_left_seconds", "gauge", "Time until the lease ends unless it is renewed.",
			func(s *sample) float64 { return s.node.Lease.Remaining.Seconds() },
		},
		{
			"weir_worker_lease_lapses_total", "counter", "Times the lease lapsed, which stops all shards except in failsafe mode.",
			func(s *sample) float64 { return float64(s.node.Gates.Lapsed) },
		},
		{"weir_worker_shards", "gauge", "Handlers that have not returned.", func(s *sample) float64 { return float64(s.Shards) }},
		{
			"weir_worker_working_shards", "gauge", "Handlers that run under a valid lease or in failsafe mode, and report no stall.",
			func(s *sample) float64 { return float64(s.Working) },
		},
		{"weir_worker_stalled_shards", "gauge", "Handlers that report a stall.", func(s *sample) float64 { return float64(s.Stalled) }},
		{"weir_worker_load_total", "counter", "Work counted with AddLoad.", func(s *sample) float64 { return float64(s.Load) }},
		{"weir_worker_handler_starts_total", "counter", "Calls of the handler.", func(s *sample) float64 { return float64(s.Starts) }},
	}
}

// Metrics returns the current values of the metrics that [Process.ServeHTTP] serves, for a collector in the application's own registry.
// examples/tenants has one for the Prometheus client.
func (p *Process) Metrics() []Metric {
	samples := sampleAll(p.sortedMembers())
	var all []Metric
	collect := func(name, kind, help string, read func(*sample) []Series) {
		m := Metric{Name: name, Help: help, Counter: kind == "counter"}
		for _, s := range samples {
			m.Series = append(m.Series, read(s)...)
		}
		all = append(all, m)
	}
	for _, m := range metrics() {
		collect(m.name, m.kind, m.help, func(s *sample) []Series { return []Series{s.series(m.read(s))} })
	}
	collect("weir_worker_handler_failures_total", "counter", "Handlers that have failed, by reason code.", (*sample).failures)
	for _, m := range trafficMetrics() {
		collect(m.name, m.kind, m.help, m.series)
	}
	return all
}

// sampleAll takes members that are sorted by name.
func sampleAll(members []*member) (samples []*sample) {
	for _, m := range members {
		next := &sample{Counts: m.Counts(), group: m.group, name: string(m.Name), traffic: m.traffic, node: m.Node.Status(nil)}
		next.failsafe = next.node.Incarnation != 0 && m.Node.Current().InFailsafe()
		// A worker can be waiting for the name of another in the same process, and a duplicate series would fail the whole scrape.
		if last := len(samples) - 1; last < 0 || samples[last].name != next.name {
			samples = append(samples, next)
		} else if next.node.Incarnation > samples[last].node.Incarnation {
			samples[last] = next
		}
	}
	return samples
}

func (s *sample) series(value float64) Series {
	return Series{Labels: map[string]string{"group": s.group, "node": s.name}, Value: value}
}

func (s *sample) failures() (all []Series) {
	for _, reason := range slices.Sorted(maps.Keys(s.Failures)) {
		series := s.series(float64(s.Failures[reason]))
		series.Labels["reason"] = reason
		all = append(all, series)
	}
	return all
}

func formatMetrics(all []Metric) string {
	var out strings.Builder
	for _, m := range all {
		kind := "gauge"
		if m.Counter {
			kind = "counter"
		}
		fmt.Fprintf(&out, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", m.Name, m.Help, kind)
		for _, s := range m.Series {
			var labels []string
			for _, name := range slices.Sorted(maps.Keys(s.Labels)) {
				labels = append(labels, name+"="+quoteLabel(s.Labels[name]))
			}
			fmt.Fprintf(&out, "%s{%s} %s\n", m.Name, strings.Join(labels, ","), strconv.FormatFloat(s.Value, 'f', -1, 64))
		}
	}
	return out.String()
}

func quoteLabel(value string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(value) + `"`
}

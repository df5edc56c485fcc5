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

// sample is the state of one worker at a scrape.
type sample struct {
	worker.Counts

	labels   string
	failsafe bool
	traffic  *traffic.Meter
	node     noderuntime.Status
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

// formatMetrics takes members that are sorted by name.
func formatMetrics(members []*member) string {
	var samples []*sample
	for _, m := range members {
		next := &sample{Counts: m.Counts(), labels: "group=" + quoteLabel(m.group) + ",node=" + quoteLabel(string(m.Name)), node: m.Node.Status(nil)}
		next.traffic = m.traffic
		next.failsafe = next.node.Incarnation != 0 && m.Node.Current().InFailsafe()
		// A worker can be waiting for the name of another in the same process, and a duplicate series would fail the whole scrape.
		if last := len(samples) - 1; last < 0 || samples[last].labels != next.labels {
			samples = append(samples, next)
		} else if next.node.Incarnation > samples[last].node.Incarnation {
			samples[last] = next
		}
	}
	var out strings.Builder
	describe := func(name, kind, help string) {
		fmt.Fprintf(&out, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", name, help, kind)
	}
	for _, m := range metrics() {
		describe(m.name, m.kind, m.help)
		for _, s := range samples {
			fmt.Fprintf(&out, "%s{%s} %s\n", m.name, s.labels, strconv.FormatFloat(m.read(s), 'f', -1, 64))
		}
	}
	const failures = "weir_worker_handler_failures_total"
	describe(failures, "counter", "Handlers that have failed, by reason code.")
	for _, s := range samples {
		for _, reason := range slices.Sorted(maps.Keys(s.Failures)) {
			fmt.Fprintf(&out, "%s{%s,reason=%s} %d\n", failures, s.labels, quoteLabel(reason), s.Failures[reason])
		}
	}
	for _, m := range trafficMetrics() {
		describe(m.name, m.kind, m.help)
		for _, s := range samples {
			m.write(&out, s)
		}
	}
	return out.String()
}

func quoteLabel(value string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(value) + `"`
}

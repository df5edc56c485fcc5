// Package metrics describes the Prometheus metrics of servers and agents. It stores no values: each scrape reads a component's status.
package metrics

import "github.com/prometheus/client_golang/prometheus"

// family describes a metric and reads it from a status snapshot of type S.
type family[S any] struct {
	name, help string
	kind       prometheus.ValueType
	labels     []string
	read       func(s S, emit func(value float64, labels ...string))
}

func counter[S any](name, help string, read func(S) uint64) family[S] {
	return family[S]{name: name, help: help, kind: prometheus.CounterValue, read: func(s S, emit func(float64, ...string)) {
		emit(float64(read(s)))
	}}
}

func gauge[S any](name, help string, read func(S) float64) family[S] {
	return family[S]{name: name, help: help, kind: prometheus.GaugeValue, read: func(s S, emit func(float64, ...string)) {
		emit(read(s))
	}}
}

// labeled returns a metric with one value per combination of labels.
func labeled[S any](
	kind prometheus.ValueType, name, help string, labels []string, read func(S, func(float64, ...string)),
) family[S] {
	return family[S]{name: name, help: help, kind: kind, labels: labels, read: read}
}

// collector reads all families from one snapshot, so that a scrape is consistent.
type collector[S any] struct {
	snapshot func() S
	families []family[S]
	descs    []*prometheus.Desc
}

func newCollector[S any](families []family[S], snapshot func() S) *collector[S] {
	c := &collector[S]{snapshot: snapshot, families: families}
	for _, f := range families {
		c.descs = append(c.descs, prometheus.NewDesc(f.name, f.help, f.labels, nil))
	}
	return c
}

// Describe implements prometheus.Collector.
func (c *collector[S]) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector[S]) Collect(out chan<- prometheus.Metric) {
	s := c.snapshot()
	for i, f := range c.families {
		f.read(s, func(value float64, labels ...string) {
			out <- prometheus.MustNewConstMetric(c.descs[i], f.kind, value, labels...)
		})
	}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

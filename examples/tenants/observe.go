package main

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/weir-project/weir/shards"
)

// workerMetrics adds Weir's metrics to a registry.
type workerMetrics struct{}

// Describe sends nothing, which lets the series come and go.
func (workerMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (workerMetrics) Collect(out chan<- prometheus.Metric) {
	for _, m := range shards.DefaultProcess.Metrics() {
		kind := prometheus.GaugeValue
		if m.Counter {
			kind = prometheus.CounterValue
		}
		for _, s := range m.Series {
			out <- prometheus.MustNewConstMetric(prometheus.NewDesc(m.Name, m.Help, nil, s.Labels), kind, s.Value)
		}
	}
}

func newItemCounter() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "tenants_items_total", Help: "Events and periods, by step."}, []string{"kind"})
}

// traceWith gives each transaction a span, and counts its items.
func traceWith(tracer trace.Tracer, items *prometheus.CounterVec) shards.Tracer {
	return func(ctx context.Context, s *shards.Shard, t shards.Transaction) (context.Context, func(shards.Outcome)) {
		ctx, span := tracer.Start(ctx, "weir "+t.Kind, trace.WithAttributes(attribute.String("tenant", s.Name())))
		return ctx, func(o shards.Outcome) {
			if o.Idle {
				return // a span that never ends is not exported
			}
			if o.Err != nil {
				span.SetStatus(codes.Error, o.Err.Error())
			}
			items.WithLabelValues(t.Kind).Add(float64(o.Items))
			span.SetAttributes(attribute.Int("items", o.Items))
			span.End()
		}
	}
}

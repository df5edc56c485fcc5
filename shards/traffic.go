package shards

import (
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards/internal/traffic"
)

// TrafficMeter counts the requests that a worker serves and forwards; see [Config.Traffic]. The zero value is ready, and is safe for
// concurrent use. Only package service is meant to update it.
type TrafficMeter = traffic.Meter

// trafficReports connects a service's meter to its worker. It returns nil for any other worker.
func trafficReports(meter *traffic.Meter, name fsm.NodeName) func() *session.Traffic {
	if meter == nil {
		return nil
	}
	meter.SetNode(string(name))
	return meter.Report
}

// noteLapse tells a service whether its worker has lost the cluster.
func noteLapse(meter *traffic.Meter, e fence.Edge) {
	if meter != nil && (e.Reason == fence.ReasonLapsed || e.Kind == fence.EdgeOpened) {
		meter.Lapsed.Store(e.Kind != fence.EdgeOpened)
	}
}

// trafficMetric is a metric that only services have. read returns a value for each result, or a single one if there are none.
type trafficMetric struct {
	name, kind, help string
	results          []string
	read             func(*traffic.Meter) []uint64
}

func trafficMetrics() []trafficMetric {
	return []trafficMetric{
		{
			"weir_worker_requests_total", "counter", "Requests that a service has executed, by result: ok, error or canceled.",
			[]string{"ok", "error", "canceled"},
			func(m *traffic.Meter) []uint64 {
				return []uint64{m.Succeeded.Load(), m.Failed.Load(), m.Canceled.Load()}
			},
		},
		{
			"weir_worker_forwarded_requests_total", "counter", "Requests for other owners, by result: delivered, not_executed or unknown.",
			[]string{"delivered", "not_executed", "unknown"},
			func(m *traffic.Meter) []uint64 {
				return []uint64{m.Delivered.Load(), m.NotExecuted.Load(), m.Unknown.Load()}
			},
		},
		{
			"weir_worker_held_requests", "gauge", "Requests that wait for an owner.", nil,
			func(m *traffic.Meter) []uint64 { return []uint64{uint64(m.Held.Load())} },
		},
		{
			"weir_worker_streams", "gauge", "Open streams of the worker's shards.", nil,
			func(m *traffic.Meter) []uint64 { return []uint64{uint64(m.Streams.Load())} },
		},
	}
}

func (m trafficMetric) series(s *sample) (all []Series) {
	if s.traffic == nil {
		return nil
	}
	for i, value := range m.read(s.traffic) {
		series := s.series(float64(value))
		if m.results != nil {
			series.Labels["result"] = m.results[i]
		}
		all = append(all, series)
	}
	return all
}

package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
)

// sourceMetrics export the last inspection of each changefeed's PostgreSQL source.
func sourceMetrics() []family[serverStatus] {
	return []family[serverStatus]{
		slotGauge("weir_changefeed_slot_retained_bytes", "WAL that the changefeed's replication slot retains at the source.", nil,
			func(s *health.Source, emit func(float64, ...string)) { emit(float64(s.RetainedBytes)) }),
		slotGauge("weir_changefeed_slot_safe_wal_bytes",
			"WAL that the source can still write before it may invalidate the slot. Absent if there is no limit, or the slot is lost.", nil,
			func(s *health.Source, emit func(float64, ...string)) {
				if s.SafeBytes != nil {
					emit(float64(*s.SafeBytes))
				}
			}),
		slotGauge("weir_changefeed_slot_status", "1 for the slot's current wal_status or for missing, 0 for the others.", []string{"status"},
			func(s *health.Source, emit func(float64, ...string)) {
				for _, status := range []string{"reserved", "extended", "unreserved", "lost", inspection.SlotMissing} {
					emit(boolValue(status == s.WALStatus), status)
				}
			}),
		slotGauge("weir_changefeed_source_inspected_timestamp_seconds", "Unix time of the inspection that the slot's metrics come from.", nil,
			func(s *health.Source, emit func(float64, ...string)) { emit(float64(s.ObservedMS) / 1000) }),
		labeled(prometheus.GaugeValue, "weir_changefeed_source_findings",
			"Current problems with the changefeed's replication slot, publication or event triggers.",
			[]string{"changefeed", "reason", "needs_action"}, emitFindings),
	}
}

// slotGauge has samples for the changefeeds whose source has been inspected. Its first label is the changefeed.
func slotGauge(name, help string, labels []string, read func(*health.Source, func(float64, ...string))) family[serverStatus] {
	return labeled(prometheus.GaugeValue, name, help, append([]string{"changefeed"}, labels...),
		func(s serverStatus, emit func(float64, ...string)) {
			for feed, h := range s.health {
				if h.Source != nil && h.Source.ObservedMS != 0 {
					read(h.Source, func(value float64, values ...string) { emit(value, append([]string{feed}, values...)...) })
				}
			}
		})
}

// emitFindings counts findings with equal labels, because Prometheus rejects a scrape that repeats a series.
func emitFindings(s serverStatus, emit func(float64, ...string)) {
	counts := map[[3]string]float64{}
	for feed, h := range s.health {
		if h.Source == nil {
			continue
		}
		for _, f := range h.Source.Findings {
			counts[[3]string{feed, f.Reason, strconv.FormatBool(f.NeedsAction)}]++
		}
	}
	for labels, count := range counts {
		emit(count, labels[:]...)
	}
}

package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/weir-project/weir/dispatcher/changefeed/health"
)

// verificationMetrics export the stored outcome of each changefeed's verifications.
func verificationMetrics() []family[serverStatus] {
	return []family[serverStatus]{
		verificationGauge("weir_changefeed_differing_tables", "Tables whose replica differed from the source when it was last compared.",
			func(h *health.Health) (float64, bool) { return float64(h.DifferingCount), true }),
		verificationGauge("weir_changefeed_unverified_tables", "Tables that the last verification of the changefeed could not compare.",
			func(h *health.Health) (float64, bool) {
				return float64(h.Verification.NotCompared), h.Verification.FinishedMS != 0
			}),
		verificationGauge("weir_changefeed_verified_timestamp_seconds", "Unix time at which the last verification of all tables ended.",
			func(h *health.Health) (float64, bool) {
				return float64(h.Verification.FinishedMS) / 1000, h.Verification.FinishedMS != 0
			}),
		verificationGauge("weir_changefeed_verify_due_timestamp_seconds",
			"Unix time at which the next scheduled verification is due. It advances when that ends. Absent without a schedule.",
			func(h *health.Health) (float64, bool) {
				return float64(h.Verification.DueMS()) / 1000, h.Verification.EveryMS != 0
			}),
	}
}

func verificationGauge(name, help string, read func(*health.Health) (value float64, known bool)) family[serverStatus] {
	return labeled(prometheus.GaugeValue, name, help, []string{"changefeed"}, func(s serverStatus, emit func(float64, ...string)) {
		for feed, h := range s.health {
			if value, known := read(&h); known {
				emit(value, feed)
			}
		}
	})
}

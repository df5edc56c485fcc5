package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/weir-project/weir/internal/base/identity"
)

// Log returns the collector of the metrics about a process's log.
func Log(dropped func() uint64) prometheus.Collector { return newCollector(logMetrics(), dropped) }

func logMetrics() []family[uint64] {
	return []family[uint64]{
		counter("weir_log_dropped_lines_total", "Log lines that were dropped because standard error was stalled or closed.",
			func(dropped uint64) uint64 { return dropped }),
	}
}

// TLS returns the collector of the metrics about a process's certificates.
func TLS(status func() identity.Status) prometheus.Collector {
	return newCollector(tlsMetrics(), status)
}

func tlsMetrics() []family[identity.Status] {
	return []family[identity.Status]{
		gauge("weir_tls_certificate_expiry_timestamp_seconds", "Unix time at which the certificate in use, or a CA in its chain, expires.",
			func(s identity.Status) float64 { return float64(s.Expiry.Unix()) }),
		labeled(prometheus.GaugeValue, "weir_tls_peer_certificate_expiry_timestamp_seconds",
			"Unix time of the earliest expiry among the certificates of a name that are connected, or among the CAs in their chains.",
			[]string{"certificate"}, func(s identity.Status, emit func(float64, ...string)) {
				for _, e := range s.Peers {
					emit(float64(e.At.Unix()), e.Of.String())
				}
			}),
		gauge("weir_tls_reload_failed", "1 while the certificate files are unusable and the previous ones stay in use.",
			func(s identity.Status) float64 { return boolValue(s.ReloadFailed) }),
	}
}

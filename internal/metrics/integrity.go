package metrics

import "github.com/prometheus/client_golang/prometheus"

func integrityMetrics() []family[serverStatus] {
	return []family[serverStatus]{
		counter("weir_server_repairs_total", "Times that this process found its data damaged or diverged, and replaced it.",
			func(s serverStatus) uint64 { return s.disk.Repairs }),
		gauge("weir_server_state_confirmed_index", "Highest log index at which a majority of the voters had this server's state hash.",
			func(s serverStatus) float64 { return float64(s.states.Confirmed) }),
		labeled(prometheus.GaugeValue, "weir_server_state_differs", "1 for each member whose state hash differs from this server's.",
			[]string{"server"}, func(s serverStatus, emit func(float64, ...string)) {
				for id := range s.states.Differing {
					emit(1, string(id))
				}
			}),
	}
}

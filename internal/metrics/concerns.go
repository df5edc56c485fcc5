package metrics

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weir-project/weir/api/weirv1"
)

// concernsTimeout bounds the part of a scrape that waits for the agents after an election.
const concernsTimeout = 3 * time.Second

func concernMetrics() []family[serverStatus] {
	return []family[serverStatus]{
		labeled(prometheus.GaugeValue, "weir_concerns", "Current concerns, as weir status lists them. One label names the affected object.",
			[]string{"reason", "needs_action", "server", "node", "group", "changefeed"}, emitConcerns),
	}
}

// emitConcerns counts concerns with equal labels, because Prometheus rejects a scrape that repeats a series.
func emitConcerns(s serverStatus, emit func(float64, ...string)) {
	counts := map[[6]string]float64{}
	for _, c := range s.concerns {
		labels := [6]string{c.GetReason(), strconv.FormatBool(c.GetSeverity() == weirv1.Severity_SEVERITY_ACTION_REQUIRED)}
		for i, object := range []string{c.GetServer(), c.GetNode(), c.GetGroup(), c.GetChangefeed()} {
			if object != "" {
				labels[2+i] = object
				break
			}
		}
		counts[labels]++
	}
	for labels, count := range counts {
		emit(count, labels[:]...)
	}
}

package metrics

import (
	"context"
	"math"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/plane"
)

// concernsTimeout bounds the part of a scrape that waits for other servers and, after an election, for the nodes.
const concernsTimeout = 3 * time.Second

// concernsOf returns the list that the console and weir status show, so that alerts cannot disagree with them.
func concernsOf(p *plane.Plane) []*weirv1.Concern {
	ctx, cancel := context.WithTimeout(context.Background(), concernsTimeout)
	defer cancel()
	resp, err := p.API.ListConcerns(ctx, &weirv1.ListConcernsRequest{
		Read: &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE}, Limit: math.MaxInt32,
	})
	if err != nil { // a stale read fails only while the server starts or stops
		return nil
	}
	return resp.GetConcerns()
}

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

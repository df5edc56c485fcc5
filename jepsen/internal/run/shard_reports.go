package run

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
)

const (
	reportsFile = "group-reports.jsonl"
	// reportPeriod is also the timeout of a sample, so that its time says little more than when it was true.
	reportPeriod = time.Second

	fromAPI     = "GetGroup"
	fromMetrics = "metrics"
)

// groupReport is one sample of what Weir said about the group. At is CLOCK_BOOTTIME in nanoseconds.
type groupReport struct {
	At      int64  `json:"at"`
	Source  string `json:"source"`
	Health  string `json:"health"`
	Running int    `json:"running"`
	Workers int    `json:"workers"`
}

// groupSampler samples the API and the metrics of every server, as a monitor would. Network faults do not affect it.
type groupSampler struct {
	env *Environment

	mu      sync.Mutex
	reports []groupReport
}

func (s *groupSampler) run(ctx context.Context) error {
	scheme, transport := "http", &http.Transport{DialContext: s.env.control.DialContext}
	if s.env.cluster.TLS() {
		config, err := s.env.cluster.Identity(cluster.Operator).ClientConfig()
		if err != nil {
			return err
		}
		scheme, transport.TLSClientConfig = "https", config
	}
	scraper := &http.Client{Transport: transport}
	defer scraper.CloseIdleConnections()
	samplers := []task{s.repeat(s.getGroup)}
	for _, server := range s.env.cluster.Servers {
		samplers = append(samplers, s.repeat(func(ctx context.Context) (groupReport, error) {
			return scrapeGroup(ctx, scraper, scheme+"://"+s.env.cluster.MetricsAddress(server)+"/metrics")
		}))
	}
	return concurrently(ctx, samplers...)
}

// repeat drops the samples that fail, as most do during some fault. The checker requires a minimum number from each source.
func (s *groupSampler) repeat(sample func(context.Context) (groupReport, error)) task {
	return every(reportPeriod, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, reportPeriod)
		defer cancel()
		report, err := sample(ctx)
		if err != nil {
			return
		}
		report.At = history.Now()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.reports = append(s.reports, report)
	})
}

func (s *groupSampler) samples() []groupReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.reports)
}

func (s *groupSampler) getGroup(ctx context.Context) (groupReport, error) {
	response, err := weirv1.NewGroupsClient(s.env.admin).GetGroup(ctx, &weirv1.GetGroupRequest{Name: shardGroup})
	g := response.GetGroup()
	return groupReport{Source: fromAPI, Health: g.GetHealth(), Running: int(g.GetRunning()), Workers: int(g.GetWorkers())}, err
}

// scrapeGroup reads the metrics of a cluster's only group. It fails at a follower, which has none.
func scrapeGroup(ctx context.Context, scraper *http.Client, url string) (groupReport, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return groupReport{}, err
	}
	response, err := scraper.Do(request)
	if err != nil {
		return groupReport{}, err
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return groupReport{}, err
	}
	running, workers := families["weir_group_running_shards"].GetMetric(), families["weir_group_workers"].GetMetric()
	if len(running) == 0 || len(workers) == 0 {
		return groupReport{}, fmt.Errorf("%s has no metrics of a group", url)
	}
	return groupReport{
		Source: fromMetrics, Health: currentHealth(families["weir_group_health"]),
		Running: int(running[0].GetGauge().GetValue()), Workers: int(workers[0].GetGauge().GetValue()),
	}, nil
}

func currentHealth(family *dto.MetricFamily) string {
	for _, state := range family.GetMetric() {
		for _, label := range state.GetLabel() {
			if label.GetName() == "health" && state.GetGauge().GetValue() == 1 {
				return label.GetValue()
			}
		}
	}
	return ""
}

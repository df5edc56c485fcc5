package bubble

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weir-project/weir/internal/metrics"
	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/leader/grouphealth"
)

// sample asks the API and scrapes the leader's metrics. Both can block while there is no leader, so the agenda does not wait.
func (s *site) sample() {
	s.goroutines.Go(s.askAPI)
	if leader := s.Leader(); leader != nil {
		if slices.ContainsFunc(s.apps, func(a *app) bool { return a.traffic == nil }) {
			collector := metrics.Server(leader.Plane(), s.timing)
			s.goroutines.Go(func() { s.scrape(collector) })
		}
		for _, a := range s.apps {
			a.noteEvidence(leader.View())
		}
	}
}

func (s *site) askAPI() {
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	groups, err := s.admin.Groups(ctx, nil)
	if err != nil {
		return // saying nothing contradicts no record, and the checker rejects a run without reports
	}
	for _, g := range groups {
		r := availability.Report{
			Source: "ListGroups", Health: g.GetHealth(), Running: int(g.GetRunning()), Workers: int(g.GetWorkers()), NamesShards: true,
		}
		var concerns []string
		for _, c := range g.GetConcerns() {
			concerns = append(concerns, c.GetReason())
			if c.GetReason() == grouphealth.ReasonShardIsolated {
				r.Isolated = c.GetShard()
			}
		}
		if a := s.resizable(g.GetName()); a != nil && a.traffic == nil {
			r.Running, err = a.workingKeys(ctx)
		}
		if err != nil {
			return
		}
		s.report(g.GetName(), r, concerns)
	}
}

// groupMetrics drops the other metrics before a registry spends time on checking and sorting them.
type groupMetrics struct{ all prometheus.Collector }

func (groupMetrics) Describe(chan<- *prometheus.Desc) {}

func (g groupMetrics) Collect(out chan<- prometheus.Metric) {
	all := make(chan prometheus.Metric, 256)
	go func() {
		defer close(all)
		g.all.Collect(all)
	}()
	for metric := range all {
		if strings.Contains(metric.Desc().String(), `"weir_group_`) {
			out <- metric
		}
	}
}

func (s *site) scrape(collector prometheus.Collector) {
	began := s.now()
	registry := prometheus.NewRegistry()
	registry.MustRegister(groupMetrics{collector})
	families, err := registry.Gather()
	if err != nil {
		s.t.Errorf("scrape the leader's metrics: %v", err)
	}
	if s.now()-began > time.Second { // the values are from some unknown instant of the scrape
		return
	}
	reports := map[string]availability.Report{}
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			labels := map[string]string{}
			for _, pair := range metric.GetLabel() {
				labels[pair.GetName()] = pair.GetValue()
			}
			r, value := reports[labels["group"]], int(metric.GetGauge().GetValue())
			switch name := family.GetName(); {
			case name == "weir_group_running_shards":
				r.Running = value
			case name == "weir_group_workers":
				r.Workers = value
			case name == "weir_group_health" && value == 1:
				r.Health = labels["health"]
			}
			r.Source = "metrics"
			reports[labels["group"]] = r
		}
	}
	for group, r := range reports {
		if s.resizable(group) == nil { // the metrics do not say how many keys the running shards have
			s.report(group, r, nil)
		}
	}
}

// report records a sample, and traces it if it differs from the last one.
func (s *site) report(group string, r availability.Report, concerns []string) {
	r.At = s.now()
	said := fmt.Sprintf("%s, %d running, %d workers %s", r.Health, r.Running, r.Workers, strings.Join(concerns, " "))
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.apps {
		if a.name != group {
			continue
		}
		a.reports = append(a.reports, r)
		if a.lastSaid[r.Source] != said {
			a.lastSaid[r.Source] = said
			s.notes = append(s.notes, note{r.At, group, "    " + r.Source + ": " + said})
		}
	}
}

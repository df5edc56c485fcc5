package metrics

import (
	"context"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weir-project/weir/internal/plane"
	"github.com/weir-project/weir/leader"
	"github.com/weir-project/weir/leader/grouphealth"
)

// addGroups adds the health of each group, and the concerns that the console and weir status show, to the leader's status. It removes the
// workers from the leases: the alerts on those are meant for agents, and autoscaled workers would add a time series with every new name.
func (s *serverStatus) addGroups(p *plane.Plane) {
	s.rejections = map[[2]string]uint64{}
	p.API.EachRejectionCount(func(group, reason string, count uint64) { s.rejections[[2]string{group, reason}] = count })
	view, _, ok := p.Node.Local()
	if !ok || !s.leading {
		return
	}
	s.leases = slices.DeleteFunc(s.leases, func(l leader.LeaseInfo) bool {
		n, _ := view.Node(l.Node)
		return n.Group != ""
	})
	s.missingGroups = p.API.MissingGroups(view)
	s.groups, s.concerns, _ = p.API.Observe(context.Background(), view, concernsTimeout) // it fails only if its context ends
}

func groupMetrics() []family[serverStatus] {
	type health = grouphealth.Health
	return []family[serverStatus]{
		groupGauge("weir_group_shards", "Shards of the group.", func(h *health) int { return h.Shards }),
		groupGauge("weir_group_running_shards", "Shards that are working: running on a worker that the leader hears.", func(h *health) int { return h.Running }),
		groupGauge("weir_group_parked_shards", "Shards that are stopped until they are resumed.", func(h *health) int { return h.Parked }),
		groupGauge("weir_group_failing_shards", "Shards that do not work because they keep failing or killing their workers.", func(h *health) int { return h.Failing }),
		groupGauge("weir_group_unowned_shards", "Other shards without a working owner, apart from brief handovers.",
			func(h *health) int { return h.Unowned }),
		groupGauge("weir_group_stalled_shards", "Other shards whose owner reports a stall.", func(h *health) int { return h.Stalled }),
		groupGauge("weir_group_workers", "Live workers of the group that the leader hears.", func(h *health) int { return h.Workers }),
		groupLagGauge("weir_group_lag_seconds", "Highest lag of a shard, as the application measures it. Absent if no worker reports one.",
			func(l *grouphealth.Lag) uint64 { return l.LagMS }),
		groupLagGauge("weir_group_lag_limit_seconds", "Lag beyond which that shard is stalled.", func(l *grouphealth.Lag) uint64 { return l.LimitMS }),
		groupGauge("weir_group_problem_shards", "Shards that fail, restart, stall, are isolated, or were parked by an error.",
			func(h *health) int { return h.Troubled }),
		groupGauge("weir_group_tolerated_problem_shards", "Number of such shards up to which the group requires no action.",
			func(h *health) int { return h.Tolerated }),
		labeled(prometheus.GaugeValue, "weir_group_shard_problem", "1 for each of the ten such shards of a group whose problems began last.",
			[]string{"group", "shard", "reason"}, emitShardProblems),
		labeled(prometheus.GaugeValue, "weir_group_shard_lag_seconds", "The ten highest lags among a group's shards, unless they are 0.",
			[]string{"group", "shard"}, emitShardLags),
		labeled(prometheus.GaugeValue, "weir_group_watermark", "The number that every shard has reached. Absent until each has reported one.",
			[]string{"group"}, emitGroupWatermarks),
		groupBarrierMetric(prometheus.CounterValue, "weir_group_barriers_total", "Barriers that the group has opened. Absent until the first.",
			func(b *grouphealth.Barriers) (float64, bool) { return float64(b.Opened), true }),
		groupBarrierMetric(prometheus.GaugeValue, "weir_group_barrier_open_seconds", "Age of the group's open barrier, or 0.",
			func(b *grouphealth.Barriers) (float64, bool) { return float64(b.OpenMS) / 1000, true }),
		groupBarrierMetric(prometheus.GaugeValue, "weir_group_barrier_missing_shards", "Shards that have yet to arrive at the open barrier.",
			func(b *grouphealth.Barriers) (float64, bool) { return float64(b.Missing), true }),
		groupBarrierMetric(prometheus.GaugeValue, "weir_group_barrier_completed_age_seconds",
			"Time since a barrier last completed, apart from the interval's checkpoints. Absent if none of the group's last 256 has.", completedAge),
		groupBarrierMetric(prometheus.GaugeValue, "weir_group_checkpoint_overdue_seconds", "For how long a checkpoint has been overdue, or 0.",
			func(b *grouphealth.Barriers) (float64, bool) { return float64(b.CheckpointOverdueMS) / 1000, true }),
		labeled(prometheus.GaugeValue, "weir_group_health", "1 for the group's current health state, 0 for the others.",
			[]string{"group", "health"}, emitGroupHealth),
		labeled(prometheus.GaugeValue, "weir_group_concern", "Present for each concern of the group: 1 if it requires action, 0 for a warning.",
			[]string{"group", "reason"}, emitGroupConcerns),
		labeled(prometheus.GaugeValue, "weir_group_idle_workers", "Live workers without a shard: no_group, paused, draining, labels or standby.",
			[]string{"group", "reason"}, emitIdleWorkers),
		labeled(prometheus.CounterValue, "weir_group_rejections_total", "Attempts of workers that this server has rejected. Agents and unknown groups have no group.",
			[]string{"group", "reason"}, emitRejections),
	}
}

func groupGauge(name, help string, read func(*grouphealth.Health) int) family[serverStatus] {
	return labeled(prometheus.GaugeValue, name, help, []string{"group"}, func(s serverStatus, emit func(float64, ...string)) {
		for group, h := range s.groups {
			emit(float64(read(&h)), group)
		}
	})
}

func groupLagGauge(name, help string, readMS func(*grouphealth.Lag) uint64) family[serverStatus] {
	return labeled(prometheus.GaugeValue, name, help, []string{"group"}, func(s serverStatus, emit func(float64, ...string)) {
		for group, h := range s.groups {
			if h.Lag != nil {
				emit(float64(readMS(h.Lag))/1000, group)
			}
		}
	})
}

func groupBarrierMetric(kind prometheus.ValueType, name, help string, read func(*grouphealth.Barriers) (float64, bool)) family[serverStatus] {
	return labeled(kind, name, help, []string{"group"}, func(s serverStatus, emit func(float64, ...string)) {
		for group, h := range s.groups {
			if h.Barriers == nil {
				continue
			}
			if value, known := read(h.Barriers); known {
				emit(value, group)
			}
		}
	})
}

func completedAge(b *grouphealth.Barriers) (float64, bool) {
	if b.SinceCompletedMS == nil {
		return 0, false
	}
	return float64(*b.SinceCompletedMS) / 1000, true
}

func emitShardProblems(s serverStatus, emit func(float64, ...string)) {
	for group, h := range s.groups {
		for _, t := range h.Worst {
			emit(1, group, t.Shard, t.Reason)
		}
	}
}

func emitShardLags(s serverStatus, emit func(float64, ...string)) {
	for group, h := range s.groups {
		for _, l := range h.HighestLags {
			emit(float64(l.LagMS)/1000, group, l.Shard)
		}
	}
}

func emitGroupWatermarks(s serverStatus, emit func(float64, ...string)) {
	for group, h := range s.groups {
		if h.Watermark > 0 {
			emit(float64(h.Watermark), group)
		}
	}
}

func emitGroupHealth(s serverStatus, emit func(float64, ...string)) {
	for group, h := range s.groups {
		for _, state := range grouphealth.States() {
			emit(boolValue(state == h.State), group, string(state))
		}
	}
}

// groupsAndMissing includes the names that have workers but no group.
func (s *serverStatus) groupsAndMissing() map[string]grouphealth.Health {
	all := map[string]grouphealth.Health{}
	maps.Copy(all, s.groups)
	maps.Copy(all, s.missingGroups)
	return all
}

func emitGroupConcerns(s serverStatus, emit func(float64, ...string)) {
	for group, h := range s.groupsAndMissing() {
		for _, f := range h.Concerns {
			emit(boolValue(f.NeedsAction), group, f.Reason)
		}
	}
}

func emitIdleWorkers(s serverStatus, emit func(float64, ...string)) {
	for group, h := range s.groupsAndMissing() {
		for reason, count := range h.Idle {
			emit(float64(count), group, reason)
		}
	}
}

func emitRejections(s serverStatus, emit func(float64, ...string)) {
	for labels, count := range s.rejections {
		emit(float64(count), labels[:]...)
	}
}

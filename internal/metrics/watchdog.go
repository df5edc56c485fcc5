package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/weir-project/weir/raftnode"
)

func diskMetrics() []family[serverStatus] {
	return []family[serverStatus]{
		gauge("weir_server_disk_free_bytes", "Free space on the file system of the data directory.",
			func(s serverStatus) float64 { return float64(s.disk.FreeBytes) }),
		gauge("weir_server_disk_required_bytes", "Free space below which this server is low on space.",
			func(s serverStatus) float64 { return float64(s.disk.RequiredBytes) }),
		gauge("weir_server_disk_reserved_bytes", "Size of the reserve file; 0 once it is released.",
			func(s serverStatus) float64 { return float64(s.disk.ReservedBytes) }),
		gauge("weir_server_disk_low", "1 while this server is low on space.", func(s serverStatus) float64 { return boolValue(s.disk.Low) }),
		gauge("weir_server_disk_full", "1 while a write is waiting for space.", func(s serverStatus) float64 { return boolValue(s.disk.Full) }),
		gauge("weir_server_snapshot_running_seconds", "Age of the snapshot being written; 0 if there is none.",
			func(s serverStatus) float64 { return s.disk.SnapshotRunning.Seconds() }),
		counter("weir_server_snapshot_failures_total", "Snapshots that could not be written or received.",
			func(s serverStatus) uint64 { return s.disk.SnapshotFailures }),
		gauge("weir_server_entries_since_snapshot", "Log entries after the newest snapshot.",
			func(s serverStatus) float64 { return float64(s.disk.EntriesSinceSnapshot) }),
	}
}

func followerMetrics() []family[serverStatus] {
	follower := func(name, help string, read func(raftnode.FollowerLag) float64) family[serverStatus] {
		return labeled(prometheus.GaugeValue, name, help, []string{"server"}, func(s serverStatus, emit func(float64, ...string)) {
			for _, f := range s.followers {
				emit(read(f), string(f.ID))
			}
		})
	}
	return []family[serverStatus]{
		follower("weir_leader_follower_entries_behind", "Log entries that a follower has not acknowledged.",
			func(f raftnode.FollowerLag) float64 { return float64(f.Entries) }),
		follower("weir_leader_follower_lagging", "1 while a follower lacks entries that are at least 5 seconds old.",
			func(f raftnode.FollowerLag) float64 { return boolValue(f.Lagging) }),
	}
}

// serverCollector exports all metrics of a server from one status.
func serverCollector(status func() serverStatus) prometheus.Collector {
	families := newCollector(serverMetrics(), status)
	return &latencyCollector{
		families: families,
		desc:     prometheus.NewDesc("weir_server_disk_write_seconds", "Latency of synced writes to the Raft log, term and vote.", nil, nil),
	}
}

// latencyCollector adds the write latency histogram to the single-valued metrics.
type latencyCollector struct {
	families *collector[serverStatus]
	desc     *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (c *latencyCollector) Describe(out chan<- *prometheus.Desc) {
	c.families.Describe(out)
	out <- c.desc
}

// Collect implements prometheus.Collector.
func (c *latencyCollector) Collect(out chan<- prometheus.Metric) {
	s, families := c.families.snapshot(), *c.families
	families.snapshot = func() serverStatus { return s }
	families.Collect(out)
	h := s.disk.Writes
	buckets := make(map[float64]uint64, len(h.Buckets))
	for bound, count := range h.Buckets {
		buckets[bound.Seconds()] = count
	}
	out <- prometheus.MustNewConstHistogram(c.desc, h.Count, h.Sum.Seconds(), buckets)
}

package metrics

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/plane"
	"github.com/weir-project/weir/leader"
	"github.com/weir-project/weir/leader/grouphealth"
	"github.com/weir-project/weir/raftnode"
)

// serverStatus is a snapshot of a server's status. Leader-only fields are empty on followers.
type serverStatus struct {
	leading, contact bool
	term, applied    uint64
	contactAge       time.Duration
	timing           fence.Timing
	counters         leader.Counters
	leases           []leader.LeaseInfo
	watermarks       []leader.WatermarkInfo
	health           map[string]health.Health // by changefeed
	groups           map[string]grouphealth.Health
	missingGroups    map[string]grouphealth.Health
	rejections       map[[2]string]uint64 // by group and reason
	concerns         []*weirv1.Concern
	disk             raftnode.DiskStatus
	followers        []raftnode.FollowerLag
	states           raftnode.StateComparison
}

// Server returns the collector of a server's metrics. The simulation scrapes it without a socket.
func Server(p *plane.Plane, timing fence.Timing) prometheus.Collector {
	return serverCollector(func() serverStatus { return statusOf(p, timing) })
}

func statusOf(p *plane.Plane, timing fence.Timing) serverStatus {
	l := p.Node.Leadership()
	s := serverStatus{
		leading: l.Leading, term: l.Term, applied: p.Node.AppliedIndex(), timing: timing, counters: p.Leader.Counters(),
		leases: p.Leader.Leases(), watermarks: p.Leader.Watermarks(), health: p.Leader.AllHealth(),
		disk: p.Node.Disk(), followers: p.Node.FollowerLags(), states: p.Node.StateComparison(),
	}
	s.contact, s.contactAge = p.Node.Contact()
	s.addGroups(p)
	return s
}

// serverMetrics lists a server's metrics. docs/operate/troubleshooting.md suggests alerts.
func serverMetrics() []family[serverStatus] {
	return slices.Concat(replicaMetrics(), diskMetrics(), followerMetrics(), leaderLeaseMetrics(), leaderWorkMetrics(), leaderViewMetrics(),
		healthMetrics(), copyMetrics(), sourceMetrics(), verificationMetrics(), integrityMetrics(), groupMetrics(), concernMetrics())
}

func replicaMetrics() []family[serverStatus] {
	return []family[serverStatus]{
		gauge("weir_server_leading", "1 while this server leads.", func(s serverStatus) float64 { return boolValue(s.leading) }),
		gauge("weir_server_term", "Current Raft term.", func(s serverStatus) float64 { return float64(s.term) }),
		gauge("weir_server_applied_index", "Index of the last applied log entry.", func(s serverStatus) float64 { return float64(s.applied) }),
		gauge("weir_server_in_contact", "1 while this server leads or is in contact with a leader; at 0 it serves only stale reads.",
			func(s serverStatus) float64 { return boolValue(s.contact) }),
		gauge("weir_server_contact_age_seconds", "Time since the last contact with a leader.",
			func(s serverStatus) float64 { return s.contactAge.Seconds() }),
		gauge("weir_lease_failover_bound_seconds", "Upper bound on the time from losing a node to its expiry, under a stable leader.",
			func(s serverStatus) float64 { return s.timing.FailoverWithin(clock.BootRaw, clock.BootRaw).Seconds() }),
		labeled(prometheus.GaugeValue, "weir_lease_overlap_bound_seconds",
			"Upper bound on how long a previous owner can write to an unfenced sink after reassignment, at the stated clock drift and at 10%.",
			[]string{"clocks"}, func(s serverStatus, emit func(float64, ...string)) {
				emit(s.timing.Overlap(clock.BootRaw, clock.BootRaw, clock.BootRaw.Drift()).Seconds(), "as_stated")
				emit(s.timing.Overlap(clock.BootRaw, clock.BootRaw, clock.WorstDrift).Seconds(), "off_by_a_tenth")
			}),
	}
}

// leaderCounter returns a counter of this server's activity as leader.
func leaderCounter(name, help string, read func(c *leader.Counters) uint64) family[serverStatus] {
	return counter(name, help, func(s serverStatus) uint64 { return read(&s.counters) })
}

// pair is a counter with two outcomes.
func pair(name, help, label string, outcomes [2]string, read func(c *leader.Counters) [2]uint64) family[serverStatus] {
	return labeled(prometheus.CounterValue, name, help, []string{label}, func(s serverStatus, emit func(float64, ...string)) {
		for i, n := range read(&s.counters) {
			emit(float64(n), outcomes[i])
		}
	})
}

func leaderLeaseMetrics() []family[serverStatus] {
	type counts = leader.Counters
	return []family[serverStatus]{
		leaderCounter("weir_leader_terms_total", "Terms in which this server was leader.", func(c *counts) uint64 { return c.Terms }),
		leaderCounter("weir_leader_step_downs_total", "Step-downs requested because ticks did not commit.",
			func(c *counts) uint64 { return c.StepDowns }),
		pair("weir_leader_ticks_total", "Ticks proposed: applied, or lost (failed or outcome unknown).", "outcome",
			[2]string{"applied", "lost"}, func(c *counts) [2]uint64 { return [2]uint64{c.Ticks, c.TicksLost} }),
		leaderCounter("weir_leader_acks_total", "Heartbeats acknowledged.", func(c *counts) uint64 { return c.Acks }),
		leaderCounter("weir_leader_names_refused_total", "Lease renewals rejected because the incarnation had ended.",
			func(c *counts) uint64 { return c.RefusedNames }),
		leaderCounter("weir_leader_heartbeats_silenced_total",
			"Heartbeats that renewed no lease because the node was closed or idle for too long.",
			func(c *counts) uint64 { return c.Silenced }),
		pair("weir_leader_sessions_total", "Node sessions served or rejected.", "outcome",
			[2]string{"served", "refused"}, func(c *counts) [2]uint64 { return [2]uint64{c.Sessions, c.RefusedSessions} }),
		pair("weir_leader_expiries_total", "Node expiries applied, or rejected because of a newer heartbeat.", "outcome",
			[2]string{"applied", "refused"}, func(c *counts) [2]uint64 { return [2]uint64{c.Expiries, c.ExpiriesRefused} }),
		labeled(prometheus.GaugeValue, "weir_leader_expiry_margin_min_seconds",
			"Minimum time by which a node's silence exceeded its lease when it was expired.", nil,
			func(s serverStatus, emit func(float64, ...string)) {
				if s.counters.Expiries > 0 {
					emit(s.counters.SmallestExpiryMargin.Seconds())
				}
			}),
	}
}

func leaderWorkMetrics() []family[serverStatus] {
	type counts = leader.Counters
	return []family[serverStatus]{
		leaderCounter("weir_leader_orders_total", "Orders sent to nodes, including retransmissions.", func(c *counts) uint64 { return c.Orders }),
		leaderCounter("weir_leader_strays_total", "Stop orders for orphan placements.", func(c *counts) uint64 { return c.Strays }),
		leaderCounter("weir_leader_lists_asked_total", "Placement lists requested from nodes that disagreed with the state for too long.",
			func(c *counts) uint64 { return c.ListsAsked }),
		pair("weir_leader_reports_total", "Placement reports: logged, or answered without a log entry.", "way",
			[2]string{"logged", "answered"}, func(c *counts) [2]uint64 { return [2]uint64{c.Reports, c.ReportsDeduplicated} }),
		pair("weir_leader_event_reports_total", "Barrier reports: logged, or answered without a log entry.", "way",
			[2]string{"logged", "answered"}, func(c *counts) [2]uint64 {
				return [2]uint64{c.BarrierReports, c.BarrierReportsDeduplicated}
			}),
		leaderCounter("weir_leader_events_asked_total", "Requests to nodes to retransmit barrier reports.",
			func(c *counts) uint64 { return c.BarriersAsked }),
		pair("weir_leader_plans_total", "Scheduler commands accepted or rejected.", "outcome",
			[2]string{"accepted", "refused"}, func(c *counts) [2]uint64 { return [2]uint64{c.Planned, c.PlansRefused} }),
		pair("weir_leader_checkpoints_total", "Watermark advances applied, or rejected as outdated.", "outcome",
			[2]string{"applied", "refused"}, func(c *counts) [2]uint64 { return [2]uint64{c.Checkpoints, c.CheckpointsRefused} }),
		leaderCounter("weir_leader_drained_total", "Drains confirmed.", func(c *counts) uint64 { return c.Drained }),
	}
}

func leaderViewMetrics() []family[serverStatus] {
	node := func(name, help string, read func(l *leader.LeaseInfo) (float64, bool)) family[serverStatus] {
		return labeled(prometheus.GaugeValue, name, help, []string{"node"}, func(s serverStatus, emit func(float64, ...string)) {
			for i := range s.leases {
				if v, ok := read(&s.leases[i]); ok {
					emit(v, string(s.leases[i].Node))
				}
			}
		})
	}
	return []family[serverStatus]{
		node("weir_leader_node_heard_age_seconds", "Time since the leader received a node's last heartbeat.",
			func(l *leader.LeaseInfo) (float64, bool) { return l.HeardAge.Seconds(), l.Heard }),
		node("weir_leader_node_expires_in_seconds", "Time until a node can be expired unless it sends a heartbeat.",
			func(l *leader.LeaseInfo) (float64, bool) { return l.ExpiresIn.Seconds(), true }),
		node("weir_leader_node_gate_open", "1 if the node's last heartbeat reported that it may write.",
			func(l *leader.LeaseInfo) (float64, bool) { return boolValue(l.GateOpen), l.Heard }),
		labeled(prometheus.GaugeValue, "weir_changefeed_watermark", "Position up to which all changes have reached the sink, in source units.",
			[]string{"changefeed"}, func(s serverStatus, emit func(float64, ...string)) {
				for _, w := range s.watermarks {
					emit(float64(w.Watermark.TS), w.Changefeed)
				}
			}),
		labeled(prometheus.GaugeValue, "weir_changefeed_watermark_still_seconds", "Time since this leader last saw the watermark advance.",
			[]string{"changefeed", "held_by"}, func(s serverStatus, emit func(float64, ...string)) {
				for _, w := range s.watermarks {
					emit(w.Still.Seconds(), w.Changefeed, w.Holder.Kind.String())
				}
			}),
	}
}

func healthMetrics() []family[serverStatus] {
	return []family[serverStatus]{
		labeled(prometheus.GaugeValue, "weir_changefeed_health", "1 for the changefeed's current health state, 0 for the others.",
			[]string{"changefeed", "health"}, func(s serverStatus, emit func(float64, ...string)) {
				for feed, h := range s.health {
					for state := health.OK; state <= health.Degraded; state++ {
						emit(boolValue(state == h.State), feed, state.String())
					}
				}
			}),
		labeled(prometheus.GaugeValue, "weir_changefeed_health_since_timestamp_seconds",
			"Unix time at which the current health state began; the labels give the state and its reason code.",
			[]string{"changefeed", "health", "reason"}, func(s serverStatus, emit func(float64, ...string)) {
				for feed, h := range s.health {
					emit(float64(h.SinceMS)/1000, feed, h.State.String(), h.Reason)
				}
			}),
		labeled(prometheus.GaugeValue, "weir_changefeed_lag_seconds",
			"How far the slowest dispatcher is behind the source. It is 0 while the source is idle and grows unless health is ok or degraded.",
			[]string{"changefeed"}, func(s serverStatus, emit func(float64, ...string)) {
				for feed, h := range s.health {
					if h.LagMS >= 0 {
						emit(float64(h.LagMS)/1000, feed)
					}
				}
			}),
		labeled(prometheus.GaugeValue, "weir_changefeed_suspect_nodes", "1 for each node that cannot run the changefeed although others can.",
			[]string{"changefeed", "node", "reason"}, emitSuspectNodes),
		labeled(prometheus.GaugeValue, "weir_changefeed_skipped_tables", "Tables whose changes are discarded until they are copied again.",
			[]string{"changefeed"}, func(s serverStatus, emit func(float64, ...string)) {
				for feed, h := range s.health {
					emit(float64(h.SkippedCount), feed)
				}
			}),
	}
}

func copyMetrics() []family[serverStatus] {
	copies := func(name, help string, read func(c health.Copy) (float64, bool)) family[serverStatus] {
		return labeled(prometheus.GaugeValue, name, help, []string{"changefeed", "schema", "table"},
			func(s serverStatus, emit func(float64, ...string)) {
				for feed, h := range s.health {
					for _, c := range h.Copies {
						if v, known := read(c); known {
							emit(v, feed, c.Table.Schema, c.Table.Name)
						}
					}
				}
			})
	}
	return []family[serverStatus]{
		copies("weir_changefeed_copy_rows", "Rows copied so far, for up to 100 running copies per changefeed.",
			func(c health.Copy) (float64, bool) { return float64(c.Rows), true }),
		copies("weir_changefeed_copy_estimated_rows", "Estimated final number of rows of a running copy.",
			func(c health.Copy) (float64, bool) { return float64(c.Total), c.Total > 0 }),
		copies("weir_changefeed_copy_eta_seconds", "Estimated remaining time of a running copy.",
			func(c health.Copy) (float64, bool) { return float64(c.ETAMS) / 1000, c.ETAMS > 0 }),
	}
}

func emitSuspectNodes(s serverStatus, emit func(float64, ...string)) {
	for feed, h := range s.health {
		for _, n := range h.Suspects {
			emit(1, feed, string(n.Node), n.Reason)
		}
	}
}

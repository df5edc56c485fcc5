package serve

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weir-project/weir/dispatcher/control"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/health"
	"github.com/weir-project/weir/raftnode"
)

// serverStatus is one look at a server. What only a leader knows is empty on the others.
type serverStatus struct {
	leading, contact bool
	term, applied    uint64
	contactAge       time.Duration
	timing           fence.Timing
	counters         control.Counters
	leases           []control.LeaseInfo
	watermarks       []control.WatermarkInfo
	health           map[string]health.Health // by changefeed
	disk             raftnode.DiskStatus
	followers        []raftnode.FollowerLag
}

// status looks at the parts of the server.
func (p *Plane) status() serverStatus {
	l := p.Node.Leadership()
	s := serverStatus{
		leading: l.Leading, term: l.Term, applied: p.Node.AppliedIndex(), timing: p.timing, counters: p.Leader.Counters(),
		leases: p.Leader.Leases(), watermarks: p.Leader.Watermarks(), health: p.Leader.AllHealth(),
		disk: p.Node.Disk(), followers: p.Node.FollowerLags(),
	}
	s.contact, s.contactAge = p.Node.Contact()
	return s
}

// serverMetrics are the figures of a server's own status. Each is explained in docs/runbook.md.
func serverMetrics() []family[serverStatus] {
	return slices.Concat(replicaMetrics(), diskMetrics(), followerMetrics(), leaderLeaseMetrics(), leaderWorkMetrics(), leaderViewMetrics(), healthMetrics())
}

func replicaMetrics() []family[serverStatus] {
	return []family[serverStatus]{
		gauge("weir_server_leading", "1 while this server leads.", func(s serverStatus) float64 { return truth(s.leading) }),
		gauge("weir_server_term", "Term of Raft that this server is in.", func(s serverStatus) float64 { return float64(s.term) }),
		gauge("weir_server_applied_index", "Newest log entry that has been applied here.", func(s serverStatus) float64 { return float64(s.applied) }),
		gauge("weir_server_in_contact", "1 while this server is in contact with a leader, or leads; without it answers nothing but stale reads.",
			func(s serverStatus) float64 { return truth(s.contact) }),
		gauge("weir_server_contact_age_seconds", "Time since the last sign of a leader.", func(s serverStatus) float64 { return s.contactAge.Seconds() }),
		gauge("weir_lease_failover_bound_seconds", "Longest time from the loss of a node to the log entry that gives its work away, while the leader stays.",
			func(s serverStatus) float64 { return s.timing.FailoverWithin(clock.BootRaw, clock.BootRaw).Seconds() }),
		several(prometheus.GaugeValue, "weir_lease_overlap_bound_seconds",
			"Longest time for which an old owner could go on at a sink that checks no tokens after its work was given away: with clocks as they are stated, and with clocks that err by a tenth.",
			[]string{"clocks"}, func(s serverStatus, emit func(float64, ...string)) {
				emit(s.timing.Overlap(clock.BootRaw, clock.BootRaw, clock.BootRaw.Drift()).Seconds(), "as_stated")
				emit(s.timing.Overlap(clock.BootRaw, clock.BootRaw, clock.WorstDrift).Seconds(), "off_by_a_tenth")
			}),
	}
}

// ofLeader is a counter of what this server has done while it led.
func ofLeader(name, help string, read func(c *control.Counters) uint64) family[serverStatus] {
	return counter(name, help, func(s serverStatus) uint64 { return read(&s.counters) })
}

// pair is a counter with two outcomes.
func pair(name, help, label string, outcomes [2]string, read func(c *control.Counters) [2]uint64) family[serverStatus] {
	return several(prometheus.CounterValue, name, help, []string{label}, func(s serverStatus, emit func(float64, ...string)) {
		for i, n := range read(&s.counters) {
			emit(float64(n), outcomes[i])
		}
	})
}

func leaderLeaseMetrics() []family[serverStatus] {
	type counts = control.Counters
	return []family[serverStatus]{
		ofLeader("weir_leader_terms_total", "Terms in which this server led: elections that it won.", func(c *counts) uint64 { return c.Terms }),
		ofLeader("weir_leader_step_downs_total", "Times this server asked to give leadership up since its ticks did not commit.",
			func(c *counts) uint64 { return c.StepDowns }),
		pair("weir_leader_ticks_total", "Ticks that were applied, and those that were not or may not have been.", "outcome",
			[2]string{"applied", "lost"}, func(c *counts) [2]uint64 { return [2]uint64{c.Ticks, c.TicksLost} }),
		ofLeader("weir_leader_acks_total", "Heartbeats that were acknowledged.", func(c *counts) uint64 { return c.Acks }),
		ofLeader("weir_leader_names_refused_total", "Names in ticks that the state refused: incarnations that had ended.",
			func(c *counts) uint64 { return c.RefusedNames }),
		ofLeader("weir_leader_heartbeats_silenced_total", "Heartbeats of nodes that are no longer named: closed or idle for too long.",
			func(c *counts) uint64 { return c.Silenced }),
		pair("weir_leader_sessions_total", "Sessions of nodes that were served, and refused at once.", "outcome",
			[2]string{"served", "refused"}, func(c *counts) [2]uint64 { return [2]uint64{c.Sessions, c.RefusedSessions} }),
		pair("weir_leader_expiries_total", "Nodes whose work was given away, and expiries that lost against a newer sign of life.", "outcome",
			[2]string{"applied", "refused"}, func(c *counts) [2]uint64 { return [2]uint64{c.Expiries, c.ExpiriesRefused} }),
		gauge("weir_leader_expiries_held", "Nodes that are overdue and held back, since too many are at once.",
			func(s serverStatus) float64 { return float64(s.counters.HeldExpiries) }),
		several(prometheus.GaugeValue, "weir_leader_expiry_margin_min_seconds",
			"Least time by which a node had been silent for longer than its lease when its work was given away.", nil,
			func(s serverStatus, emit func(float64, ...string)) {
				if s.counters.Expiries > 0 {
					emit(s.counters.SmallestExpiryMargin.Seconds())
				}
			}),
	}
}

func leaderWorkMetrics() []family[serverStatus] {
	type counts = control.Counters
	return []family[serverStatus]{
		ofLeader("weir_leader_orders_total", "Orders that were sent to nodes, repetitions included.", func(c *counts) uint64 { return c.Orders }),
		ofLeader("weir_leader_strays_total", "Stops of placements that the state does not have.", func(c *counts) uint64 { return c.Strays }),
		ofLeader("weir_leader_lists_asked_total", "Nodes asked for what they hold since it differed from the state for too long.",
			func(c *counts) uint64 { return c.ListsAsked }),
		pair("weir_leader_reports_total", "Reports of nodes that went into the log, and that were answered without.", "way",
			[2]string{"logged", "answered"}, func(c *counts) [2]uint64 { return [2]uint64{c.Reports, c.ReportsDeduplicated} }),
		pair("weir_leader_event_reports_total", "Words of nodes about events that went into the log, and that were answered without.", "way",
			[2]string{"logged", "answered"}, func(c *counts) [2]uint64 {
				return [2]uint64{c.BarrierReports, c.BarrierReportsDeduplicated}
			}),
		ofLeader("weir_leader_events_asked_total", "Nodes asked again for whom an event waits.", func(c *counts) uint64 { return c.BarriersAsked }),
		pair("weir_leader_plans_total", "Commands of the scheduler that were accepted, and refused.", "outcome",
			[2]string{"accepted", "refused"}, func(c *counts) [2]uint64 { return [2]uint64{c.Planned, c.PlansRefused} }),
		pair("weir_leader_checkpoints_total", "Watermarks that were raised, and those overtaken on their way into the log.", "outcome",
			[2]string{"applied", "refused"}, func(c *counts) [2]uint64 { return [2]uint64{c.Checkpoints, c.CheckpointsRefused} }),
		ofLeader("weir_leader_drained_total", "Drains that were confirmed.", func(c *counts) uint64 { return c.Drained }),
	}
}

func leaderViewMetrics() []family[serverStatus] {
	node := func(name, help string, read func(l *control.LeaseInfo) (float64, bool)) family[serverStatus] {
		return several(prometheus.GaugeValue, name, help, []string{"node"}, func(s serverStatus, emit func(float64, ...string)) {
			for i := range s.leases {
				if v, ok := read(&s.leases[i]); ok {
					emit(v, string(s.leases[i].Node))
				}
			}
		})
	}
	return []family[serverStatus]{
		node("weir_leader_node_heard_age_seconds", "Time since a node's last heartbeat; the leader alone knows it.",
			func(l *control.LeaseInfo) (float64, bool) { return l.HeardAge.Seconds(), l.Heard }),
		node("weir_leader_node_expires_in_seconds", "Time after which a node's work may be given away unless it is heard.",
			func(l *control.LeaseInfo) (float64, bool) { return l.ExpiresIn.Seconds(), true }),
		node("weir_leader_node_gate_open", "1 if the node may write, by its newest heartbeat.",
			func(l *control.LeaseInfo) (float64, bool) { return truth(l.GateOpen), l.Heard }),
		several(prometheus.GaugeValue, "weir_changefeed_watermark", "Position up to which everything of a changefeed is downstream, in the source's units.",
			[]string{"changefeed"}, func(s serverStatus, emit func(float64, ...string)) {
				for _, w := range s.watermarks {
					emit(float64(w.Watermark.TS), w.Changefeed)
				}
			}),
		several(prometheus.GaugeValue, "weir_changefeed_watermark_still_seconds", "Time since the watermark was last seen to rise, under this leader.",
			[]string{"changefeed", "held_by"}, func(s serverStatus, emit func(float64, ...string)) {
				for _, w := range s.watermarks {
					emit(w.Still.Seconds(), w.Changefeed, w.Holder.Kind.String())
				}
			}),
	}
}

func healthMetrics() []family[serverStatus] {
	return []family[serverStatus]{
		several(prometheus.GaugeValue, "weir_changefeed_health", "1 for the changefeed's current health state, 0 for the other three.",
			[]string{"changefeed", "health"}, func(s serverStatus, emit func(float64, ...string)) {
				for feed, h := range s.health {
					for state := health.OK; state <= health.Stopped; state++ {
						emit(truth(state == h.State), feed, state.String())
					}
				}
			}),
		several(prometheus.GaugeValue, "weir_changefeed_health_since_timestamp_seconds",
			"Unix time at which the current health state began; the labels give the state and its reason code.",
			[]string{"changefeed", "health", "reason"}, func(s serverStatus, emit func(float64, ...string)) {
				for feed, h := range s.health {
					emit(float64(h.SinceMS)/1000, feed, h.State.String(), h.Reason)
				}
			}),
		several(prometheus.GaugeValue, "weir_changefeed_lag_seconds",
			"How far the slowest dispatcher is behind the source. It is 0 while the source is idle and grows while health is not ok.",
			[]string{"changefeed"}, func(s serverStatus, emit func(float64, ...string)) {
				for feed, h := range s.health {
					if h.LagMS >= 0 {
						emit(float64(h.LagMS)/1000, feed)
					}
				}
			}),
	}
}

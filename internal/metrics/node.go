package metrics

import (
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence"
)

// Node returns the collector of an agent's metrics.
func Node(status func() dispatcher.Status) prometheus.Collector {
	return newCollector(nodeMetrics(), status)
}

// nodeMetrics lists a node's metrics. docs/operate/troubleshooting.md suggests alerts.
func nodeMetrics() []family[dispatcher.Status] {
	return slices.Concat(nodeLeaseMetrics(), nodeWorkMetrics())
}

func nodeLeaseMetrics() []family[dispatcher.Status] {
	type status = dispatcher.Status
	return []family[status]{
		labeled(prometheus.GaugeValue, "weir_node_info", "Always 1; the labels name the node and its incarnation.",
			[]string{"node", "incarnation"}, func(s status, emit func(float64, ...string)) {
				emit(1, string(s.Node), s.Incarnation.String())
			}),
		gauge("weir_node_gate_open", "1 while this node may write.", func(s status) float64 { return boolValue(s.Lease.State == fence.Open) }),
		gauge("weir_node_lease_seconds", "Lease duration recorded at registration.", func(s status) float64 { return s.Lease.Lease.Seconds() }),
		gauge("weir_node_lease_left_seconds", "Time until the lease expires unless it is renewed.",
			func(s status) float64 { return s.Lease.Remaining.Seconds() }),
		counter("weir_node_gate_opened_total", "Times the lease began or was renewed after a pause.",
			func(s status) uint64 { return s.Gates.Opened }),
		counter("weir_node_gate_lapsed_total", "Times the lease expired and paused all writers on this node.",
			func(s status) uint64 { return s.Gates.Lapsed }),
		counter("weir_node_writers_paused_by_leader_change_total", "Dispatchers paused because a leader change outlasted the lease.",
			func(s status) uint64 { return s.Gates.PausedByLeaderChange }),
		labeled(prometheus.CounterValue, "weir_node_fenced_total", "Incarnations of this process that ended, by reason.",
			[]string{"reason"}, func(s status, emit func(float64, ...string)) {
				for _, reason := range slices.Sorted(maps.Keys(s.Gates.Fenced)) {
					emit(float64(s.Gates.Fenced[reason]), reason.String())
				}
			}),
		labeled(prometheus.GaugeValue, "weir_node_write_slack_min_seconds",
			"Minimum lease time remaining when a sink call returned that was or may have been applied.",
			[]string{"sink"}, func(s status, emit func(float64, ...string)) {
				for sink, slack := range slacks(&s) {
					if slack.Known {
						emit(slack.Least.Seconds(), sink)
					}
				}
			}),
		labeled(prometheus.CounterValue, "weir_node_writes_late_total",
			"Sink calls that were or may have been applied and returned after the lease expired.",
			[]string{"sink"}, func(s status, emit func(float64, ...string)) {
				for sink, slack := range slacks(&s) {
					emit(float64(slack.Late), sink)
				}
			}),
		gauge("weir_node_session_connected", "1 while the node has a session with a leader.",
			func(s status) float64 { return boolValue(s.Session.Connected) }),
		counter("weir_node_sessions_total", "Sessions opened.", func(s status) uint64 { return s.Counters.Sessions }),
		counter("weir_node_heartbeats_total", "Heartbeats sent.", func(s status) uint64 { return s.Counters.Heartbeats }),
		counter("weir_node_orders_refused_total", "Order messages rejected as stale or late.",
			func(s status) uint64 { return s.Counters.OrdersRefused }),
	}
}

// slacks returns the write slack keyed by whether the sink checks fencing tokens.
func slacks(s *dispatcher.Status) map[string]dispatcher.Slack {
	return map[string]dispatcher.Slack{"fenced": s.Slack.Fenced, "unfenced": s.Slack.Unfenced}
}

func nodeWorkMetrics() []family[dispatcher.Status] {
	type status = dispatcher.Status
	return []family[status]{
		labeled(prometheus.GaugeValue, "weir_node_dispatchers", "Dispatchers on this node, by phase.", []string{"phase"},
			func(s status, emit func(float64, ...string)) {
				count := map[dispatcher.WorkerPhase]int{dispatcher.PhaseStarting: 0, dispatcher.PhaseRunning: 0, dispatcher.PhaseClosing: 0}
				for i := range s.Dispatchers {
					count[s.Dispatchers[i].Phase]++
				}
				for phase, n := range count {
					emit(float64(n), phase.String())
				}
			}),
		gauge("weir_node_ranges_held", "Key ranges that this process may still write, those of ended incarnations included.",
			func(s status) float64 { return float64(s.Ranges) }),
		labeled(prometheus.CounterValue, "weir_node_sink_calls_total", "Calls to sinks.", []string{"call"},
			func(s status, emit func(float64, ...string)) {
				emit(float64(s.Counters.Claims), dispatcher.CallClaim.String())
				emit(float64(s.Counters.Writes), dispatcher.CallWrite.String())
				emit(float64(s.Counters.Events), dispatcher.CallBarrier.String())
			}),
		labeled(prometheus.CounterValue, "weir_node_sink_calls_not_accepted_total",
			"Unsuccessful sink calls: refused (gate closed), fenced (stale token), unknown or failed.",
			[]string{"outcome"}, func(s status, emit func(float64, ...string)) {
				emit(float64(s.Counters.Refused), dispatcher.CallRefused.String())
				emit(float64(s.Counters.Fenced), dispatcher.CallFenced.String())
				emit(float64(s.Counters.Unknown), dispatcher.CallUnknown.String())
				emit(float64(s.Counters.Failed), dispatcher.CallFailed.String())
			}),
		counter("weir_node_rows_written_total", "Row changes that sinks have accepted.", func(s status) uint64 { return s.Counters.Rows }),
		labeled(prometheus.CounterValue, "weir_node_changefeed_rows_written_total",
			"Row changes that a changefeed's sink has accepted. The series of a removed changefeed lasts until the agent restarts.",
			[]string{"changefeed"}, func(s status, emit func(float64, ...string)) {
				for feed, rows := range s.ChangefeedRows {
					emit(float64(rows), feed)
				}
			}),
		labeled(prometheus.GaugeValue, "weir_node_changefeed_lag_seconds",
			"How far the slowest dispatcher on this node is behind the source; during a copy, the time spent on it.",
			[]string{"changefeed"}, func(s status, emit func(float64, ...string)) {
				lag := make(map[string]int64)
				for i := range s.Dispatchers {
					if d := &s.Dispatchers[i]; d.LagMS >= 0 {
						lag[d.Changefeed] = max(lag[d.Changefeed], d.LagMS)
					}
				}
				for feed, ms := range lag {
					emit((time.Duration(ms) * time.Millisecond).Seconds(), feed)
				}
			}),
	}
}

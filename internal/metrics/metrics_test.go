package metrics

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/leader"
	"github.com/weir-project/weir/leader/grouphealth"
	"github.com/weir-project/weir/raftnode"
)

// fullStatus returns statuses that populate every metric.
func fullStatus() (dispatcher.Status, serverStatus) {
	slack := dispatcher.Slack{Known: true, Least: 1500 * time.Millisecond, Late: 2}
	node := dispatcher.Status{
		Node: "n1", Incarnation: 42, Lease: fence.Status{State: fence.Open, Lease: 2 * time.Second, Remaining: time.Second},
		Gates: dispatcher.GateCounters{Opened: 3, Fenced: map[fence.Reason]uint64{fence.ReasonExpired: 1, fence.ReasonClockStall: 4}},
		Slack: dispatcher.WriteSlack{Fenced: slack, Unfenced: slack}, ChangefeedRows: map[string]uint64{"f": 9},
		Dispatchers: []dispatcher.WorkerStatus{
			{Changefeed: "f", Phase: dispatcher.PhaseRunning, LagMS: 2500},
			{Changefeed: "f", Phase: dispatcher.PhaseRunning, LagMS: 100},
			{Changefeed: "g", Phase: dispatcher.PhaseStarting, LagMS: -1},
		},
		Counters: dispatcher.Counters{Fenced: 7, Rows: 300},
	}
	server := serverStatus{
		leading: true, term: 5, timing: fence.DefaultTiming(),
		followers: []raftnode.FollowerLag{{ID: "s2", Entries: 90, Lagging: true}},
		states:    raftnode.StateComparison{Confirmed: 80, Differing: map[fsm.ServerID]uint64{"s3": 70}},
		counters:  leader.Counters{Terms: 2, Expiries: 1, SmallestExpiryMargin: 5 * time.Millisecond},
		health: map[string]health.Health{"f": {State: health.Retrying, Reason: "SINK_ERROR", SinceMS: 7000, LagMS: 1500, Tables: health.Tables{
			SkippedCount: 2, Copies: []health.Copy{{Table: fsm.TableRef{Schema: "s", Name: "t"}, Rows: 10, Total: 40, ETAMS: 3000}},
		}, Suspects: []health.SuspectNode{{Node: "n", Reason: health.ReasonNodeSuspect}}, DifferingCount: 3, Verification: fsm.Verification{
			EveryMS: 2000, FinishedMS: 8000, NotCompared: 1,
		}, Source: &health.Source{
			ObservedMS: 9000,
			WALStatus:  "extended", RetainedBytes: 600, SafeBytes: new(int64(400)), Findings: []concern.Concern{
				{Reason: "PUBLICATION_ALTERED", NeedsAction: true},
				{Reason: "PUBLICATION_ALTERED", NeedsAction: true},
				{Reason: "SLOT_AT_RISK"},
				{Reason: "WAL_RETAINED"},
				{Reason: "SOURCE_NOT_INSPECTED"},
			},
		}}},
		concerns: []*weirv1.Concern{
			{Reason: "CHANGEFEED_LAGGING", Changefeed: "f"},
			{Reason: "VERIFICATION_INCOMPLETE", Changefeed: "f"},
			{Reason: "OPERATOR_STUCK", Severity: weirv1.Severity_SEVERITY_ACTION_REQUIRED, Node: "n", Changefeed: "f"},
			{Reason: "OPERATOR_STUCK", Severity: weirv1.Severity_SEVERITY_ACTION_REQUIRED, Node: "n", Changefeed: "g"},
		},
		rejections: map[[2]string]uint64{{"g", "LIMIT_REACHED"}: 3},
		groups: map[string]grouphealth.Health{"g": {
			Idle:  map[string]int{"standby": 1},
			Lag:   &grouphealth.Lag{Shard: "0", LagMS: 1500, LimitMS: 60_000},
			Worst: []grouphealth.Trouble{{Shard: "1", Reason: "SHARD_PARKED"}}, HighestLags: []grouphealth.Lag{{Shard: "0", LagMS: 1500}},
			Watermark: 17, Barriers: &grouphealth.Barriers{Opened: 2, SinceCompletedMS: new(uint64(1500))},
			State: grouphealth.Degraded, Shards: 4, Parked: 1, Concerns: []concern.Concern{{Reason: "SHARD_PARKED", NeedsAction: true}},
		}},
		leases: []leader.LeaseInfo{{Node: "n1", Heard: true, HeardAge: 100 * time.Millisecond, GateOpen: true}},
		watermarks: []leader.WatermarkInfo{
			{Changefeed: "f", Watermark: fsm.At(1000), Still: time.Second, Holder: leader.Holder{Kind: leader.HolderNode}},
		},
	}
	return node, server
}

// allFamilies returns the metrics of a combined server and agent.
func allFamilies(t *testing.T) []*dto.MetricFamily {
	t.Helper()
	node, server := fullStatus()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(newCollector(nodeMetrics(), func() dispatcher.Status { return node }))
	registry.MustRegister(serverCollector(func() serverStatus { return server }))
	registry.MustRegister(newCollector(tlsMetrics(), func() identity.Status { return identity.Status{Peers: []identity.Expiry{{}}} }))
	registry.MustRegister(newCollector(logMetrics(), func() uint64 { return 0 }))
	families, err := registry.Gather()
	require.NoError(t, err)
	problems, err := promlint.NewWithMetricFamilies(families).Lint()
	require.NoError(t, err)
	require.Empty(t, problems)
	return families
}

// gathered returns the labels and values of each metric.
func gathered(t *testing.T) map[string][]string {
	t.Helper()
	out := make(map[string][]string)
	for _, f := range allFamilies(t) {
		for _, m := range f.GetMetric() {
			text := ""
			for _, l := range m.GetLabel() {
				text += l.GetName() + "=" + l.GetValue() + " "
			}
			value := m.GetGauge().GetValue() + m.GetCounter().GetValue()
			out[f.GetName()] = append(out[f.GetName()], text+strconv.FormatFloat(value, 'g', -1, 64))
		}
	}
	return out
}

func TestThePagesOnMonitoringNameExistingMetrics(t *testing.T) {
	page, err := os.ReadFile("../../docs/operate/monitoring.md")
	require.NoError(t, err)
	names := regexp.MustCompile(`weir_[a-z_]+`).FindAllString(string(page), -1)
	require.NotEmpty(t, names)
	require.Subset(t, slices.Sorted(maps.Keys(gathered(t))), names)
}

// Metric names are API, so none may be renamed or removed.
func TestMetricNamesAreStable(t *testing.T) {
	names, err := os.ReadFile("testdata/metrics.txt")
	require.NoError(t, err)
	require.Equal(t, strings.Fields(string(names)), slices.Sorted(maps.Keys(gathered(t))))
}

func TestMetricsAreReadFromTheStatus(t *testing.T) {
	all := gathered(t)
	require.Equal(t, []string{"incarnation=0.42 node=n1 1"}, all["weir_node_info"])
	require.Equal(t, []string{"reason=CLOCK_STALLED 4", "reason=INCARNATION_EXPIRED 1"}, all["weir_node_fenced_total"])
	require.Equal(t, []string{"sink=fenced 1.5", "sink=unfenced 1.5"}, all["weir_node_write_slack_min_seconds"])
	require.Equal(t, []string{"phase=closing 0", "phase=running 2", "phase=starting 1"}, all["weir_node_dispatchers"])
	require.Equal(t, []string{"changefeed=f 2.5"}, all["weir_node_changefeed_lag_seconds"], "an unknown lag is not exported")
	require.Equal(t, []string{"changefeed=f 9"}, all["weir_node_changefeed_rows_written_total"])
	require.Contains(t, all["weir_node_sink_calls_not_accepted_total"], "outcome=fenced 7")
	require.Equal(t, []string{"0.005"}, all["weir_leader_expiry_margin_min_seconds"])
	require.Equal(t, []string{"node=n1 0.1"}, all["weir_leader_node_heard_age_seconds"])
	require.Equal(t, []string{"changefeed=f held_by=node 1"}, all["weir_changefeed_watermark_still_seconds"])
	require.Equal(t, []string{
		"changefeed=f health=copying 0", "changefeed=f health=degraded 0", "changefeed=f health=ok 0", "changefeed=f health=retrying 1",
		"changefeed=f health=stopped 0",
	}, all["weir_changefeed_health"])
	require.Equal(t, []string{"changefeed=f 2"}, all["weir_changefeed_skipped_tables"])
	require.Equal(t, []string{"changefeed=f 3"}, all["weir_changefeed_differing_tables"])
	require.Equal(t, []string{"changefeed=f 10"}, all["weir_changefeed_verify_due_timestamp_seconds"])
	require.Equal(t, []string{"changefeed=f 600"}, all["weir_changefeed_slot_retained_bytes"])
	require.Equal(t, []string{"changefeed=f 400"}, all["weir_changefeed_slot_safe_wal_bytes"])
	require.Contains(t, all["weir_changefeed_slot_status"], "changefeed=f status=extended 1")
	require.Contains(t, all["weir_changefeed_source_findings"], "changefeed=f needs_action=true reason=PUBLICATION_ALTERED 2")
	require.Equal(t, []string{"changefeed=f schema=s table=t 3"}, all["weir_changefeed_copy_eta_seconds"])
	require.Equal(t, []string{"changefeed=f health=retrying reason=SINK_ERROR 7"}, all["weir_changefeed_health_since_timestamp_seconds"])
	require.Equal(t, []string{"changefeed=f 1.5"}, all["weir_changefeed_lag_seconds"])
	require.Equal(t, []string{"server=s2 90"}, all["weir_leader_follower_entries_behind"])
	require.Equal(t, []string{"group=g reason=SHARD_PARKED 1"}, all["weir_group_concern"])
	require.Contains(t, all["weir_group_health"], "group=g health=degraded 1")
	require.Contains(t, all["weir_concerns"], "changefeed= group= needs_action=true node=n reason=OPERATOR_STUCK server= 2")
	overlap := all["weir_lease_overlap_bound_seconds"]
	require.Equal(t, "clocks=as_stated 0", overlap[0])
	require.NotEqual(t, "clocks=off_by_a_tenth 0", overlap[1])
}

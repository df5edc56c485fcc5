package cli

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func TestOnlyOperatorsSeeTheErrorsOfAgents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.apply(&fsm.CreateChangefeed{Name: "lemur", Source: "wal2json:/log", Sink: "sqlite:/db", SinkFenced: true, Tables: []fsm.TableSpec{{Name: "t"}}})
		api := weirv1.NewNodeSessionClient(c.conn(c.ca.Store("n1.agent"), c.leader))
		request := registration("", "")
		request.Node = "n1"
		registered, err := api.Register(t.Context(), request)
		require.NoError(t, err)
		stream, err := api.Session(t.Context())
		require.NoError(t, err)
		send := func(m *weirv1.SessionRequest) { require.NoError(t, stream.Send(m)) }
		send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Hello{Hello: &weirv1.Hello{
			Cluster: registered.GetCluster(), Node: "n1", Incarnation: registered.GetIncarnation(), Protocol: 1,
		}}})
		heartbeat := &weirv1.Heartbeat{GateOpen: true}
		beat := func(seconds int) {
			for range seconds {
				heartbeat.Seq++
				send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Heartbeat{Heartbeat: heartbeat}})
				time.Sleep(time.Second)
			}
		}
		beat(3)
		report := func(row fsm.Dispatcher, r *weirv1.PlacementReport) {
			r.Placement = &weirv1.PlacementPosition{Dispatcher: uint64(row.ID), Epoch: uint64(row.Epoch)}
			send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Report{Report: &weirv1.Report{Reports: []*weirv1.PlacementReport{r}}}})
		}
		rows := slices.Collect(c.view().Dispatchers())
		for _, row := range rows {
			report(row, &weirv1.PlacementReport{What: weirv1.ReportKind_REPORT_KIND_RUNNING})
		}
		parts := &weirv1.ErrorParts{Summary: "it rejects " + applicationSecret, Cause: applicationSecret, NextStep: "correct " + applicationSecret}
		heartbeat.Progress = []*weirv1.Progress{{
			Dispatcher: uint64(rows[0].ID), Epoch: uint64(rows[0].Epoch), StallReason: "SINK_BUSY", StallDetail: "stalled by " + applicationSecret,
			Stall: parts, SkipReason: "VALUE_UNSUPPORTED", SkipDetail: "skipped for " + applicationSecret + ". Next step: Open postgres://app:hunter2@db/app",
		}}
		beat(20)
		operator := c.must("cluster concerns -o json").stdout
		for _, want := range []string{`"Skipped for %s."`, `"It rejects %[1]s. %[1]s."`, `"Correct %s."`} {
			assert.Contains(t, operator, fmt.Sprintf(want, applicationSecret))
		}
		assert.Contains(t, operator, "app:[redacted]@db")
		reader := c.rigOf(t, "dashboard.reader").must("cluster concerns -o json").stdout
		assert.NotContains(t, reader, applicationSecret)
		assert.Contains(t, reader, "withheld; see the log of agent n1")

		report(rows[0], &weirv1.PlacementReport{What: weirv1.ReportKind_REPORT_KIND_STOPPED, Reason: fsm.EndedByHandler, Parts: parts, Fatal: true})
		beat(12)
		for _, line := range []string{"changefeed get lemur", "events"} {
			assert.Contains(t, c.must(line+" -o json").stdout, "It rejects "+applicationSecret, line)
		}
		c.requireSecretIsKept(t)
	})
}

func TestReadersSeeNoKeysOfRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		const key = applicationSecret + "Z" // nine bytes, so that base64 needs no padding
		c.apply(&fsm.CreateChangefeed{
			Name: "lemur", Source: "wal2json:/log", Sink: "sqlite:/db", SinkFenced: true, Tables: []fsm.TableSpec{{Name: "t", SplitKeys: []string{key}}},
		})
		row := slices.Collect(c.view().Dispatchers())[0]
		_, err := c.propose(t.Context(), fsm.Proposal{Request: "by-admin", Command: &fsm.AdmitOperator{
			Op: fsm.OpSplit, Dispatcher: row.ID, SplitKeys: []string{key + "1"},
		}})
		require.NoError(t, err)
		time.Sleep(11 * time.Second) // history
		forms := key + "|(?i:" + hex.EncodeToString([]byte(key)) + ")|" + base64.StdEncoding.EncodeToString([]byte(key))

		require.Regexp(t, forms, c.must("dispatcher list -o json").stdout)
		require.Contains(t, c.rigOf(t, "dashboard.reader").must("dispatcher list").stdout, "[withheld, +inf)")
		cc := c.conn(c.ca.Store("dashboard.reader"), c.follower)
		for path, m := range apiMethods() {
			if m.Input().Fields().ByName("header") != nil || m.IsStreamingClient() { // only queries
				continue
			}
			for _, objects := range []jsonObject{nil, {"changefeed": "lemur", "name": "lemur", "dispatcher": uint64(row.ID)}} {
				body, err := json.Marshal(widest(m.Input(), objects))
				require.NoError(t, err)
				assert.NotRegexp(t, forms, callAsJSON(t, cc, path, m, string(body)), path)
			}
		}
		_, err = weirv1.NewExplainClient(cc).DryRun(t.Context(), &weirv1.DryRunRequest{Request: &weirv1.DryRunRequest_AdmitOperator{
			AdmitOperator: &weirv1.AdmitOperatorRequest{Operator: &weirv1.OperatorSpec{
				Kind: weirv1.OperatorKind_OPERATOR_KIND_SPLIT, Dispatcher: uint64(row.ID), SplitKeys: [][]byte{[]byte("L")},
			}},
		}})
		require.ErrorContains(t, err, "has the role reader", "the verdict would say on which side of the bound a guess lies")
	})
}

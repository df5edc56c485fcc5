package cli

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
)

// applicationSecret has the form of a reason code, and no filter recognizes it.
const applicationSecret = "KQZPXWRV"

// requireSecretIsKept checks every place that must not have the text of the workers of group lemur.
func (c *sharedCluster) requireSecretIsKept(t *testing.T) {
	for _, s := range c.Servers {
		first, _ := s.Logs.FirstIndex()
		last, _ := s.Logs.LastIndex()
		var log []byte
		for index := first; index <= last; index++ {
			var entry raft.Log
			require.NoError(t, s.Logs.GetLog(index, &entry))
			log = append(log, entry.Data...)
		}
		require.True(t, bytes.Contains(log, []byte(fsm.EndedByHandler)), "the log has the reason code")
		assert.False(t, bytes.Contains(log, []byte(applicationSecret)), "the Raft log of %s", s.ID)
	}
	for _, command := range []string{"backup create --stale", "debug bundle"} {
		path := filepath.Join(t.TempDir(), "file")
		c.must(command + " " + path)
		content, err := os.ReadFile(path)
		require.NoError(t, err)
		if zipped, err := gzip.NewReader(bytes.NewReader(content)); err == nil {
			content, err = io.ReadAll(zipped)
			require.NoError(t, err)
		}
		require.True(t, bytes.Contains(content, []byte(fsm.EndedByHandler)), "%s has the reason code", command)
		assert.False(t, bytes.Contains(content, []byte(applicationSecret)), command)
	}
	c.logMu.Lock()
	assert.NotContains(t, c.log.String(), applicationSecret, "the servers' logs")
	c.logMu.Unlock()
	assert.NotContains(t, c.metrics(), applicationSecret)

	objects := objectsOf(c.view(), "lemur")
	for _, certificate := range []string{"dashboard.reader", "bob.group-reader:lemur", "eve.group-operator:zebra", "lemur.worker"} {
		cc := c.conn(c.ca.Store(certificate), c.follower)
		for path, m := range apiMethods() {
			if m.Input().Fields().ByName("header") != nil || m.IsStreamingClient() { // only queries
				continue
			}
			for _, request := range []jsonObject{widest(m.Input(), nil), widest(m.Input(), objects)} {
				body, err := json.Marshal(request)
				require.NoError(t, err)
				assert.NotContains(t, callAsJSON(t, cc, path, m, string(body)), applicationSecret, "%s calls %s", certificate, path)
			}
		}
	}
}

func TestOnlyAGroupsOperatorsSeeTheErrorsOfItsHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.must("group create lemur --shards 3")
		var workerLog bytes.Buffer
		var logMu sync.Mutex
		config := shards.Config{
			Group: "lemur", Name: "w1", Servers: c.Addresses(), Dial: c.Net.Dialer("w1"), Clock: clock.NewBubble(), Process: new(shards.Process),
			TLS: client.TLSFiles(c.ca.Files("lemur.worker", time.Hour)), LockDir: shards.NoLockDir,
			Logger: hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: &workerLog, Mutex: &logMu}),
		}
		var worker sync.WaitGroup
		t.Cleanup(worker.Wait)
		worker.Go(func() {
			_ = shards.Run(t.Context(), config, func(_ context.Context, s *shards.Shard) error {
				switch s.Name() {
				case "0":
					return shards.Fatal(errors.New("parked by " + applicationSecret))
				case "1":
					return errors.New("failed with " + applicationSecret)
				default:
					panic("panicked with " + applicationSecret)
				}
			})
		})
		time.Sleep(11 * time.Second) // history

		c.requireSecretIsKept(t)
		require.Contains(t, c.rigOf(t, "dashboard.reader").must("group explain lemur 0 -o json").stdout, "withheld; see the log of worker lemur/w1")
		for _, certificate := range []string{"admin.operator", "ann.group-operator:lemur"} {
			operator := c.rigOf(t, certificate)
			for _, line := range []string{"group shards lemur", "group explain lemur 0", "group history lemur 0", "group get lemur", "events"} {
				assert.Contains(t, operator.must(line+" -o json").stdout, "parked by "+applicationSecret, "%s: %s", certificate, line)
			}
		}
		for _, verb := range []string{"parked by ", "failed with ", "panicked with "} {
			assert.Contains(t, c.must("group shards lemur -o json").stdout, verb+applicationSecret)
			logMu.Lock()
			assert.Contains(t, workerLog.String(), verb+applicationSecret)
			logMu.Unlock()
		}

		c.leader.Crash()
		c.AwaitLeader()
		require.Regexp(t, "HANDLER_FAILED(?s).*not in this server's memory.*log of worker lemur/w1", c.must("group explain lemur 0 -o json").stdout)
		require.Contains(t, c.must("events -o json").stdout, "parked by "+applicationSecret)
	})
}

func TestNoFieldOfTheWorkerProtocolPublishesText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.must("group create lemur --shards 2")
		api := weirv1.NewNodeSessionClient(c.conn(c.ca.Store("lemur.worker"), c.leader))
		request := registration("lemur", "w1")
		request.BootId = "boot"
		registered, err := api.Register(t.Context(), request)
		require.NoError(t, err)
		stream, err := api.Session(t.Context())
		require.NoError(t, err)
		send := func(m *weirv1.SessionRequest) { require.NoError(t, stream.Send(m)) }
		send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Hello{Hello: &weirv1.Hello{
			Cluster: registered.GetCluster(), Node: "lemur/w1", Incarnation: registered.GetIncarnation(), Protocol: 1,
		}}})
		heartbeat := &weirv1.Heartbeat{Seq: 1, GateOpen: true, GateReason: applicationSecret}
		send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Heartbeat{Heartbeat: heartbeat}})
		shard := func(name string) fsm.Dispatcher {
			group, _ := c.view().Group("lemur")
			_, row, _ := c.view().Shard(group, name)
			return row
		}
		c.Await("both shards start", func() bool { return shard("0").Phase == fsm.Starting && shard("1").Phase == fsm.Starting })

		failed, stalled := shard("0"), shard("1")
		parts := &weirv1.ErrorParts{Summary: "summary " + applicationSecret, Cause: applicationSecret, NextStep: applicationSecret}
		send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Report{Report: &weirv1.Report{Reports: []*weirv1.PlacementReport{{
			Placement: &weirv1.PlacementPosition{Dispatcher: uint64(failed.ID), Epoch: uint64(failed.Epoch)},
			What:      weirv1.ReportKind_REPORT_KIND_START_FAILED, Reason: applicationSecret, Detail: applicationSecret, Parts: parts, Fatal: true,
		}, {
			Placement: &weirv1.PlacementPosition{Dispatcher: uint64(stalled.ID), Epoch: uint64(stalled.Epoch)},
			What:      weirv1.ReportKind_REPORT_KIND_RUNNING, Reason: applicationSecret, Detail: applicationSecret,
		}}}}})
		heartbeat.Progress = []*weirv1.Progress{{
			Dispatcher: uint64(stalled.ID), Epoch: uint64(stalled.Epoch), StallReason: applicationSecret, StallDetail: "stalled by " + applicationSecret,
			Stall: parts, SkipReason: applicationSecret, SkipDetail: applicationSecret,
		}}
		beat := func() {
			heartbeat.Seq++
			heartbeat.Traffic = &weirv1.Traffic{Requests: 100 * heartbeat.GetSeq(), Errors: 100 * heartbeat.GetSeq(), Detail: "status " + applicationSecret}
			send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Heartbeat{Heartbeat: heartbeat}})
		}
		for range 12 {
			beat()
			time.Sleep(time.Second)
		}
		for _, want := range []string{"HANDLER_FAILED: %[1]s: summary %[1]s", "SHARD_STALLED: %[1]s: stalled by %[1]s", "most recently with status %s"} {
			assert.Contains(t, c.must("cluster concerns -o json").stdout, fmt.Sprintf(want, applicationSecret))
		}
		for _, line := range []string{"cluster concerns", "node list --groups", "dispatcher list --changefeed lemur"} {
			assert.NotContains(t, c.rigOf(t, "dashboard.reader").must(line+" -o json").stdout, applicationSecret, line)
		}
		beat()
		c.requireSecretIsKept(t)

		crashed := registration("lemur", "w2")
		crashed.BootId = "boot"
		registered, err = api.Register(t.Context(), crashed)
		require.NoError(t, err)
		_, err = weirv1.NewNodeSessionClient(c.conn(c.ca.Store("lemur.worker"), c.follower)).ReportExit(t.Context(), &weirv1.ReportExitRequest{
			Header: &weirv1.RequestHeader{RequestId: "exit"}, Node: "lemur/w2", Incarnation: registered.GetIncarnation(), BootId: "boot",
			Shard: applicationSecret, Cause: "panic: " + applicationSecret,
		})
		require.NoError(t, err)
		require.Contains(t, c.auditLog(), "ReportExit")
		c.requireSecretIsKept(t)
	})
}

// The log keeps the entries of release 0.6.0 for a while after an upgrade.
func TestEntriesOfLevel7AreListedWithoutTheTextOfWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRigAt(t, fsm.Level7) //nolint:forbidigo // the subject is a stored log
		r.apply(&fsm.CreateGroup{Name: "lemur", Count: 1})
		r.apply(&fsm.RegisterNode{Node: "lemur/w1", Group: "lemur", LeaseMS: 30_000, ClockClass: 1, Protocol: 1})
		group, _ := r.view().Group("lemur")
		_, row, _ := r.view().Shard(group, "0")
		start := &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "lemur/w1"}
		r.apply(start)
		row, _ = r.view().Dispatcher(row.ID)
		r.apply(&fsm.ReportPlacements{Node: "lemur/w1", Incarnation: row.Incarnation, Reports: []fsm.PlacementReport{{
			Dispatcher: row.ID, Epoch: row.Epoch,
			What: fsm.ReportStartFailed, Reason: fsm.EndedByHandler, Detail: applicationSecret, Fatal: true,
		}}})
		_, err := r.propose(t.Context(), fsm.Proposal{Command: start}) // its rejection quotes the error
		require.NoError(t, err)
		r.apply(&fsm.SetFeatureLevel{Level: fsm.Level8})

		entries := r.must("log list --groups -o json").stdout
		require.NotContains(t, entries, applicationSecret)
		require.GreaterOrEqual(t, strings.Count(entries, fsm.RemovedText), 2)
		require.Contains(t, r.must("group explain lemur 0 -o json").stdout, fsm.RemovedText)
	})
}

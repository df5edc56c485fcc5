//go:build full

package dispatcher_test

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Two paths stand for one path on two hosts.
func TestANewTableIsWrittenOnlyWhereTheTriggerHasClaimed(t *testing.T) {
	source, err := wal2json.New(wal2json.Config{})
	require.NoError(t, err)
	sink, err := sqlite.New(sqlite.Config{})
	require.NoError(t, err)
	leader := dispatcher.NewFakeLeader(t)
	node, err := dispatcher.New(dispatcher.Config{
		Node: "n1", Dialer: leader, Reason: dispatcher.Reason,
		Sources: func(string) (dispatcher.Source, error) { return source, nil },
		Sinks:   func(string) (dispatcher.Sink, error) { return sink, nil },
		Clock:   clock.System(), Timers: clock.SystemTimers{}, Timing: fence.DefaultTiming(),
		Wall:   func() int64 { return time.Now().UnixMilli() },
		Limits: dispatcher.Limits{BatchRows: 100},
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- node.Run(ctx) }()
	until(t, "the gate is open", func() bool { return node.Status().Lease.State == fence.Open })

	dir := t.TempDir()
	place := func(id fsm.DispatcherID, file, table string) {
		leader.Order(fsm.Order{Kind: fsm.OrderStart, Dispatcher: id, Epoch: fsm.Epoch(100 + id), Work: fsm.Work{
			Changefeed: "shop", Run: 1, Source: "wal2json:" + shopLog, Sink: "sqlite:" + filepath.Join(dir, file), SinkFenced: true,
			Schema: "public", Table: table, TableID: fsm.TableID(id), Trigger: table == "",
		}})
	}
	status := func(id fsm.DispatcherID) (found dispatcher.WorkerStatus) {
		for _, d := range node.Status().Dispatchers {
			if d.Dispatcher == id {
				found = d
			}
		}
		return found
	}
	place(1, "other.db", "pgbench_tellers")
	until(t, "the table in the other file is running", func() bool { return status(1).Phase == dispatcher.PhaseRunning })
	place(2, "replica.db", "pgbench_branches")
	place(3, "replica.db", "")
	until(t, "the table beside the trigger is written", func() bool { return status(2).Rows > 300 })
	require.Zero(t, status(1).Rows)

	cancel()
	require.NoError(t, <-result)
	leader.Wait()
}

package tasks

import (
	"context"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fsm"
)

// accessTimeout bounds the connection to each of the source and the sink.
const accessTimeout = 4 * time.Second

// checkAccess connects to the source and the sink, and changes neither. A failure is part of the result, because the leader needs to
// know where a sink's file is even if the source is down.
func checkAccess(ctx context.Context, task *weirv1.Task) *weirv1.TaskResult {
	result := &weirv1.TaskResult{HasSinkFile: sqlite.Exists(task.GetSink())}
	err := reachSink(ctx, task.GetSink())
	if err == nil {
		err = reachSource(ctx, task.GetSource())
	}
	if err != nil {
		result.Failure = failureOf(task, err)
	}
	return result
}

func reachSink(ctx context.Context, uri string) error {
	sink, err := openSink(uri, checkPatience)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	return sink.CheckAccess(ctx, uri)
}

// reachSource opens no replication connection, which would take one of the source's few WAL senders.
func reachSource(ctx context.Context, uri string) error {
	if !fsm.HasSlot(uri) {
		return wal2json.CheckAccess(uri)
	}
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	return postgres.CheckAccess(ctx, uri)
}

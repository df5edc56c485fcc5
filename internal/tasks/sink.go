package tasks

import (
	"context"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/dispatcher/sink/mysql"
	"github.com/weir-project/weir/dispatcher/sink/postgres"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
)

type tableChecker interface {
	CheckTables(ctx context.Context, uri string, added map[dispatcher.TableName][]string, existing []dispatcher.TableName) error
}

// checkSink rejects tables, given with their columns, that the sink cannot keep equal to the source's.
func checkSink(ctx context.Context, task *weirv1.Task, added map[dispatcher.TableName][]string) (err error) {
	const patience = 200 * time.Millisecond // these waits outlast the context
	var sink tableChecker
	switch session.SchemeOf(task.GetSink()) {
	case postgres.Scheme:
		sink, err = postgres.New(postgres.Config{Patience: patience})
	case mysql.Scheme:
		sink, err = mysql.New(mysql.Config{Patience: patience})
	case sqlite.Scheme:
		sink, err = sqlite.New(sqlite.Config{BusyTimeout: patience})
	}
	if sink == nil || err != nil {
		return err
	}
	existing := make([]dispatcher.TableName, len(task.GetExisting()))
	for i, t := range task.GetExisting() {
		existing[i] = nameOf(t)
	}
	ctx, cancel := checkContext(ctx)
	defer cancel()
	return sink.CheckTables(ctx, task.GetSink(), added, existing)
}

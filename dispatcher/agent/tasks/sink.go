package tasks

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/internal/verify"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/dispatcher/sink/mysql"
	pgsink "github.com/weir-project/weir/dispatcher/sink/postgres"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/address"
)

// checkPatience bounds how long a check waits for a lock at the sink. The context alone does not end such a wait.
const checkPatience = 200 * time.Millisecond

type builtInSink interface {
	CheckAccess(ctx context.Context, uri string) error
	CheckSplit(ctx context.Context, uri string, table dispatcher.TableName, columns, types []string) error
	Preflight(
		ctx context.Context, uri string, added map[dispatcher.TableName][]string, existing []dispatcher.TableName,
	) ([]preflight.Problem, error)
	Progress(ctx context.Context, uri string, want *preflight.Replica, tables []dispatcher.TableName) (preflight.Progress, error)
	TablesWithRows(
		ctx context.Context, uri, cluster, changefeed string, tables []dispatcher.TableName,
	) (foreign, own []dispatcher.TableName, err error)
	Leftovers(ctx context.Context, uri, cluster, changefeed string, clean bool) (replicas, metadata []string, err error)
	ReadBack(ctx context.Context, uri string, owner verify.Owner, use func(verify.Sink) error) error
}

// openSink takes zero for the sink's default patience.
func openSink(uri string, patience time.Duration) (builtInSink, error) {
	switch session.SchemeOf(uri) {
	case pgsink.Scheme:
		return pgsink.New(pgsink.Config{Patience: patience})
	case mysql.Scheme:
		return mysql.New(mysql.Config{Patience: patience})
	case sqlite.Scheme:
		return sqlite.New(sqlite.Config{BusyTimeout: patience})
	default:
		return nil, malformed("sink %q is not built in", address.WithoutPassword(uri)).
			Next("use a sqlite, postgres or mysql URI")
	}
}

// moneyAt is the URI of a check's sink.
type moneyAt string

// SinkMoneyScale implements [dispatcher.MoneyScaler]. It fails for a sink that is not built in.
func (uri moneyAt) SinkMoneyScale(ctx context.Context) (int, error) {
	sink, err := openSink(string(uri), checkPatience)
	if s, ok := sink.(dispatcher.MoneySink); ok && err == nil {
		ctx, cancel := checkContext(ctx)
		defer cancel()
		return s.MoneyScale(ctx, string(uri))
	}
	return dispatcher.PrintedMoneyScale, err
}

// checkExistingRows rejects a copy that would mix with rows at the sink, unless the task says what to do with them.
func checkExistingRows(ctx context.Context, task *weirv1.Task, tables []dispatcher.TableName) error {
	if copyMode(task) == schema.CopyReplace && task.GetSlot() != "" {
		if tracked, err := readsPgoutput(ctx, task); err != nil || tracked {
			return err
		}
		return reject(taskreason.NeedsPgoutput, "--existing-rows replace needs pgoutput, but the changefeed reads wal2json").
			Next("empty the tables at the sink and omit it, keep their rows with --existing-rows merge, " +
				"or first run: weir changefeed migrate")
	}
	if task.GetExistingRows() != 0 || task.GetCluster() == "" || !fsm.HasSlot(task.GetSource()) || !copies(task) {
		return nil
	}
	// Tables that the changefeed already has are left out, because the state machine rejects them with the clearer
	// TABLE_EXISTS. An error is ignored too: a sink that cannot be queried now does not fail the request, and with pgoutput
	// the first claim repeats this check.
	filled, _ := foreignTables(ctx, task, "", without(tables, namesOf(task.GetExisting())))
	if len(filled) == 0 {
		return nil
	}
	tracked, err := readsPgoutput(ctx, task)
	if tracked {
		filled, _ = foreignTables(ctx, task, task.GetChangefeed(), filled)
	}
	if err != nil || len(filled) == 0 {
		return err
	}
	remedy := "delete the rows with --existing-rows replace"
	if !tracked && task.GetSlot() != "" {
		remedy = "empty the tables at the sink"
	}
	return reject(dispatcher.ReasonSinkHasRows, "the sink already has rows that the copy would mix with").
		Because("these tables are not empty: %s", listOf(filled)).
		Next("check that this is the right sink; then %s, keep them with --existing-rows merge, or skip the copy with --start now", remedy)
}

// checkSplit rejects a split that a built-in sink cannot write safely, because rows of different spans could conflict there.
func checkSplit(ctx context.Context, task *weirv1.Task, table *weirv1.SourceTable) error {
	if table == nil || !slices.Contains([]string{pgsink.Scheme, mysql.Scheme, sqlite.Scheme}, session.SchemeOf(task.GetSink())) {
		return nil
	}
	sink, err := openSink(task.GetSink(), checkPatience)
	if err != nil {
		return err
	}
	ctx, cancel := checkContext(ctx)
	defer cancel()
	return sink.CheckSplit(ctx, task.GetSink(), nameOf(table), table.GetKeyColumns(), table.GetKeyTypes())
}

// foreignTables returns the tables with rows that the owner did not write; without an owner, all tables with rows.
func foreignTables(ctx context.Context, task *weirv1.Task, owner string, tables []dispatcher.TableName) ([]dispatcher.TableName, error) {
	sink, err := openSink(task.GetSink(), checkPatience)
	if err != nil || len(tables) == 0 {
		return nil, err
	}
	ctx, cancel := checkContext(ctx)
	defer cancel()
	foreign, _, err := sink.TablesWithRows(ctx, task.GetSink(), task.GetCluster(), owner, tables)
	return foreign, err
}

func leftovers(ctx context.Context, task *weirv1.Task, confirm postgres.Confirm) (*weirv1.Leftovers, error) {
	clean := task.GetKind() == weirv1.TaskKind_TASK_KIND_CLEAN_SINK
	sink, err := openSink(task.GetSink(), 0)
	if err == nil && clean && confirm != nil {
		err = confirm(ctx)
	}
	if err != nil {
		return nil, err
	}
	replicas, metadata, err := sink.Leftovers(ctx, task.GetSink(), task.GetCluster(), task.GetChangefeed(), clean)
	return &weirv1.Leftovers{Replicas: replicas, Metadata: metadata}, err
}

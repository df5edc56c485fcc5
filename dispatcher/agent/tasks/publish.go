package tasks

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/internal/base/position"
)

// ReasonNotPublished rejects a start position from before a table's changes were published.
const ReasonNotPublished = "TABLE_NOT_PUBLISHED"

const pgoutput = "pgoutput"

func copyMode(task *weirv1.Task) schema.CopyMode {
	return map[weirv1.ExistingRows]schema.CopyMode{
		weirv1.ExistingRows_EXISTING_ROWS_REPLACE: schema.CopyReplace, weirv1.ExistingRows_EXISTING_ROWS_MERGE: schema.CopyMerge,
	}[task.GetExistingRows()]
}

// setupOf returns the tables to publish, and what to do with their existing rows. If the task has existing_rows, only the
// tables that have rows at the sink are listed. For each listed table, the source then logs a request for a copy. An empty
// table is copied anyway because of its start position, and that request would make it a second copy.
func setupOf(ctx context.Context, task *weirv1.Task) postgres.Setup {
	setup := postgres.Setup{Tables: namesOf(task.GetTables()), Existing: copyMode(task)}
	if setup.Existing != 0 {
		if filled, err := foreignTables(ctx, task, "", setup.Tables); err == nil {
			setup.Tables = filled
		}
	}
	return setup
}

func createSlot(ctx context.Context, task *weirv1.Task, confirm postgres.Confirm) (anchor postgres.Anchor, err error) {
	source, slot := task.GetSource(), task.GetSlot()
	mode, isCustomSink := copyMode(task), task.GetSink() == ""
	if mode == schema.CopyReplace && isCustomSink {
		return anchor, cannotReplace()
	}
	anchor, err = postgres.CreateTrackedSlot(ctx, source, slot, postgres.Setup{Tables: namesOf(task.GetTables())}, confirm)
	switch {
	case err != nil, isCustomSink:
	case anchor.Plugin == pgoutput && mode != 0:
		_, _, err = postgres.PrepareTables(ctx, source, slot, setupOf(ctx, task))
	case mode == schema.CopyReplace:
		err = reject(taskreason.NeedsPgoutput, "--existing-rows replace needs pgoutput, which this changefeed cannot use").
			Next("remove plugin=wal2json from the source URI, or empty the tables at the sink and omit the flag")
	}
	return anchor, err
}

func cannotReplace() error {
	return reject(taskreason.UnsupportedSink, "--existing-rows replace needs a sqlite, postgres or mysql sink").
		Next("empty the tables at the sink, and omit the flag")
}

// readsPgoutput is false for a changefeed that does not exist yet.
func readsPgoutput(ctx context.Context, task *weirv1.Task) (bool, error) {
	if task.GetSlot() == "" {
		return false, nil
	}
	plugin, err := postgres.Plugin(ctx, task.GetSource(), task.GetSlot())
	return plugin == pgoutput, err
}

// prepareTables publishes added tables, and returns their start position. It returns nil if the changefeed reads wal2json,
// which needs no publication, so that the planned start stays.
func prepareTables(ctx context.Context, task *weirv1.Task) (*weirv1.Position, error) {
	if tracked, err := readsPgoutput(ctx, task); err != nil || !tracked {
		return nil, err
	}
	if copyMode(task) == schema.CopyReplace && task.GetSink() == "" {
		return nil, cannotReplace()
	}
	explicit := !position.IsZero(task.GetStart())
	replays := explicit && !copies(task)
	if replays {
		if err := checkReplicatedBefore(ctx, task); err != nil {
			return nil, err
		}
	}
	start, published, err := postgres.PrepareTables(ctx, task.GetSource(), task.GetSlot(), setupOf(ctx, task))
	switch {
	case err != nil:
		return nil, err
	case replays && len(published) > 0:
		return nil, notPublished(published)
	case explicit:
		return task.GetStart(), nil
	case copies(task):
		return position.Encode(start), nil
	default:
		return position.Encode(postgres.Anchor{Start: start}.WithoutRows()), nil
	}
}

// checkReplicatedBefore rejects a start in the past for tables that the changefeed has never had, because its stream lacks
// their earlier changes. It looks for the changefeed's fence rows at the sink. The publication is no evidence: it does not
// say when a table was added, and a rejected attempt may have added it.
func checkReplicatedBefore(ctx context.Context, task *weirv1.Task) error {
	tables := namesOf(task.GetTables())
	if task.GetSink() == "" {
		return reject(ReasonNotPublished, "the tables cannot start at an earlier position").
			Because("a custom sink does not show whether the changefeed's stream has the earlier changes of %s", listOf(tables)).
			Next("omit --start to copy them, or use --start now")
	}
	sink, err := openSink(task.GetSink(), 0)
	if err != nil {
		return err
	}
	_, own, err := sink.TablesWithRows(ctx, task.GetSink(), task.GetCluster(), task.GetChangefeed(), tables)
	tables = without(tables, own)
	if err != nil || len(tables) == 0 {
		return err
	}
	return notPublished(tables)
}

func notPublished(tables []dispatcher.TableName) error {
	return reject(ReasonNotPublished, "the tables cannot start at an earlier position").
		Because("the changefeed has not replicated them, so its stream lacks the earlier changes of %s", listOf(tables)).
		Next("omit --start to copy them, or use --start now")
}

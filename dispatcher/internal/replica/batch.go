package replica

import (
	"context"
	"database/sql"
	"errors"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/internal/base/advice"
)

// A batch is written in one transaction, which also checks the fencing token and stores the resume position. There are
// three ways to send its rows, from the fastest to the most general:
//
//   - A small batch is pipelined: all statements go in one round trip (pipeline.go).
//   - A page of a copy, or many inserts, is bulk-loaded (load.go).
//   - Anything else uses ordinary statements, in chunks that fit the statement timeout (chunks.go and pace.go).
//
// The first two are optimistic. If the database rejects one, the transaction is rolled back and repeated with ordinary
// statements, which either succeed or fail with an error that explains the cause.

// batchWriter writes batches in those three ways.
type batchWriter struct {
	*fencedTable
	loss   *lossCheck
	checks *tableCheck

	loads  loadBackoff
	binary binaryPages
	pace   pace
	// inOrder is set while a batch is written one change at a time; see write.
	inOrder bool
	// readUpTo is the highest ts that storeReadUpTo has been given.
	readUpTo uint64
}

// Write applies a batch; see [dispatcher.SpanWriter].
func (w *Writer) Write(ctx context.Context, batch dispatcher.Batch, allow func() error) error {
	event := WriteEvent{Op: OpWrite, Rows: len(batch.Changes), Resume: batch.Resume}
	if len(batch.Changes) > 0 || batch.More != nil || batch.Raw != nil {
		if w.cfg.Spec.Trigger {
			return errors.New("a trigger writes no rows")
		}
		if w.unusable != nil {
			return dispatcher.NewStopError(w.unusable.Reason, advice.Parse(w.unusable.Detail))
		}
	}
	err := w.calls.call(ctx, &event, func(ctx context.Context) error { return w.batches.writeWithLabels(ctx, &batch, &event, allow) })
	if err != nil {
		w.checks.incarnation = ""
		w.checks.checked = nil // check the table again, because a type can change without changing the table's version
	} else {
		w.batches.loads.noteWrite()
	}
	// The code that converts a value, or a database's error, does not know the table.
	_, unnamed := errors.AsType[unnamedError](err)
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok && (unnamed || stop.Reason == ReasonValue) {
		named := *stop
		named.Text = "table " + w.table + ": " + stop.Text
		return &named
	}
	return err
}

// write makes one attempt to write a batch. If a fast path fails, it repeats the transaction with ordinary statements.
func (bw *batchWriter) write(ctx context.Context, batch *dispatcher.Batch, event *WriteEvent, allow func() error) error {
	if bw.cfg.Exclusive != nil && !bw.staged {
		if err := bw.checks.ensureTable(ctx, batch, allow); err != nil {
			return err
		}
	}
	if done, err := bw.pipeline(ctx, batch, event, allow); done {
		return err
	}
	apply := func(ctx context.Context, tx sqltoken.Tx) (effect sqltoken.Effect, err error) {
		if err := bw.loss.requireSchemaChange(ctx, tx, batch.SchemaChange); err != nil {
			return effect, err
		}
		if bw.cfg.Spec.TrackCopies {
			tx = leasedTx{Tx: tx, allow: allow, loads: &bw.loads}
		}
		event.Rows, err = bw.writeBatch(ctx, tx, batch, allow)
		if err != nil { // the rollback undoes what the transaction has recorded of the table
			bw.checks.incarnation = ""
		}
		return sqltoken.Effect{Resume: new(toGuard(batch.Resume))}, err
	}
	err := bw.guarded(ctx, event, allow, apply)
	if errors.Is(err, ErrFallBack) && !bw.timedOut(ctx, err) { // the failed load has suspended loads, so this attempt uses none
		err = bw.guarded(ctx, event, allow, apply)
	}
	// A batch's net effect reorders its rows, so one can take a unique value before another has given it up. In the source's
	// order, every constraint holds that the source has too.
	if isConflict := bw.cfg.Database.IsConflict; isConflict != nil && isConflict(err) {
		bw.inOrder = true
		err = bw.guarded(ctx, event, allow, apply)
		bw.inOrder = false
	}
	return err
}

// leasedTx checks the lease before each statement that changes something.
type leasedTx struct {
	sqltoken.Tx
	allow func() error
	loads *loadBackoff // nil if the transaction writes no rows
}

// ExecContext implements sqltoken.Tx.
func (l leasedTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if err := l.allow(); err != nil {
		return nil, err
	}
	return l.Tx.ExecContext(ctx, query, args...)
}

// eachChunk passes all changes of a batch to yield.
func eachChunk(batch *dispatcher.Batch, yield func([]dispatcher.Change) error) error {
	if err := yield(batch.Changes); err != nil || batch.More == nil {
		return err
	}
	return batch.More(yield)
}

// definition returns the source's definition of the table if the batch carries one that the replica must match, and
// otherwise nil.
func (ft *fencedTable) definition(batch *dispatcher.Batch) *schema.Table {
	if batch.Copy == nil || batch.Copy.Gap.Reason != "" || ft.unusable != nil || !ft.tracksGaps() {
		return nil
	}
	return batch.Copy.Table
}

func (bw *batchWriter) prepareBatch(ctx context.Context, tx sqltoken.Tx, batch *dispatcher.Batch) error {
	d, table := bw.cfg.Database, bw.definition(batch)
	switch {
	case table != nil && bw.staged:
		return bw.checks.prepareStagedPage(ctx, tx, batch)
	case table != nil:
		return bw.checks.prepareCopy(ctx, tx, batch)
	case bw.inOrder && d.DeferConstraints != "": // a constraint that the source defers need not hold after each row
		return Exec(ctx, tx, d.DeferConstraints)
	default:
		return nil
	}
}

func (bw *batchWriter) writeBatch(ctx context.Context, tx sqltoken.Tx, batch *dispatcher.Batch, allow func() error) (rows int, err error) {
	if err := bw.prepareBatch(ctx, tx, batch); err != nil {
		return 0, err
	}
	var newest uint64
	err = eachChunk(batch, func(changes []dispatcher.Change) error {
		if len(changes) == 0 && batch.More != nil {
			// The source has read only rows of other spans. Keep the transaction alive, because the server ends one that is
			// idle for a whole lease.
			return Exec(ctx, tx, "SELECT 1")
		}
		if rows > 0 {
			if err := allow(); err != nil {
				return err
			}
		}
		rows, newest = rows+len(changes), max(newest, readUpTo(changes))
		return bw.writeChanges(ctx, tx, changes, batch.Copy != nil, allow)
	})
	if err == nil {
		err = bw.storeReadUpTo(ctx, tx, newest)
	}
	if err == nil && batch.Raw != nil {
		rows += batch.Raw.Rows
		err = bw.writeRaw(ctx, tx, batch.Raw, allow)
	}
	if err == nil && batch.Copy != nil {
		err = bw.storeProgress(ctx, tx, batch.Copy)
	}
	return rows, err
}

// writeChanges writes one chunk of a batch. page is set if the batch is a page of a copy.
func (bw *batchWriter) writeChanges(ctx context.Context, tx sqltoken.Tx, changes []dispatcher.Change, page bool, allow func() error) error {
	if len(changes) == 0 {
		return nil
	}
	d := bw.cfg.Database
	tbl, uniform, err := bw.checks.checkRows(ctx, tx, changes)
	if err != nil || tbl == nil {
		return err
	}
	if page && uniform && !bw.pace.isReduced() {
		var loaded bool
		err := bw.pace.measure(len(changes), func() (err error) {
			loaded, err = d.load(ctx, tx, tbl, changes)
			return err
		})
		if loaded || err != nil {
			return err
		}
	}
	if err := bw.buildKeyForWrite(ctx, tx, tbl); err != nil {
		return err
	}
	return bw.writeChunks(ctx, tx, tbl, changes, allow)
}

func hasUpsert(changes []dispatcher.Change) bool {
	return slices.ContainsFunc(changes, func(c dispatcher.Change) bool { return c.Op == dispatcher.OpUpsert })
}

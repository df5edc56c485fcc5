package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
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
//
// Before rows are written, the table is checked against them: it must have their columns and key, store their values
// unchanged, and have no trigger or similar object that would act on them.

// Write applies a batch; see [dispatcher.SpanWriter].
func (w *Writer) Write(ctx context.Context, batch dispatcher.Batch, allow func() error) error {
	event := WriteEvent{Op: OpWrite, Rows: len(batch.Changes), Resume: batch.Resume}
	if len(batch.Changes) > 0 || batch.More != nil || batch.Raw != nil {
		if w.cfg.Spec.Trigger {
			return errors.New("a trigger writes no rows")
		}
		if w.unusable != nil {
			return &dispatcher.StopError{Reason: w.unusable.Reason, Text: w.unusable.Detail}
		}
	}
	err := w.call(ctx, &event, func(ctx context.Context) error { return w.writeWithLabels(ctx, &batch, &event, allow) })
	if err != nil {
		w.checked = nil // check the table again, because a type can change without changing the table's version
	} else {
		w.loads.noteWrite()
	}
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok && (stop.Reason == ReasonValue || stop.Reason == ReasonMismatch) &&
		!strings.HasPrefix(stop.Text, "table ") {
		return &dispatcher.StopError{Reason: stop.Reason, Text: "table " + w.table + ": " + stop.Text}
	}
	return err
}

// write makes one attempt to write a batch. If a fast path fails, it repeats the transaction with ordinary statements.
func (w *Writer) write(ctx context.Context, batch *dispatcher.Batch, event *WriteEvent, allow func() error) error {
	if w.cfg.Exclusive != nil && !w.staged {
		if err := w.ensureTable(ctx, batch, allow); err != nil {
			return err
		}
	}
	if done, err := w.pipeline(ctx, batch, event, allow); done {
		return err
	}
	apply := func(ctx context.Context, tx sqltoken.Tx) (effect sqltoken.Effect, err error) {
		if err := w.requireSchemaChange(ctx, tx, batch.SchemaChange); err != nil {
			return effect, err
		}
		if w.cfg.Spec.TrackCopies {
			tx = leasedTx{Tx: tx, allow: allow, loads: &w.loads}
		}
		event.Rows, err = w.writeBatch(ctx, tx, batch, allow)
		return sqltoken.Effect{Resume: new(toGuard(batch.Resume))}, err
	}
	err := w.guarded(ctx, event, allow, apply)
	if errors.Is(err, ErrFallBack) && !w.timedOut(ctx, err) { // the failed load has suspended loads, so this attempt uses none
		err = w.guarded(ctx, event, allow, apply)
	}
	// A batch's net effect reorders its rows, so one can take a unique value before another has given it up. In the source's
	// order, every constraint holds that the source has too.
	if isConflict := w.cfg.Database.IsConflict; isConflict != nil && isConflict(err) {
		w.inOrder = true
		err = w.guarded(ctx, event, allow, apply)
		w.inOrder = false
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
func (w *Writer) definition(batch *dispatcher.Batch) *schema.Table {
	if batch.Copy == nil || batch.Copy.Gap.Reason != "" || w.unusable != nil || !w.tracksGaps() {
		return nil
	}
	return batch.Copy.Table
}

func (w *Writer) prepareBatch(ctx context.Context, tx sqltoken.Tx, batch *dispatcher.Batch) error {
	d, table := w.cfg.Database, w.definition(batch)
	switch {
	case table != nil && w.staged:
		return w.checkStaleReplica(ctx, tx, table)
	case table != nil:
		return w.prepareCopy(ctx, tx, table)
	case w.inOrder && d.DeferConstraints != "": // a constraint that the source defers need not hold after each row
		return Exec(ctx, tx, d.DeferConstraints)
	default:
		return nil
	}
}

func (w *Writer) writeBatch(ctx context.Context, tx sqltoken.Tx, batch *dispatcher.Batch, allow func() error) (rows int, err error) {
	if err := w.prepareBatch(ctx, tx, batch); err != nil {
		return 0, err
	}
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
		rows += len(changes)
		return w.writeChanges(ctx, tx, changes, batch.Copy != nil, allow)
	})
	if err == nil && batch.Raw != nil {
		rows += batch.Raw.Rows
		err = w.writeRaw(ctx, tx, batch.Raw, allow)
	}
	if err == nil && batch.Copy != nil {
		err = w.storeProgress(ctx, tx, batch.Copy)
	}
	return rows, err
}

// writeChanges writes one chunk of a batch. page is set if the batch is a page of a copy.
func (w *Writer) writeChanges(ctx context.Context, tx sqltoken.Tx, changes []dispatcher.Change, page bool, allow func() error) error {
	if len(changes) == 0 {
		return nil
	}
	d := w.cfg.Database
	tbl, uniform, err := w.checkRows(ctx, tx, changes)
	if err != nil || tbl == nil {
		return err
	}
	if page && uniform && !w.pace.isReduced() {
		var loaded bool
		err := w.pace.measure(len(changes), func() (err error) {
			loaded, err = d.load(ctx, tx, tbl, changes)
			return err
		})
		if loaded || err != nil {
			return err
		}
	}
	return w.writeChunks(ctx, tx, tbl, changes, allow)
}

// checkRows checks the table against changes, and reports whether all have the same shape. The layout is nil if there is
// nothing to write.
func (w *Writer) checkRows(ctx context.Context, tx sqltoken.Tx, changes []dispatcher.Change) (tbl *Layout, uniform bool, err error) {
	if w.staged {
		tbl, err = w.checkStaging(ctx, tx, changes[0].PK)
	} else {
		tbl, err = w.checkTable(ctx, tx, changes)
	}
	if err != nil || tbl == nil {
		return nil, false, err
	}
	uniform, err = tbl.checkChanges(changes)
	if err != nil || w.staged {
		return tbl, uniform, err
	}
	return tbl, uniform, w.checkSplit(tbl, changes[0].PK)
}

// prepareCopy makes the table ready for a page of a copy. It creates a missing table, if that can be done in a transaction. It compares
// the table with the source's definition, and attaches it if it is a partition. Finally it records the table's key, which marks the
// table as this changefeed's replica.
func (w *Writer) prepareCopy(ctx context.Context, tx sqltoken.Tx, table *schema.Table) error {
	d := w.cfg.Database
	tbl, err := d.layout(ctx, tx, w.table)
	if tbl == nil && err == nil {
		err = w.checkNeverWritten(ctx, tx)
	}
	if tbl == nil && err == nil && w.cfg.Exclusive == nil {
		err = d.createFrom(ctx, tx, w.table, table)
	}
	if err != nil {
		return err
	}
	if err := d.adoptDefinition(ctx, tx, w.table, table); err != nil {
		return err
	}
	have, err := d.registered(ctx, tx, w.table)
	if err != nil || len(have.key) > 0 {
		return err
	}
	return d.storeRegistration(ctx, tx, w.table, registration{key: keyOf(table), record: d.recordOf(table, nil)})
}

func (d *Database) createMissing(ctx context.Context, tx sqltoken.Tx, name string, table *schema.Table) error {
	if have, err := d.layout(ctx, tx, name); err != nil || have != nil {
		return err
	}
	return d.createFrom(ctx, tx, name, table)
}

func (d *Database) createFrom(ctx context.Context, tx sqltoken.Tx, name string, table *schema.Table) error {
	want, err := d.layoutOf(name, table)
	if err != nil {
		return err
	}
	return d.create(ctx, tx, want)
}

// errFound ends ensureTable's iteration over a batch once the table has been created.
var errFound = errors.New("found")

// ensureTable creates a missing table before a batch is written, on a database without transactional DDL. There, CREATE
// TABLE inside the batch's transaction would commit that transaction, and release the lock on the fence row.
func (w *Writer) ensureTable(ctx context.Context, batch *dispatcher.Batch, allow func() error) error {
	d, table := w.cfg.Database, w.definition(batch)
	if w.tableExists || (table == nil && batch.More == nil && !hasUpsert(batch.Changes)) {
		return nil
	}
	// Look before taking the changefeed's DDL lock. A writer that waits for the lock terminates its holder, which could be
	// in a long schema change of another table.
	if err := w.lookForTable(ctx); err != nil || w.tableExists {
		return err
	}
	conn, release, err := w.cfg.Exclusive(ctx, w.checkToken)
	if err != nil {
		return err
	}
	defer release()
	if tbl, err := d.layout(ctx, conn, w.table); err != nil || tbl != nil {
		return err
	}
	if err := w.checkToken(ctx); err != nil {
		return err
	}
	if err := w.checkNeverWritten(ctx, conn); err != nil {
		return err
	}
	tx := leasedTx{Tx: conn, allow: allow}
	if table != nil {
		err = d.createMissing(ctx, tx, w.table, table)
		w.tableExists = err == nil
		return err
	}
	err = eachChunk(batch, func(changes []dispatcher.Change) error {
		if !hasUpsert(changes) {
			return nil
		}
		if err := d.createFor(ctx, tx, w.table, changes); err != nil {
			return err
		}
		return errFound
	})
	w.tableExists = errors.Is(err, errFound)
	if w.tableExists {
		return nil
	}
	return err
}

func (w *Writer) lookForTable(ctx context.Context) error {
	conn, err := w.cfg.Connector.Conn(ctx)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { _ = conn.Close() }() // nothing was written
	tbl, err := w.cfg.Database.layout(ctx, conn, w.table)
	w.tableExists = tbl != nil
	return err
}

func hasUpsert(changes []dispatcher.Change) bool {
	return slices.ContainsFunc(changes, func(c dispatcher.Change) bool { return c.Op == dispatcher.OpUpsert })
}

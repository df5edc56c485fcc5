package replica

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// Building an index from a table's rows is faster than inserting each row into it. A copy that creates its table therefore defers
// the primary key. The table's layout still has the key's columns, and is marked with [Layout.KeyDeferred].
//
// Without the index, nothing rejects a row that is loaded twice. The key stays deferred only while that cannot happen: one writer has
// the whole table, and loads pages in key order, each in the transaction that advances the cursor. Any other write builds the
// key first. That happens in the write's own fenced transaction, so a successor finds either state complete. A barrier restarts an unfinished
// copy, so it discards the rows and builds the key of the empty table (see reset). Rows whose key cannot be built thus never fail it.
//
// An interrupted build starts over, and a table that has left the cache must be read again. The key is therefore also built once the
// table reaches maxDeferredBytes. The remaining pages then append to the index.

const (
	// minDeferredRows is the estimated size from which the gain exceeds the cost of the additional statements.
	minDeferredRows  = 20_000
	maxDeferredBytes = 256 << 20
)

// KeyDeferrer is a [Tables] that can create a table without the index of its primary key.
type KeyDeferrer interface {
	// MayDeferKeys reports false if something at the database depends on each table having its key from the start.
	MayDeferKeys(ctx context.Context, tx sqltoken.Tx) (bool, error)
	// Size returns the bytes that building the key would read.
	Size(ctx context.Context, tx sqltoken.Tx, table string) (int64, error)
	// AwaitLock takes the lock that BuildKey needs, without keeping readers waiting for long. A barrier does that in its own way.
	AwaitLock(ctx context.Context, tx sqltoken.Tx, table string) error
	// BuildKey builds the key of a table whose layout has KeyDeferred, unless another writer has done so since.
	BuildKey(ctx context.Context, tx sqltoken.Tx, tbl *Layout) error
}

// defersKey reports whether a table that is created for the first page of a copy should defer its key.
func (d *Database) defersKey(ctx context.Context, tx sqltoken.Tx, page *dispatcher.CopyProgress) (bool, error) {
	deferrer, ok := d.Tables.(KeyDeferrer)
	isPartition := page.Table.Partitioning != nil && len(page.Table.Partitioning.Parents) > 0
	if !ok || isPartition || page.Total < minDeferredRows || !leavesKeyDeferred(page) {
		return false, nil
	}
	return deferrer.MayDeferKeys(ctx, tx)
}

func leavesKeyDeferred(page *dispatcher.CopyProgress) bool {
	return !page.Done && page.Gap.Span == fsm.WholeTable()
}

// buildKeyIfDue builds a deferred key before a page is written, unless the page continues the load that has deferred it.
func (ft *fencedTable) buildKeyIfDue(ctx context.Context, tx sqltoken.Tx, tbl *Layout, batch *dispatcher.Batch) error {
	deferrer, ok := ft.cfg.Database.Tables.(KeyDeferrer)
	if !ok || !tbl.KeyDeferred {
		return nil
	}
	if followsRows(batch) && leavesKeyDeferred(batch.Copy) {
		if size, err := deferrer.Size(ctx, tx, tbl.Name); err != nil || size < maxDeferredBytes {
			return err
		}
	}
	return ft.buildKeyForWrite(ctx, tx, tbl)
}

// buildKeyForWrite is buildKey outside a barrier.
func (ft *fencedTable) buildKeyForWrite(ctx context.Context, tx sqltoken.Tx, tbl *Layout) error {
	d := ft.cfg.Database
	deferrer, ok := d.Tables.(KeyDeferrer)
	if !ok || !tbl.KeyDeferred {
		return nil
	}
	if err := deferrer.AwaitLock(ctx, tx, tbl.Name); err != nil {
		return err
	}
	ft.buildingKey.Store(true)
	defer ft.buildingKey.Store(false)
	return d.buildKey(ctx, tx, tbl)
}

// buildKey builds the table's key if it is deferred. It does not modify the layout, which a writer may have cached, because the
// transaction can still be rolled back.
func (d *Database) buildKey(ctx context.Context, tx sqltoken.Tx, tbl *Layout) error {
	deferrer, ok := d.Tables.(KeyDeferrer)
	if !ok || !tbl.KeyDeferred {
		return nil
	}
	switch err := deferrer.BuildKey(ctx, tx, tbl); {
	case err == nil:
		return nil
	case d.IsConflict(err):
		return tbl.mismatch("its primary key cannot be built, because a key occurs twice (%s)", Excerpt(err.Error())).
			Next("keep other clients from writing to the table at the sink, and copy it again")
	default:
		return fmt.Errorf("build the primary key of table %s: %w", tbl.Name, err)
	}
}

package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
)

// errFound ends ensureTable's iteration over a batch once the table has been created.
var errFound = errors.New("found")

// tableCheck makes the table fit for rows before they are written, and creates it if it is missing. The table must have the rows'
// columns and key, store their values unchanged, and have no trigger or similar object that would act on them.
type tableCheck struct {
	*fencedTable
	tableExists bool // cached; used only without transactional DDL
	// justIdentified is set between the recording of a first page and the check of its rows.
	justIdentified bool
	// incarnation is the result of [Database.Incarnation] and the names of the columns as of the last write, or empty.
	incarnation string
	// checked is the table as of the last write, or nil.
	checked *checkedTable
	// unsplittable is set if the last rows had a key by which the table must not be split; see checkSplit.
	unsplittable atomic.Bool
}

// checkRows checks the table against changes, and reports whether all have the same shape. The layout is nil if there is
// nothing to write.
func (tc *tableCheck) checkRows(ctx context.Context, tx sqltoken.Tx, changes []dispatcher.Change) (tbl *Layout, uniform bool, err error) {
	if tc.staged {
		tbl, err = tc.checkStaging(ctx, tx, changes[0].PK)
	} else {
		tbl, err = tc.checkTable(ctx, tx, changes)
	}
	if err != nil || tbl == nil {
		return nil, false, err
	}
	uniform, err = tbl.checkChanges(changes)
	if err != nil || tc.staged {
		return tbl, uniform, err
	}
	return tbl, uniform, tc.checkSplit(tbl, changes[0].PK)
}

// prepareCopy makes the table ready for a page of a copy. It creates a missing table, if that can be done in a transaction. It compares
// the table with the source's definition, and attaches it if it is a partition. Finally it records the table's key and identity, which
// mark the table as this changefeed's replica.
func (tc *tableCheck) prepareCopy(ctx context.Context, tx sqltoken.Tx, batch *dispatcher.Batch) error {
	d, table := tc.cfg.Database, batch.Copy.Table
	tbl, err := d.layout(ctx, tx, tc.table)
	switch {
	case err != nil:
	case tbl != nil:
		err = tc.checkEarlierPages(ctx, tx, tbl, batch)
		if err == nil {
			err = tc.buildKeyIfDue(ctx, tx, tbl, batch)
		}
	default:
		err = tc.createForCopy(ctx, tx, batch.Copy)
	}
	if err != nil {
		return err
	}
	if err := d.adoptDefinition(ctx, tx, tc.table, table); err != nil {
		return err
	}
	have, err := d.registered(ctx, tx, tc.table)
	if err != nil || len(have.key) > 0 {
		return err
	}
	tc.justIdentified = len(batch.Changes) > 0 || batch.Raw != nil
	return d.recordFirstWrite(ctx, tx, tc.table, keyOf(table), d.recordOf(table, nil))
}

// followsRows reports whether earlier pages of a page's gap have had rows.
func followsRows(page *dispatcher.Batch) bool {
	rows := len(page.Changes)
	if page.Raw != nil {
		rows += page.Raw.Rows
	}
	return page.Copy.Gap.Rows > uint64(rows)
}

// checkEarlierPages restarts a copy whose table someone has emptied. Not every identity shows that, and none would before the copy ends.
func (tc *tableCheck) checkEarlierPages(ctx context.Context, tx sqltoken.Tx, tbl *Layout, page *dispatcher.Batch) error {
	if !followsRows(page) {
		return nil
	}
	if rows, err := tc.cfg.Database.hasRows(ctx, tx, tbl); err != nil || rows {
		return err
	}
	stored, err := tc.gaps(tx).overlapping(ctx, page.Copy.Gap.Span)
	if err != nil || !slices.ContainsFunc(stored, func(g dispatcher.Gap) bool { return g.Rows > 0 }) { // only the sink knows what it has had
		return err
	}
	return &dispatcher.StopError{Reason: dispatcher.ReasonCopyNeeded, Text: "table " + tbl.Name + " has been emptied at the sink during its copy"}
}

func (tc *tableCheck) createForCopy(ctx context.Context, tx sqltoken.Tx, page *dispatcher.CopyProgress) error {
	d := tc.cfg.Database
	if err := tc.checkNeverWritten(ctx, tx); err != nil || tc.cfg.Exclusive != nil {
		return err
	}
	want, err := d.layoutOf(tc.table, page.Table)
	if err != nil {
		return err
	}
	want.KeyDeferred, err = d.defersKey(ctx, tx, page)
	if err != nil {
		return err
	}
	return d.create(ctx, tx, want)
}

// ensureTable creates a missing table before a batch is written, on a database without transactional DDL. There, CREATE
// TABLE inside the batch's transaction would commit that transaction, and release the lock on the fence row.
func (tc *tableCheck) ensureTable(ctx context.Context, batch *dispatcher.Batch, allow func() error) error {
	d, table := tc.cfg.Database, tc.definition(batch)
	if tc.tableExists || (table == nil && batch.More == nil && !hasUpsert(batch.Changes)) {
		return nil
	}
	// Look before taking the changefeed's DDL lock. A writer that waits for the lock terminates its holder, which could be
	// in a long schema change of another table.
	if err := tc.lookForTable(ctx); err != nil || tc.tableExists {
		return err
	}
	conn, release, err := tc.cfg.Exclusive(ctx, tc.checkToken)
	if err != nil {
		return err
	}
	defer release()
	if tbl, err := d.layout(ctx, conn, tc.table); err != nil || tbl != nil {
		return err
	}
	if err := tc.checkToken(ctx); err != nil {
		return err
	}
	if err := tc.checkNeverWritten(ctx, conn); err != nil {
		return err
	}
	tx := leasedTx{Tx: conn, allow: allow}
	if table != nil {
		err = d.createMissing(ctx, tx, tc.table, table)
		tc.tableExists = err == nil
		return err
	}
	err = eachChunk(batch, func(changes []dispatcher.Change) error {
		if !hasUpsert(changes) {
			return nil
		}
		if err := d.createFor(ctx, tx, tc.table, changes); err != nil {
			return err
		}
		return errFound
	})
	tc.tableExists = errors.Is(err, errFound)
	if tc.tableExists {
		return nil
	}
	return err
}

func (tc *tableCheck) lookForTable(ctx context.Context) error {
	conn, err := tc.cfg.Connector.Conn(ctx)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { _ = conn.Close() }() // nothing was written
	tbl, err := tc.cfg.Database.layout(ctx, conn, tc.table)
	tc.tableExists = tbl != nil
	return err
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

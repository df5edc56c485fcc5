package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// An ordinary write takes several round trips before its first row: to check the fencing token, the table's layout, its
// triggers and its registration. For small batches those dominate the latency. Caching the results alone would be wrong,
// because another writer or the user can alter the table at any time.
//
// The writer therefore caches the checked layout together with a version of the table, and lets the server validate the
// cache:
//
//  1. Build the batch's statements from the cached layout, without running them.
//  2. Send them in one round trip, after statements that fail unless the token and the table's version still hold.
//  3. Check the lease, and commit.
//
// If any statement fails, the writer drops the cache, and repeats the batch with ordinary statements.

// Pipeliner is a [Rows] that can write a small batch with one round trip before the commit. Its Write method must call only
// ExecContext, so that the writer can record its statements instead of running them.
type Pipeliner interface {
	// Version returns text that changes with the table's layout, side effects or registration, or "" if it cannot tell.
	Version(ctx context.Context, tx sqltoken.Tx, table string) (string, error)
	// RequireVersion returns a statement that fails unless the table has the version.
	RequireVersion(table, version string) sqltoken.Statement
	// Send runs statements in one round trip, and stops at the first that fails. If the database rejects one, the error wraps
	// ErrFallBack.
	Send(ctx context.Context, s Session, statements []sqltoken.Statement) error
}

// ErrFallBack makes the writer repeat its transaction with ordinary statements, which either succeed or explain the rejection.
var ErrFallBack = errors.New("the database rejected a shortcut")

// checkedTable is a layout that has passed the checks of prepareWrite for rows with the given key columns.
type checkedTable struct {
	layout  *Layout
	version string
	key     []KeyColumn
}

func (c *checkedTable) covers(changes []dispatcher.Change) bool {
	return c != nil && slices.EqualFunc(c.key, changes[0].PK, func(a KeyColumn, b dispatcher.Column) bool {
		return a.Name == b.Name && a.Type == b.Type
	})
}

// checkTable returns the table's checked layout. It calls prepareWrite, unless the table's version shows that the cached
// result still holds.
func (tc *tableCheck) checkTable(ctx context.Context, tx sqltoken.Tx, changes []dispatcher.Change) (*Layout, error) {
	d, create := tc.cfg.Database, tc.cfg.Exclusive == nil
	p, ok := d.Rows.(Pipeliner)
	if !ok {
		return tc.prepareWrite(ctx, tx, changes, create)
	}
	before, err := p.Version(ctx, tx, tc.table)
	if err != nil {
		return nil, fmt.Errorf("read layout of table %s: %w", tc.table, err)
	}
	if tc.checked.covers(changes) && tc.checked.version == before {
		return tc.checked.layout, nil
	}
	tc.checked = nil
	tbl, err := tc.prepareWrite(ctx, tx, changes, create)
	if err != nil || tbl == nil {
		return nil, err
	}
	// Cache the layout only if prepareWrite has changed nothing. Its changes, such as creating the table, can still be
	// rolled back with this transaction.
	after, err := p.Version(ctx, tx, tc.table)
	if before != "" && after == before {
		tc.checked = &checkedTable{tbl, before, keyColumns(changes[0].PK)}
	}
	return tbl, err
}

// recorder collects statements instead of running them.
type recorder struct {
	sqltoken.Tx
	statements []sqltoken.Statement
}

// ExecContext implements sqltoken.Tx.
func (r *recorder) ExecContext(_ context.Context, query string, args ...any) (sql.Result, error) {
	r.statements = append(r.statements, sqltoken.Statement{SQL: query, Args: args})
	return nil, nil
}

// record returns the statements that write a batch, and false if it cannot be pipelined.
func (bw *batchWriter) record(ctx context.Context, p Pipeliner, batch *dispatcher.Batch) ([]sqltoken.Statement, bool) {
	rows, size := nextChunk(batch.Changes, bw.pace.limit)
	if batch.More != nil || batch.Copy != nil || rows < len(batch.Changes) || size > chunkBytes {
		return nil, false
	}
	if len(batch.Changes) == 0 {
		return nil, true
	}
	if readUpTo(batch.Changes) != 0 {
		return nil, false
	}
	if bw.staged || !bw.checks.checked.covers(batch.Changes) || bw.checks.checked.layout.KeyDeferred {
		return nil, false
	}
	tbl, r := bw.checks.checked.layout, &recorder{statements: []sqltoken.Statement{p.RequireVersion(bw.table, bw.checks.checked.version)}}
	if _, err := tbl.checkChanges(batch.Changes); err != nil {
		return nil, false // the layout may be outdated
	}
	err := bw.cfg.Database.Rows.Write(ctx, r, tbl, tbl.withoutGenerated(batch.Changes))
	return r.statements, err == nil
}

// pipeline writes a batch, or reports false if it must be written with ordinary statements.
func (bw *batchWriter) pipeline(ctx context.Context, batch *dispatcher.Batch, event *WriteEvent, allow func() error) (done bool, err error) {
	p, ok := bw.cfg.Database.Rows.(Pipeliner)
	if !ok || batch.SchemaChange != (fsm.Position{}) {
		return false, nil
	}
	statements, ok := bw.record(ctx, p, batch)
	if !ok {
		return false, nil
	}
	err = bw.guard.Pipelined(ctx, allow, toGuard(batch.Resume), func(ctx context.Context, conn *sql.Conn, first []sqltoken.Statement) error {
		send := func(s Session) error { return p.Send(ctx, s, append(first, statements...)) }
		if err := bw.pace.measure(len(batch.Changes), func() error { return withSession(conn, send) }); err != nil {
			return err
		}
		return bw.appendLedger(ctx, conn, event)
	})
	if errors.Is(err, ErrFallBack) {
		bw.checks.checked = nil
		return false, nil
	}
	return true, err
}

// withSession runs fn with the driver's side of a pool's connection.
func withSession(conn *sql.Conn, fn func(Session) error) error {
	return conn.Raw(func(c any) error {
		s, ok := c.(*trackedSession)
		if !ok {
			return fmt.Errorf("connection of unknown type %T", c)
		}
		return fn(s.Session)
	})
}

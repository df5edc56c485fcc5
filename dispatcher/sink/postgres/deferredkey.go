package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// A table whose key is deferred has a placeholder instead: a unique index on the key's columns, with a predicate that no row
// satisfies. It costs nothing to maintain, records the key in the catalog, and follows renames. The server refuses to use it for ON
// CONFLICT, so an upsert that missed the build would fail instead of inserting a duplicate.

var _ replica.KeyDeferrer = tables{}

const placeholderPrefix = replica.ReservedPrefix + "deferred_key_"

// placeholderQuery is a subquery for the oid of the placeholder of the table $1.$2.
const placeholderQuery = `SELECT x.indexrelid FROM pg_index x WHERE x.indrelid = ` + oid + ` AND x.indpred IS NOT NULL
	AND starts_with((SELECT relname FROM pg_class WHERE oid = x.indexrelid), '` + placeholderPrefix + `') LIMIT 1`

// MayDeferKeys implements [replica.KeyDeferrer]. If the database is also a source, its changefeeds would skip a table without a key.
func (tables) MayDeferKeys(ctx context.Context, tx sqltoken.Tx) (may bool, err error) {
	err = tx.QueryRowContext(ctx, "SELECT NOT "+isSourceCondition+" AND NOT EXISTS (SELECT FROM pg_publication)").Scan(&may)
	return may, err
}

// Size implements [replica.KeyDeferrer].
func (tables) Size(ctx context.Context, tx sqltoken.Tx, table string) (bytes int64, err error) {
	schema, name := splitTable(table)
	err = tx.QueryRowContext(ctx, "SELECT pg_relation_size("+oid+")", schema, name).Scan(&bytes)
	return bytes, err
}

func createPlaceholder(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout) error {
	schema, name := splitTable(tbl.Name)
	var id string
	if err := tx.QueryRowContext(ctx, "SELECT "+oid+"::text", schema, name).Scan(&id); err != nil {
		return err
	}
	return replica.Exec(ctx, tx,
		"CREATE UNIQUE INDEX "+quote(placeholderPrefix+id)+" ON "+quoteTable(tbl.Name)+" ("+tbl.KeyList()+") WHERE false")
}

// AwaitLock implements [replica.KeyDeferrer]. Unlike a barrier, it gives up after some seconds, so that the dispatcher can be stopped or moved
// before it tries again.
func (tables) AwaitLock(ctx context.Context, tx sqltoken.Tx, table string) error {
	var statementTimeout, lockTimeout string
	err := tx.QueryRowContext(ctx, "SELECT current_setting('statement_timeout'), current_setting('lock_timeout')").Scan(&statementTimeout, &lockTimeout)
	if err != nil {
		return err
	}
	if err := replica.Exec(ctx, tx, noTimeouts); err != nil {
		return err
	}
	err = retryLocksUpTo(ctx, tx, longWaitEvery, func(ctx context.Context) error { return replica.Exec(ctx, tx, "LOCK TABLE ONLY "+quoteTable(table)) })
	if err != nil {
		return err
	}
	return replica.Exec(ctx, tx, "SELECT set_config('statement_timeout', $1, true), set_config('lock_timeout', $2, true)", statementTimeout, lockTimeout)
}

// BuildKey implements [replica.KeyDeferrer]. The build may outlast the statement timeout.
func (tables) BuildKey(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout) error {
	table := quoteTable(tbl.Name)
	if err := replica.Exec(ctx, tx, "LOCK TABLE ONLY "+table); err != nil {
		return err
	}
	schema, name := splitTable(tbl.Name)
	var placeholder, timeout string
	var hasKey bool // someone has added it by hand
	err := tx.QueryRowContext(ctx, "SELECT coalesce(("+placeholderQuery+")::regclass::text, ''), current_setting('statement_timeout'), "+
		"EXISTS (SELECT FROM pg_index WHERE indisprimary AND indrelid = "+oid+")", schema, name).Scan(&placeholder, &timeout, &hasKey)
	if err != nil || placeholder == "" {
		return err
	}
	if err := replica.Exec(ctx, tx, "DROP INDEX "+placeholder); err != nil || hasKey {
		return err
	}
	const setTimeout = "SELECT set_config('statement_timeout', $1, true)"
	if err := replica.Exec(ctx, tx, setTimeout, "0"); err != nil {
		return err
	}
	err = replica.Exec(ctx, tx, "ALTER TABLE ONLY "+table+" ADD PRIMARY KEY ("+tbl.KeyList()+")")
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && isConflict(err) {
		return fmt.Errorf("%s: %w", e.Detail, e) // only the detail has the key
	}
	if err != nil {
		return err
	}
	return replica.Exec(ctx, tx, setTimeout, timeout)
}

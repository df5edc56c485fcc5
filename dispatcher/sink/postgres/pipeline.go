package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

var (
	_ replica.Pipeliner = rows{}
	_ replica.Loader    = rows{}
)

// versionQuery returns a table's version. It consists of the xmin of each catalog row that Layout and SideEffect read,
// which changes whenever such a row is written, and of the settings and the registration that the checks depend on. It
// returns no row for a partitioned table, because that table's partitions can have triggers of their own.
const versionQuery = `SELECT concat_ws('/', c.oid, c.xmin, row_security_active(c.oid), current_setting('session_replication_role'),
	ARRAY(SELECT xmin FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0),
	ARRAY(SELECT xmin FROM pg_index WHERE indrelid = c.oid),
	ARRAY(SELECT xmin FROM pg_trigger WHERE tgrelid = c.oid),
	ARRAY(SELECT xmin FROM pg_rewrite WHERE ev_class = c.oid),
	(SELECT key_columns FROM ` + replica.TablesTable + ` WHERE name = $3))
FROM pg_class c WHERE c.relname = $2 AND c.relkind = 'r' AND c.relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = $1)`

// Version implements [replica.Pipeliner].
func (rows) Version(ctx context.Context, tx sqltoken.Tx, table string) (string, error) {
	var version sql.NullString
	schema, name := splitTable(table)
	err := tx.QueryRowContext(ctx, "SELECT ("+versionQuery+")", schema, name, table).Scan(&version)
	return version.String, err
}

// RequireVersion implements [replica.Pipeliner]. Plain SQL has no statement that raises an error, so on a mismatch the
// query casts a message to an integer. The server logs that message.
func (rows) RequireVersion(table, version string) sqltoken.Statement {
	schema, name := splitTable(table)
	return sqltoken.Statement{
		SQL:  "SELECT CASE WHEN (" + versionQuery + ") = $4 THEN '0' ELSE 'the table has changed; Weir will read its layout again' END::int",
		Args: []any{schema, name, table, version},
	}
}

// Send implements [replica.Pipeliner].
func (rows) Send(ctx context.Context, s replica.Session, statements []sqltoken.Statement) error {
	own, err := ownSession(s)
	if err != nil {
		return err
	}
	var batch pgx.Batch
	for _, statement := range statements {
		batch.Queue(own.metadata.qualify(statement.SQL), statement.Args...)
	}
	return markRejected(own.Conn.Conn().SendBatch(ctx, &batch).Close())
}

func ownSession(s replica.Session) (*session, error) {
	own, ok := s.(*session)
	if !ok {
		return nil, fmt.Errorf("%v does not belong to this server", s)
	}
	return own, nil
}

// markRejected wraps [replica.ErrFallBack] around an error that ordinary statements would avoid, retry or explain better.
func markRejected(err error) error {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && (isPermanent(err) || isTableMismatch(e) || isDenied(err) || isDeadlock(err)) {
		return fmt.Errorf("%w: %w", replica.ErrFallBack, err)
	}
	return err
}

package sqlfence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// Table has the rows of all groups.
const Table = "weir_shard_fence"

// Dialect is a family of databases.
type Dialect uint8

// The dialects. MySQL includes MariaDB.
const (
	PostgreSQL Dialect = iota + 1
	MySQL
	SQLite
)

// String returns the name that `weir sql ddl` takes. The cluster's lists of cursors store it.
func (d Dialect) String() string {
	return map[Dialect]string{PostgreSQL: "postgresql", MySQL: "mysql", SQLite: "sqlite"}[d]
}

// Detect queries the database, because tracing libraries wrap drivers and so hide their types. It refuses a server whose connections are
// not wrapped.
func Detect(ctx context.Context, db *sql.DB) (Dialect, error) {
	var version string
	var probe Probe
	var dialect Dialect
	err := db.QueryRowContext(withRole(ctx, &probe), "SELECT version()").Scan(&version)
	switch {
	case err != nil && (strings.Contains(err.Error(), "no such function") || strings.Contains(err.Error(), "database is locked")):
		return SQLite, nil // these messages come from SQLite itself, whatever the driver
	case err != nil:
		return 0, fmt.Errorf("identify the database: %w", err)
	case strings.HasPrefix(version, "PostgreSQL"):
		dialect = PostgreSQL
	case strings.IndexAny(version, "0123456789") == 0:
		dialect = MySQL
	default:
		return 0, fmt.Errorf("%w: the database is %q; use PostgreSQL, MySQL, MariaDB or SQLite", ErrUnavailable, version)
	}
	if !probe.Wrapped.Load() {
		return 0, dialect.notWrapped("the *sql.DB")
	}
	return dialect, nil
}

// literal quotes text. The fence avoids parameters, because many drivers prepare such a statement in a round trip of its own, after
// which a pooler may have switched the connection. Escape sequences depend on a session's settings, so unusual text is hexadecimal.
func (d Dialect) literal(text string) string {
	quoted := "'" + strings.ReplaceAll(text, "'", "''") + "'"
	switch {
	case d == SQLite || isPlain(text):
		return quoted
	case d == MySQL:
		return "_utf8mb4 X'" + hex.EncodeToString([]byte(text)) + "'"
	default:
		return "convert_from(decode('" + hex.EncodeToString([]byte(text)) + "', 'hex'), 'UTF8')"
	}
}

func isPlain(text string) bool {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:;"
	return strings.Trim(text, plain) == ""
}

func (d Dialect) list(texts []string) string {
	literals := make([]string, len(texts))
	for i, text := range texts {
		literals[i] = d.literal(text)
	}
	return strings.Join(literals, ", ")
}

// querier is a *sql.Conn or a *sql.Tx.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// query scans each result row into the fields of a T.
func query[T any](ctx context.Context, q querier, statement string, fields func(*T) []any, args ...any) (all []T, err error) {
	rows, err := q.QueryContext(ctx, statement, args...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var next T
		if err := rows.Scan(fields(&next)...); err != nil {
			return nil, err
		}
		all = append(all, next)
	}
	return all, rows.Err()
}

func column[T any](value *T) []any { return []any{value} }

// Discard keeps a connection from returning to the application's pool.
func Discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return driver.ErrBadConn })
}

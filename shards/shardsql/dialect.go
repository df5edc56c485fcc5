package shardsql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"strings"

	"github.com/weir-project/weir/fence/sqltoken"
)

type kind uint8

const (
	postgres kind = iota + 1
	mysql
	sqlite
)

// detect queries the database, because tracing libraries wrap drivers and so hide their types.
func detect(ctx context.Context, db *sql.DB) (kind, error) {
	var version string
	err := db.QueryRowContext(ctx, "SELECT version()").Scan(&version)
	switch {
	case err != nil && (strings.Contains(err.Error(), "no such function") || strings.Contains(err.Error(), "database is locked")):
		return sqlite, nil // these messages come from SQLite itself, whatever the driver
	case err != nil:
		return 0, fmt.Errorf("identify the database: %w", err)
	case strings.HasPrefix(version, "PostgreSQL"):
		return postgres, nil
	case strings.IndexAny(version, "0123456789") == 0:
		return mysql, nil
	default:
		return 0, fmt.Errorf("shardsql supports PostgreSQL, MySQL, MariaDB and SQLite, but the database is %q", version)
	}
}

// guardConfig returns the settings of a claim that depend on the database.
//
// A successor can terminate a stalled write, but not a stalled claim, whose token it cannot see. The server must end such a claim
// by a timeout. The pool belongs to the application, so the timeout is set only for the claim's transaction.
func (k kind) guardConfig() sqltoken.Config {
	var config sqltoken.Config
	switch k {
	case postgres:
		config.Dialect = sqltoken.PostgreSQL()
		config.Begin = execAll(config.Dialect.Begin, "SET LOCAL idle_in_transaction_session_timeout = '3s'")
	case mysql:
		config.Dialect = sqltoken.MySQL()
		config.Begin = execAll("SET @weir_wait_timeout = @@SESSION.wait_timeout", "SET SESSION wait_timeout = 3",
			"SET TRANSACTION ISOLATION LEVEL READ COMMITTED", // gap locks would make the claims of different shards deadlock
			config.Dialect.Begin)
		config.AfterTx = restoreWaitTimeout
		config.GaveUp = func(err error) bool { return strings.Contains(err.Error(), "Deadlock found") }
	case sqlite:
		config.Dialect = sqltoken.SQLite()
		begin := execAll(config.Dialect.Begin)
		config.Begin = func(ctx context.Context, conn *sql.Conn) error {
			if err := ensureBusyTimeout(ctx, conn); err != nil {
				return err
			}
			return begin(ctx, conn)
		}
	}
	config.Dialect = config.Dialect.InTables(fenceTable)
	return config
}

func execAll(statements ...string) func(context.Context, *sql.Conn) error {
	return func(ctx context.Context, conn *sql.Conn) error {
		for _, statement := range statements {
			if _, err := conn.ExecContext(ctx, statement); err != nil {
				return err
			}
		}
		return nil
	}
}

func restoreWaitTimeout(ctx context.Context, conn *sql.Conn) {
	if _, err := conn.ExecContext(ctx, "SET SESSION wait_timeout = @weir_wait_timeout"); err != nil {
		_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // makes the pool discard the connection
	}
}

// ensureBusyTimeout makes a SQLite connection wait for the writers of other processes. By default it would fail at once.
func ensureBusyTimeout(ctx context.Context, conn *sql.Conn) error {
	var ms int
	err := conn.QueryRowContext(ctx, "PRAGMA busy_timeout").Scan(&ms)
	if err == nil && ms == 0 {
		_, err = conn.ExecContext(ctx, "PRAGMA busy_timeout = 5000")
	}
	if err != nil {
		return fmt.Errorf("set the busy timeout: %w", err)
	}
	return nil
}

package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/libpq"
)

// settings returns the parameters of every session. They ensure that copied and streamed values are formatted identically, and
// they override what the database's owner may have set with ALTER DATABASE. The search path excludes every schema in which another
// role could create a function or operator that would take the place of a built-in one and run as Weir's user.
func settings() map[string]string {
	return map[string]string{
		"client_encoding": "UTF8", "datestyle": "ISO, MDY", "intervalstyle": "postgres", "timezone": "UTC",
		"extra_float_digits": "1", "bytea_output": "hex", "search_path": "pg_catalog, pg_temp",
		"standard_conforming_strings": "on", "quote_all_identifiers": "off", "default_transaction_isolation": "read committed",
		"array_nulls": "on", "xmloption": "content", "transform_null_equals": "off",
		"statement_timeout": "0", "idle_in_transaction_session_timeout": "0",
		"jit":                 "off",     // compiling a catalog query takes longer than running it
		"row_security":        "off",     // a query that a policy would filter fails instead
		"client_min_messages": "warning", // wal2json reports omitted changes as warnings
	}
}

// prepareSession completes the settings of a new or reset session. As a parameter, lc_monetary would hide the database's own; see money.go.
const prepareSession = "SET lc_monetary = 'C'; " + libpq.FlushCommits

// printPath is the search path under which values are printed. The path decides whether regclass values and wal2json's type
// names include their schema, and existing replicas hold them without "public.". Other roles may create objects in public,
// so a statement that runs under this path must qualify every name, including operators.
const printPath = "search_path = pg_catalog, public, pg_temp"

// connect opens a session at the first host that accepts it. With replication set, the session can also stream the WAL. Ordinary
// sessions must be opened only by the pool, which limits their number.
func (l *location) connect(ctx context.Context, replication bool) (*pgconn.PgConn, error) {
	return libpq.Connect(ctx, l.hosts, func(config *pgx.ConnConfig) (*pgconn.PgConn, error) {
		host := *l
		host.config = &config.Config
		return host.connectHost(ctx, replication)
	})
}

// connectHost is connect for the host of l.config.
func (l *location) connectHost(ctx context.Context, replication bool) (*pgconn.PgConn, error) {
	config := l.config.Copy()
	maps.Copy(config.RuntimeParams, settings())
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		return pgproto3.NewFrontend(&sizeLimiter{from: r, limit: l.maxRow, keep: l.keepOfOversized}, w)
	}
	if replication {
		config.RuntimeParams["replication"] = "database"
	}
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, l.translateError("connect", err)
	}
	// Dispatchers rely on a copy request or a change of the publication as soon as it has committed, so a crash must not
	// undo it, whatever the server's synchronous_commit is.
	if _, err := querySimple(ctx, conn, prepareSession); err != nil {
		closeConn(conn)
		return nil, l.translateError("connect", err)
	}
	if err := l.checkServer(ctx, conn); err != nil {
		return nil, l.translateError("connect", err)
	}
	return conn, nil
}

// allowRawText turns off the server's check that the text of a SQL_ASCII database is valid UTF-8. The caller must then
// check it. With the server's check, the first invalid value would end the stream of all tables instead of skipping one.
func allowRawText(ctx context.Context, conn *pgconn.PgConn) error {
	if conn.ParameterStatus("server_encoding") != "SQL_ASCII" || conn.ParameterStatus("client_encoding") == "SQL_ASCII" {
		return nil
	}
	_, err := querySimple(ctx, conn, "SET client_encoding = SQL_ASCII")
	return err
}

// closeConn closes a session, which aborts its work at the server.
func closeConn(conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = conn.Close(ctx) // the socket is closed even on error
}

// textRow is a result row in text format. A nil value is NULL.
type textRow [][]byte

func (t textRow) at(i int) string { return string(t[i]) }

// queryParams runs one statement with text parameters and returns its rows.
func queryParams(ctx context.Context, conn *pgconn.PgConn, sql string, params ...string) ([]textRow, error) {
	return readRows(conn.ExecParams(ctx, sql, textParams(params), nil, nil, nil))
}

// queryPrepared is queryParams for the catalog queries that run for every table or page, and that take much longer to plan than
// to run. The session keeps the statement, so sql must be one of a fixed set of texts.
func queryPrepared(ctx context.Context, conn *pgconn.PgConn, sql string, params ...string) ([]textRow, error) {
	prepared := conn.CustomData()
	name, ok := prepared[sql].(string)
	if !ok {
		name = "weir_" + rand.Text() // a failed Prepare may leave its statement behind, so names are never reused
		if _, err := conn.Prepare(ctx, name, sql, nil); err != nil {
			return nil, err
		}
		prepared[sql] = name
	}
	return readRows(conn.ExecPrepared(ctx, name, textParams(params), nil, nil))
}

func textParams(params []string) [][]byte {
	values := make([][]byte, len(params))
	for i, p := range params {
		values[i] = []byte(p)
	}
	return values
}

func readRows(reader *pgconn.ResultReader) ([]textRow, error) {
	result := reader.Read()
	rows := make([]textRow, len(result.Rows))
	for i, r := range result.Rows {
		rows[i] = r
	}
	return rows, result.Err
}

// querySimple runs statements with the simple query protocol, which also works on replication connections.
func querySimple(ctx context.Context, conn *pgconn.PgConn, sql string) ([]textRow, error) {
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, err
	}
	var rows []textRow
	for _, result := range results {
		for _, r := range result.Rows {
			rows = append(rows, r)
		}
	}
	return rows, nil
}

// explain calls translateError, unless err is nil or already has a reason code.
func (l *location) explain(action string, err error) error {
	if _, explained := errors.AsType[*dispatcher.StopError](err); explained || err == nil {
		return err
	}
	return l.translateError(action, err)
}

// pollWhile repeats a boolean query until it is false. The query itself sleeps for 20 ms while the condition holds.
func pollWhile(ctx context.Context, conn *pgconn.PgConn, condition string, params ...string) error {
	for {
		row, err := singleRow(queryParams(ctx, conn, "SELECT c, pg_sleep(0.02 * c::int) FROM (SELECT "+condition+") AS q (c)", params...))
		if err != nil || row.at(0) != "t" {
			return err
		}
	}
}

func singleRow(rows []textRow, err error) (textRow, error) {
	switch {
	case err != nil:
		return nil, err
	case len(rows) != 1:
		return nil, fmt.Errorf("expected one row, got %d", len(rows))
	default:
		return rows[0], nil
	}
}

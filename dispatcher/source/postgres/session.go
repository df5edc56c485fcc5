package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
)

// settings make every session print values alike: those that are copied and those of the log must not differ.
func settings() map[string]string {
	return map[string]string{
		"application_name": "weir", "client_encoding": "UTF8", "datestyle": "ISO, MDY", "intervalstyle": "postgres", "timezone": "UTC",
		"extra_float_digits": "1", "bytea_output": "hex", "search_path": "public",
		"statement_timeout": "0", "idle_in_transaction_session_timeout": "0",
		"row_security":        "off",     // a query that a policy would filter fails instead
		"client_min_messages": "warning", // wal2json reports omitted changes as warnings
	}
}

// connect opens a session; with replication it can also stream the log.
func (l *location) connect(ctx context.Context, replication bool) (*pgconn.PgConn, error) {
	config := l.config.Copy()
	maps.Copy(config.RuntimeParams, settings())
	if replication {
		config.RuntimeParams["replication"] = "database"
	}
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, l.explain("connect", err)
	}
	return conn, nil
}

// hangUp closes a session; the server ends whatever it was doing.
func hangUp(conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = conn.Close(ctx) // it is closed whatever this says
}

// text are the values of a row; nil is NULL.
type text [][]byte

func (t text) at(i int) string { return string(t[i]) }

// ask runs one statement with text parameters and returns its rows.
func ask(ctx context.Context, conn *pgconn.PgConn, sql string, params ...string) ([]text, error) {
	values := make([][]byte, len(params))
	for i, p := range params {
		values[i] = []byte(p)
	}
	result := conn.ExecParams(ctx, sql, values, nil, nil, nil).Read()
	rows := make([]text, len(result.Rows))
	for i, r := range result.Rows {
		rows[i] = r
	}
	return rows, result.Err
}

// tell runs statements without parameters, also in a session that streams.
func tell(ctx context.Context, conn *pgconn.PgConn, sql string) ([]text, error) {
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, err
	}
	var rows []text
	for _, result := range results {
		for _, r := range result.Rows {
			rows = append(rows, r)
		}
	}
	return rows, nil
}

// with runs fn in a session of its own.
func (l *location) with(ctx context.Context, doing string, fn func(*pgconn.PgConn) error) error {
	conn, err := l.connect(ctx, false)
	if err != nil {
		return err
	}
	defer hangUp(conn)
	err = fn(conn)
	if _, explained := errors.AsType[*dispatcher.StopError](err); explained || err == nil {
		return err
	}
	return l.explain(doing, err)
}

func one(rows []text, err error) (text, error) {
	switch {
	case err != nil:
		return nil, err
	case len(rows) != 1:
		return nil, fmt.Errorf("%d rows instead of one", len(rows))
	default:
		return rows[0], nil
	}
}

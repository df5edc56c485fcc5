package shardmysql

import (
	"context"
	"database/sql/driver"
)

type driverStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
	driver.NamedValueChecker
}

// stmt is a prepared statement, which can outlast any number of transactions.
type stmt struct {
	driverStmt

	conn  *conn
	query string
}

func (s *stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return run(ctx, s.conn, s.query, func() (driver.Result, error) { return s.driverStmt.ExecContext(ctx, args) })
}

func (s *stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return run(ctx, s.conn, s.query, func() (driver.Rows, error) { return s.conn.watchRows(s.driverStmt.QueryContext(ctx, args)) })
}

func (s *stmt) Exec(args []driver.Value) (driver.Result, error) {
	return s.ExecContext(context.Background(), named(args))
}

func (s *stmt) Query(args []driver.Value) (driver.Rows, error) {
	return s.QueryContext(context.Background(), named(args))
}

func (s *stmt) Close() error {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	return s.driverStmt.Close()
}

type driverRows interface {
	driver.RowsColumnScanner
	driver.RowsNextResultSet
	driver.RowsColumnTypeDatabaseTypeName
	driver.RowsColumnTypeNullable
	driver.RowsColumnTypePrecisionScale
	driver.RowsColumnTypeScanType
}

// rows reports its errors to a fenced transaction, because a query can meet a deadlock after its first rows.
type rows struct {
	driverRows

	tx *transaction
}

func (c *conn) watchRows(inner driver.Rows, err error) (driver.Rows, error) {
	if c.tx == nil || c.tx.connGuard == nil {
		return inner, err
	}
	full, err := as[driverRows](inner, err)
	if err != nil {
		return nil, err
	}
	return rows{driverRows: full, tx: c.tx}, nil
}

func (r rows) Next(values []driver.Value) error { return r.tx.note(r.driverRows.Next(values)) }

func (r rows) NextRow() error { return r.tx.note(r.driverRows.NextRow()) }

func (r rows) NextResultSet() error { return r.tx.note(r.driverRows.NextResultSet()) }

func (r rows) Close() error { return r.tx.note(r.driverRows.Close()) }

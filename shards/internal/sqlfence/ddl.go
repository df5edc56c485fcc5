package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/weir-project/weir/fence/sqltoken"
)

var errDDLForbidden = errors.New("the worker is configured to run no DDL")

// DDL returns the statements that create or upgrade everything that workers need in a database. They can be repeated.
func (d Dialect) DDL() []string {
	statements := []string{d.schema(), d.cursorSchema()}
	if d == PostgreSQL {
		statements = append(statements, postgresInstall)
	}
	return statements
}

// schema returns the statement that creates the table. It is that of a sink's fence, under another name.
func (d Dialect) schema() string {
	sink := map[Dialect]func() sqltoken.Dialect{PostgreSQL: sqltoken.PostgreSQL, MySQL: sqltoken.MySQL, SQLite: sqltoken.SQLite}[d]().Schema
	return strings.ReplaceAll(sink[len(sink)-1], sqltoken.FenceTable, Table)
}

func (d Dialect) cursorSchema() string {
	if d == MySQL {
		return strings.ReplaceAll(cursorTable, "${text}", cursorMySQLText) + cursorMySQLOptions
	}
	return strings.ReplaceAll(cursorTable, "${text}", "TEXT")
}

// define sends all of a worker's DDL, so that ForbidDDL is checked in one place.
func (s store) define(ctx context.Context, statement string) error {
	if s.ForbidDDL {
		return errDDLForbidden
	}
	_, err := s.conn.ExecContext(ctx, statement)
	return err
}

// explainUnreadable takes the error of a read, and that of an attempt to create the table before it.
func (s store) explainUnreadable(table string, read, creation error) error {
	if s.Dialect.Classify(read) != Refused {
		return read
	}
	if creation != nil {
		read = fmt.Errorf("%w; %w", read, creation)
	}
	return fmt.Errorf("%w: cannot read or create the table %s; apply the output of `weir sql ddl`, and grant SELECT, INSERT and UPDATE "+
		"on the table: %w", ErrUnavailable, table, read)
}

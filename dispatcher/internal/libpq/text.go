package libpq

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"
)

// TextConn runs queries whose values stay as the server prints them.
type TextConn struct{ Conn *pgconn.PgConn }

// Exec runs statements that return no rows.
func (c TextConn) Exec(ctx context.Context, sql string) error { return c.Conn.Exec(ctx, sql).Close() }

// Query passes each row to yield, with nil for NULL. The values are valid only during that call.
func (c TextConn) Query(ctx context.Context, sql string, args []any, yield func(values [][]byte) error) error {
	params := make([][]byte, len(args))
	for i, arg := range args {
		params[i] = fmt.Append([]byte{}, arg) // nil would be NULL
	}
	var err error
	result := c.Conn.ExecParams(ctx, sql, params, nil, nil, nil)
	for err == nil && result.NextRow() {
		err = yield(result.Values())
	}
	_, closeErr := result.Close()
	return cmp.Or(err, closeErr)
}

//go:build full

package shardsql_test

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"github.com/weir-project/weir/shards/shardmysql"
	"github.com/weir-project/weir/shards/shardpgx"
)

// interceptor runs around each call of the driver that is a round trip to the database.
type interceptor func(statement string, send func() error) error

// intercepted returns a pool of one connection.
func (r *rig) intercepted(around interceptor) *sql.DB {
	db := sql.OpenDB(connector{rig: r, around: around})
	db.SetMaxOpenConns(1)
	r.t.Cleanup(func() { _ = db.Close() })
	return db
}

type connector struct {
	rig    *rig
	around interceptor
	// rewrite changes the text of statements, if it is not nil.
	rewrite *strings.Replacer
}

func (c connector) Driver() driver.Driver { return c.rig.db.Driver() }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := c.connect(ctx)
	if err != nil {
		return nil, err
	}
	outer := conn{fullConn: inner.(fullConn), around: c.around, rewrite: cmp.Or(c.rewrite, strings.NewReplacer())}
	if c.rig.traced {
		return tracedConn{outer}, nil
	}
	if hooks, ok := inner.(sqlite.HookRegisterer); ok {
		return hookedConn{conn: outer, HookRegisterer: hooks}, nil
	}
	return outer, nil
}

func (c connector) connect(ctx context.Context) (driver.Conn, error) {
	_, address := c.rig.address()
	address += c.rig.ownerParameters
	switch {
	case c.rig.isSQLite():
		return c.Driver().Open(address)
	case c.rig.isMySQL():
		config, err := mysql.ParseDSN(address)
		require.NoError(c.rig.t, err)
		inner, err := shardmysql.NewConnector(config)
		require.NoError(c.rig.t, err)
		return inner.Connect(ctx)
	default:
		config, err := pgx.ParseConfig(address)
		require.NoError(c.rig.t, err)
		shardpgx.Configure(config)
		return stdlib.GetConnector(*config).Connect(ctx)
	}
}

type fullConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ExecerContext
	driver.QueryerContext
	driver.SessionResetter
}

type conn struct {
	fullConn
	around  interceptor
	rewrite *strings.Replacer
}

type hookedConn struct {
	conn
	sqlite.HookRegisterer
}

type tracedConn struct{ conn }

func (c tracedConn) Raw() driver.Conn { return c.fullConn }

func intercept[T any](around interceptor, statement string, send func() (T, error)) (result T, err error) {
	err = around(statement, func() (err error) {
		result, err = send()
		return err
	})
	return result, err
}

// Prepare follows an ExecContext or QueryContext that the driver has declined. That call stands in for the statement's execution.
func (c conn) Prepare(query string) (driver.Stmt, error) {
	return intercept(c.around, "PREPARE "+query, func() (driver.Stmt, error) { return c.fullConn.Prepare(query) })
}

func (c conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return intercept(c.around, query, func() (driver.Result, error) { return c.fullConn.ExecContext(ctx, c.rewrite.Replace(query), args) })
}

func (c conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return intercept(c.around, query, func() (driver.Rows, error) { return c.fullConn.QueryContext(ctx, c.rewrite.Replace(query), args) })
}

func (c conn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	inner, err := intercept(c.around, "BEGIN", func() (driver.Tx, error) { return c.fullConn.BeginTx(ctx, options) })
	return driverTx{inner: inner, around: c.around}, err
}

type driverTx struct {
	inner  driver.Tx
	around interceptor
}

func (t driverTx) Commit() error   { return t.around("COMMIT", t.inner.Commit) }
func (t driverTx) Rollback() error { return t.around("ROLLBACK", t.inner.Rollback) }

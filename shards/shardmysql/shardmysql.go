// Package shardmysql opens connections of go-sql-driver/mysql on which the fence of package shardsql takes the place of BEGIN, and writes
// nothing. Once a fenced transaction has ended early, they refuse its remaining statements. Everything else runs as without this package.
//
// A shard's transactions run in parallel on these connections, so they need their own row locks, as they do without Weir.
// docs/shards/sql.md has the costs and limits.
package shardmysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"io"

	"github.com/go-sql-driver/mysql"

	"github.com/weir-project/weir/shards/internal/sqlfence"
)

// Open replaces sql.Open("mysql", dsn).
func Open(dsn string) (*sql.DB, error) {
	inner, err := mysql.MySQLDriver{}.OpenConnector(dsn)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector{inner}), nil
}

// NewConnector replaces [mysql.NewConnector].
func NewConnector(config *mysql.Config) (driver.Connector, error) {
	inner, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	return connector{inner}, nil
}

type connector struct{ driver.Connector }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := as[driverConn](c.Connector.Connect(ctx))
	if err != nil {
		return nil, err
	}
	return &conn{driverConn: inner, session: sqlfence.MySQLSession{Conn: inner}}, nil
}

// as gives access to the optional methods of a driver's result, which a wrapper has to pass on.
func as[T any](result io.Closer, err error) (T, error) {
	full, ok := result.(T)
	if err == nil && !ok {
		_ = result.Close()
		err = fmt.Errorf("%w: shardmysql does not support this version of %T; use the version that Weir requires", sqlfence.ErrUnavailable, result)
	}
	return full, err
}

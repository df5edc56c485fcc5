// Package shardmysql opens the connections of go-sql-driver/mysql that package shardsql needs for MySQL and MariaDB. On them, the fence
// takes the place of BEGIN, and writes nothing. Inside a fenced transaction, they refuse every statement that could end it, such as DDL,
// or CALL without the option shardsql.XA. Everything else runs as without this package.
//
// A shard's transactions run in parallel, so they need their own row locks, as they do without Weir.
// docs/reference/sql-drivers.md has the costs and limits.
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

// Open replaces sql.Open("mysql", dsn). The pool opens at most 16 connections, unless you call SetMaxOpenConns.
func Open(dsn string) (*sql.DB, error) {
	config, err := mysql.ParseDSN(dsn)
	if err != nil {
		return nil, err
	}
	wrapped, err := NewConnector(config)
	if err != nil {
		return nil, err
	}
	return sqlfence.Limit(sql.OpenDB(wrapped)), nil
}

// NewConnector replaces [mysql.NewConnector].
func NewConnector(config *mysql.Config) (driver.Connector, error) {
	inner, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	return connector{Connector: inner, multiStatements: config.MultiStatements}, nil
}

type connector struct {
	driver.Connector

	multiStatements bool
}

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := as[driverConn](c.Connector.Connect(ctx))
	if err != nil {
		return nil, err
	}
	return &conn{driverConn: inner, multiStatements: c.multiStatements, session: sqlfence.MySQLSession{Conn: inner}}, nil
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

// Package shardpgx opens connections of pgx on which the transactions of package shardsql need no additional round trip. BEGIN and the
// fence's hold travel with the application's first statement, and a statement that would end such a transaction early is refused.
// Everything else runs as on any connection of pgx, with the same types.
//
// docs/shards/sql.md says what a transaction's function is promised before its first statement.
package shardpgx

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/multitracer"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/weir-project/weir/shards/internal/sqlfence"
)

// Open replaces sql.Open("pgx", url). The pool opens at most 16 connections, unless you call SetMaxOpenConns.
func Open(url string) (*sql.DB, error) { return open(url) }

func open(url string, options ...stdlib.OptionOpenDB) (*sql.DB, error) {
	first, err := pgx.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	// The URL can refer to files with a password or certificates. Like sql.Open, read them for each connection, so that they can be rotated.
	parseAgain := stdlib.OptionBeforeConnect(func(_ context.Context, config *pgx.ConnConfig) error {
		current, err := pgx.ParseConfig(url)
		if err != nil {
			return err
		}
		*config = *current
		Configure(config)
		return nil
	})
	return sqlfence.Limit(stdlib.OpenDB(*first, append(options, parseAgain)...)), nil
}

// NewPool replaces [pgxpool.New]. Unless the URL sets pool_max_conns, the pool opens at most 16 connections, however many CPUs there are.
func NewPool(ctx context.Context, url string) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	given, err := pgconn.ParseConfig(url) // pgxpool has removed its own parameters
	if err != nil {
		return nil, err
	}
	if given.RuntimeParams["pool_max_conns"] == "" {
		config.MaxConns = min(config.MaxConns, max(sqlfence.PoolSize, config.MinConns, config.MinIdleConns))
	}
	Configure(config.ConnConfig)
	return pgxpool.NewWithConfig(ctx, config)
}

// Configure is for an application that builds its own configuration. It extends Tracer and AfterConnect, so call it after setting those.
func Configure(config *pgx.ConnConfig) {
	if config.Tracer == nil {
		config.Tracer = tracer{}
	} else {
		config.Tracer = multitracer.New(config.Tracer, tracer{})
	}
	next := config.AfterConnect
	config.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		if err := insertWire(ctx, conn); err != nil || next == nil {
			return err
		}
		return next(ctx, conn)
	}
}

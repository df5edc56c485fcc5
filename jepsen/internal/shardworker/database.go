package main

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

const (
	urlFile = "database.url"
	// maxConnections leaves room for every shard, and for connections that a partition has blocked.
	maxConnections = "32"
	failsafeLimit  = time.Hour
)

// database is one pool of connections, with both of its interfaces. All shards of the process share it.
type database struct {
	native   *pgxpool.Pool
	standard *sql.DB
	failsafe shards.Failsafe
}

var openDatabase = sync.OnceValues(func() (database, error) {
	url, err := os.ReadFile(urlFile)
	if err != nil {
		return database{}, err
	}
	native, err := shardpgx.NewPool(context.Background(), string(url)+"&pool_max_conns="+maxConnections)
	if err != nil {
		return database{}, err
	}
	standard := stdlib.OpenDBFromPool(native)
	return database{native: native, standard: standard, failsafe: shardsql.Failsafe(standard, failsafeLimit)}, nil
})

// awaitDatabase waits for the harness, which starts the database after the workers.
func awaitDatabase(ctx context.Context) (database, error) {
	_, err := os.Stat(urlFile)
	for errors.Is(err, os.ErrNotExist) && ctx.Err() == nil {
		time.Sleep(workTime)
		_, err = os.Stat(urlFile)
	}
	if err != nil {
		return database{}, err
	}
	return openDatabase()
}

// deferredFailsafe is shardsql.Failsafe for a database whose address is not known yet.
func deferredFailsafe() shards.Failsafe {
	return shards.Failsafe{
		Limit: failsafeLimit,
		Claim: func(ctx context.Context, s *shards.Shard) error {
			db, err := awaitDatabase(ctx)
			if err != nil {
				return err
			}
			return db.failsafe.Claim(ctx, s)
		},
		Confirm: func(ctx context.Context, s *shards.Shard) error {
			db, _ := openDatabase() // the claim has opened it
			return db.failsafe.Confirm(ctx, s)
		},
	}
}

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
)

const (
	urlFile = "database.url"
	// maxConnections leaves room for every shard, and for connections that a partition has blocked.
	maxConnections = "32"
)

// database is one pool of connections, with both of its interfaces. All shards of the process share it.
type database struct {
	native   *pgxpool.Pool
	standard *sql.DB
}

var openDatabase = sync.OnceValues(func() (database, error) {
	url, err := os.ReadFile(urlFile)
	if err != nil {
		return database{}, err
	}
	native, err := pgxpool.New(context.Background(), string(url)+"&pool_max_conns="+maxConnections)
	if err != nil {
		return database{}, err
	}
	return database{native: native, standard: stdlib.OpenDBFromPool(native)}, nil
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

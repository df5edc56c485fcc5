// Package shardworker is the application whose shard groups the upgrade archives contain. The rolling upgrade runs it too.
//
// Fence rows are written by the library that a worker links, not by the weir binary. The generator of an archive therefore compiles
// this directory inside the release's source tree, and the tests run it with the current library. It must compile with the
// newest release and with the working tree.
package shardworker

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	_ "modernc.org/sqlite" // the driver of the shard that has no server

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

const (
	// Dir is this directory, relative to the repository's root.
	Dir = "jepsen/internal/upgrade/shardworker"
	// Lease is short, because the tests wait for leases to expire.
	Lease = 3 * time.Second
	// Group has one shard for each kind of database, and the shard Poison.
	Group = "tenants"
	// Poison is the shard whose handler fails fatally, which parks it.
	Poison = "poison"
	// Schema is the table in which a shard numbers its writes, and records the token of each.
	Schema = "CREATE TABLE shard_writes (n BIGINT PRIMARY KEY, token BIGINT NOT NULL)"
)

// Config configures a worker.
type Config struct {
	Name    string
	Servers []string
	// Databases maps the name of a shard to its database. A shard that is not listed does nothing.
	Databases map[string]Database
	// Count, unless it is zero, makes the worker one of the resized groups, and creates those that are missing.
	Count int
	// Consume makes the resized groups handle the events of [EventSchema] with a cursor.
	Consume bool
	// Failsafe lets the resized groups continue without the cluster. Only the worker in Go supports it.
	Failsafe bool
}

// Database is a SQLite file, or else a database at a server.
type Database struct {
	File   string
	Server database.Database
	// URL repeats Server for the worker in Python.
	URL string
}

// Open returns a new pool.
func (d Database) Open() (*sql.DB, error) {
	if d.File != "" {
		return sql.Open("sqlite", "file:"+d.File+"?_pragma=busy_timeout(60000)")
	}
	return openServer(d.Server)
}

// Main runs a worker until the process gets SIGTERM. Its argument is a [Config] in JSON.
func Main(argument string) error {
	var config Config
	if err := json.Unmarshal([]byte(argument), &config); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	return Run(ctx, config)
}

// Run works for Group, or for the resized groups, until ctx is canceled.
func Run(ctx context.Context, config Config) error {
	if config.Count != 0 {
		return runResizedGroups(ctx, config)
	}
	worker := shards.Config{Group: Group, Name: config.Name, Servers: config.Servers, Lease: Lease, StopGrace: time.Minute}
	return shards.Run(ctx, worker, func(ctx context.Context, s *shards.Shard) error {
		if s.Name() == Poison {
			return shards.Fatal(errors.New("bad row"))
		}
		if at, ok := config.Databases[s.Name()]; ok {
			return write(ctx, s, at)
		}
		<-ctx.Done()
		return nil
	})
}

func write(ctx context.Context, s *shards.Shard, at Database) error {
	db, err := at.Open()
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }() // every transaction has ended
	insert := fmt.Sprintf("INSERT INTO shard_writes SELECT COALESCE(MAX(n), 0) + 1, %d FROM shard_writes", s.Token())
	for {
		err := shardsql.Tx(ctx, db, s, func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, insert)
			return err
		})
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(200 * time.Millisecond):
		}
	}
}

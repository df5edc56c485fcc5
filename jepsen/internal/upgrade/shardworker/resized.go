package shardworker

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

const (
	// ResizedPrefix and the name of a database are the name of the group that writes to it. Each database has a group of its own,
	// because a shard that wrote to all of them would be stopped by the first fence, and never reach the others.
	ResizedPrefix = "resized-"
	// KeySchema has a row for each key, with the token of its last write and the number of writes with a lower token than the one before.
	KeySchema = "CREATE TABLE key_writes (k INT PRIMARY KEY, token BIGINT NOT NULL, writes INT NOT NULL, stale INT NOT NULL)"
)

// runResizedGroups works for the group of each database until ctx is canceled. worker.py does the same in Python.
func runResizedGroups(ctx context.Context, config Config) (err error) {
	done := make(chan error, len(config.Databases))
	for name, at := range config.Databases {
		go func() { done <- runResized(ctx, config, name, at) }()
	}
	for range config.Databases {
		err = errors.Join(err, <-done)
	}
	return err
}

func runResized(ctx context.Context, config Config, name string, at Database) error {
	db, err := at.Open()
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }() // every transaction has ended
	worker := shards.Config{
		Group: ResizedPrefix + name, Name: config.Name, Servers: config.Servers, Count: config.Count, Resizable: true,
		Lease: Lease, StopGrace: time.Minute,
	}
	if config.Failsafe {
		worker.Failsafe = shardsql.Failsafe(db, time.Hour)
	}
	interval := shardsql.PollInterval(500 * time.Millisecond)
	return shards.Run(ctx, worker, func(ctx context.Context, s *shards.Shard) error {
		//nolint:gosec // the values are numbers, and the three databases spell placeholders differently
		update := fmt.Sprintf("UPDATE key_writes SET stale = stale + CASE WHEN token > %[1]d THEN 1 ELSE 0 END, token = %[1]d, writes = writes + 1 "+
			"WHERE k %% %d = %d", s.Token(), s.Keys().Count, s.Keys().Number)
		if config.Consume {
			return consume(ctx, db, s, func(ctx context.Context, tx *sql.Tx, cursor *shardsql.Cursor) error {
				if _, err := tx.ExecContext(ctx, update); err != nil {
					return err
				}
				return handleEvents(ctx, tx, s, cursor)
			}, interval)
		}
		return shardsql.Poll(ctx, db, s, func(ctx context.Context, tx *sql.Tx) (int, error) {
			_, err := tx.ExecContext(ctx, update)
			return 0, err
		}, interval)
	})
}

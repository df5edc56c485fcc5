// Command counter is the worker of docs/shards/tutorial.md. Its arguments are its name and a SQLite file.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	_ "modernc.org/sqlite"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

// increment commits only while this worker owns the shard.
func increment(ctx context.Context, db *sql.DB, s *shards.Shard) error {
	const upsert = "INSERT INTO counters VALUES ($1, 1) ON CONFLICT (shard) DO UPDATE SET n = n + 1 RETURNING n"
	var n int
	err := shardsql.Do(ctx, db, s, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, upsert, s.Name()).Scan(&n)
	})
	if err == nil {
		log.Printf("shard %s: wrote %d with token %d", s.Name(), n, s.Token())
	}
	return err
}

func count(ctx context.Context, db *sql.DB, s *shards.Shard) error {
	err := increment(ctx, db, s) // The first transaction stores the token, which shuts out earlier owners.
	for err == nil && ctx.Err() == nil {
		time.Sleep(time.Second) // stands for real work, during which the shard may be lost
		err = increment(ctx, db, s)
	}
	if errors.Is(err, shards.ErrNotOwner) {
		log.Printf("shard %s: the write with token %d was rejected", s.Name(), s.Token())
	}
	return err
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: counter NAME FILE")
	}
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	db, err := sql.Open("sqlite", os.Args[2]+"?_pragma=busy_timeout(5000)")
	if err != nil {
		log.Fatal(err)
	}
	if _, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS counters (shard PRIMARY KEY, n)"); err != nil {
		log.Fatal(err)
	}
	config := shards.Config{Group: "counter", Count: 2, Name: os.Args[1], Lease: 3 * time.Second, ProgressDeadline: time.Minute}
	err = shards.Run(ctx, config, func(ctx context.Context, s *shards.Shard) error { return count(ctx, db, s) })
	if err != nil {
		log.Fatal(err)
	}
}

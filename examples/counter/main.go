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
)

// The statement changes nothing once an owner with a higher token has written the row.
const increment = `INSERT INTO counters VALUES ($1, $2, 1)
	ON CONFLICT (shard) DO UPDATE SET token = $2, n = n + 1 WHERE token <= $2 RETURNING n`

func count(ctx context.Context, db *sql.DB, s *shards.Shard) error {
	for ctx.Err() == nil {
		time.Sleep(time.Second) // stands for real work, during which the shard may be lost
		var n int
		switch err := db.QueryRowContext(context.WithoutCancel(ctx), increment, s.Name(), s.Token()).Scan(&n); {
		case errors.Is(err, sql.ErrNoRows):
			log.Printf("shard %s: the write with token %d was rejected", s.Name(), s.Token())
		case err != nil:
			return err
		default:
			log.Printf("shard %s: wrote %d with token %d", s.Name(), n, s.Token())
		}
	}
	return nil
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
	if _, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS counters (shard PRIMARY KEY, token, n)"); err != nil {
		log.Fatal(err)
	}
	config := shards.Config{Group: "counter", Count: 2, Name: os.Args[1], Lease: 3 * time.Second}
	err = shards.Run(ctx, config, func(ctx context.Context, s *shards.Shard) error { return count(ctx, db, s) })
	if err != nil {
		log.Fatal(err)
	}
}

// Outbox relays events from a PostgreSQL table to a webhook. Any number of copies share the work; see README.md.
package main

import (
	"context"
	"database/sql"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

func main() {
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	db := openDatabase(ctx)
	err := shards.Run(ctx, shards.Config{Group: "outbox", Count: shardCount}, func(ctx context.Context, s *shards.Shard) error {
		for ctx.Err() == nil {
			var sent int
			err := shardsql.Tx(ctx, db, s, func(tx *sql.Tx) (err error) {
				sent, err = relay(ctx, tx, s.Name(), s.Check)
				return err
			})
			if err != nil {
				return err // only this shard backs off
			}
			s.AddLoad(sent)
			waitIfDrained(ctx, sent)
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}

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
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

func main() {
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	db := openDatabase(ctx, shardpgx.Open)
	serveProbes(shards.DefaultProcess)
	var waker shardsql.Waker
	go listen(ctx, &waker)
	config := shards.Config{Group: "outbox", Count: 16, Resizable: true, Labels: labels(), Failsafe: shardsql.Failsafe(db, failsafeLimit())}
	config.Lag = lag(openDatabase(ctx, shardpgx.Open)) // a pool of its own, which busy shards cannot exhaust
	err := shards.Run(ctx, config, retryWithoutLease(func(ctx context.Context, s *shards.Shard) error {
		// An error that Poll cannot retry fails only this shard, which starts again after a backoff.
		return shardsql.Poll(ctx, db, s, func(ctx context.Context, tx *sql.Tx) (int, error) {
			return relay(ctx, tx, s.Keys().Number, s.Keys().Count, s.CheckConfirmed)
		}, shardsql.WakeOn(&waker), shardsql.PollInterval(pollEvery))
	}))
	if err != nil {
		log.Fatal(err)
	}
}

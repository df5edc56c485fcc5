// Outbox relays events from a PostgreSQL table to a webhook. Any number of copies share the work; see README.md.
package main

import (
	"context"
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
		// Deliver retries a failed send. Any other error fails only this shard, which starts again after a backoff.
		take := oldest(s.Keys().Number, s.Keys().Count)
		return shardsql.Deliver(ctx, db, s, take, publish, remove, shardsql.WakeOn(&waker), shardsql.PollInterval(pollEvery))
	}))
	if err != nil {
		log.Fatal(err)
	}
}

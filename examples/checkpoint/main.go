// Command checkpoint is a stream pipeline that publishes consistent checkpoints; see docs/shards/barriers.md. This file has everything
// that touches Weir, and pipeline.go the rest.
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

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

func main() {
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	db, err := shardpgx.Open(os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	config := shards.Config{Group: "pipeline", Count: 8, BarrierCommitted: shardsql.Committed(db)}
	config.OnBarrier = func(ctx context.Context, s *shards.Shard, b shards.Barrier) error {
		return shardsql.Once(ctx, db, s, b, func(ctx context.Context, tx *sql.Tx) error { return publish(ctx, tx, b.Name, b.Arrivals) })
	}
	if err := shards.Run(ctx, config, func(ctx context.Context, s *shards.Shard) error { return work(ctx, db, s) }); err != nil {
		log.Fatal(err)
	}
}

func work(ctx context.Context, db *sql.DB, s *shards.Shard) error {
	p := &partition{number: s.Keys().Number, count: s.Count()}
	err := shardsql.Do(ctx, db, s, p.load)
	for err == nil {
		s.Advance(p.offset) // the watermark is the lowest offset
		select {
		case name := <-s.Barriers(): // a client has requested it
			if err = s.Arrive(ctx, name, p.value); errors.Is(err, shards.ErrBarrierCanceled) {
				err = nil
			}
		case <-time.After(p.pause):
			if err = shardsql.Do(ctx, db, s, p.step); err == nil && p.marker != "" { // the log has a barrier
				err = s.Arrive(ctx, p.marker, p.value)
			}
		}
	}
	return err
}

// Command lake copies Valkey streams to files in S3, and commits them to a table at each checkpoint; see docs/shards/other-stores.md.
// This file has everything that touches Weir.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/weir-project/weir/shards"
)

func main() {
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	l, err := openLake(os.Getenv)
	if err == nil {
		err = shards.Run(ctx, l.config(), l.work)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func (l *lake) config() shards.Config {
	config := shards.Config{Group: "lake", Count: 4, Resizable: true, OnCheckpoint: l.checkpoint, CheckpointEvery: time.Second}
	// A resize to a count that does not divide the buckets fails here, while the old shards still work.
	config.WarmUp = func(_ context.Context, a shards.Assignment) (any, error) { return a.Keys().Buckets(totalBuckets) }
	return config
}

func (l *lake) checkpoint(ctx context.Context, _ *shards.Shard, b shards.Barrier) error {
	values := make([]string, len(b.Arrivals))
	for i, arrival := range b.Arrivals {
		values[i] = arrival.Value
	}
	return l.commit(ctx, shards.FormatToken(b.Token), values)
}

func (l *lake) work(ctx context.Context, s *shards.Shard) (err error) {
	w := l.newWriter(shards.FormatToken(s.Token()))
	for err = w.claim(ctx, s.Warmed().([]int)); err == nil; s.Progress() {
		select {
		case name := <-s.Barriers():
			err = s.Arrive(ctx, name, w.position)
		case <-time.After(pollInterval):
			err = w.step(ctx) // fails once ctx is canceled
		}
	}
	return err
}

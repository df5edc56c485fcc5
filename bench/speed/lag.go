package main

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/shards"
)

// weirLag compares the CPU of two leaders with 10,000 idle shards, of which the second gets a new lag for every shard at every interval.
func weirLag(ctx context.Context, b *bench) error {
	var plain float64
	for _, lag := range []shards.Lag{{}, {Measure: randomLags, Limit: time.Minute}} {
		err := b.withFleet(ctx, func(ctx context.Context, f *fleet) error {
			f.lag = lag
			if err := f.placeIdleShards(ctx, 10_000); err != nil {
				return err
			}
			percent := cpuPercentsDuring(3*shards.DefaultLagInterval, f.processes[f.leader])[0]
			if lag.Measure == nil {
				plain = percent
				return nil
			}
			f.record(cpuPercent("lag: CPU of the leader with 10,000 idle shards", 0), plain)
			f.record(cost("lag: the same if all report a new lag every 10 s", "times", 1.1), percent/plain)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *fleet) placeIdleShards(ctx context.Context, total int) error {
	if err := f.createNamedGroup(ctx, "bench"); err != nil {
		return err
	}
	for range shardWorkers {
		f.start(ctx, new(shards.Process), "bench", 0)
	}
	time.Sleep(time.Second) // the workers join first, so that no balancing follows
	if err := f.addShards(ctx, total); err != nil {
		return err
	}
	if err := f.awaitOwned(ctx, total); err != nil {
		return err
	}
	return f.awaitQuiet(ctx)
}

func randomLags(_ context.Context, owned []shards.Assignment) (map[string]time.Duration, error) {
	lags := make(map[string]time.Duration, len(owned))
	for _, shard := range owned {
		lags[shard.Name] = rand.N(time.Minute)
	}
	return lags, nil
}

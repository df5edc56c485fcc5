package main

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/shards"
)

// weirLag compares the CPU of two leaders with 10,000 idle shards, of which the second gets a new lag for every shard at every interval.
// Both are measured at once, because the speed of the machine drifts by more than they differ.
func weirLag(ctx context.Context, b *bench) error {
	beside := *b
	beside.portOffset = 10
	return b.withFleet(ctx, func(ctx context.Context, plain *fleet) error {
		return beside.withFleet(ctx, func(ctx context.Context, reporting *fleet) error {
			reporting.lag = shards.Lag{Measure: randomLags, Limit: time.Minute}
			for _, f := range []*fleet{plain, reporting} {
				if err := f.placeIdleShards(ctx, 10_000); err != nil {
					return err
				}
			}
			percents := cpuPercentsDuring(6*shards.DefaultLagInterval, plain.processes[plain.leader], reporting.processes[reporting.leader])
			plain.record(cpuPercent("lag: CPU of the leader with 10,000 idle shards", 0), percents[0])
			plain.record(cost("lag: the same if all report a new lag every 10 s", "times", 1.1), percents[1]/percents[0])
			return nil
		})
	})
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

package shards_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// BenchmarkCheckpoints compares the handlers' throughput with that of a group without barriers. An iteration is one second of each case.
func BenchmarkCheckpoints(b *testing.B) {
	var actions atomic.Int64
	commit := func(ctx context.Context, s *shards.Shard, _ shards.Barrier) error {
		defer actions.Add(1)
		return actionOf(500*time.Millisecond)(ctx, s)
	}
	fail := func(ctx context.Context, s *shards.Shard, at shards.Barrier) error {
		return errors.Join(commit(ctx, s, at), errors.New("the store is down"))
	}
	var baseline float64
	for _, c := range []struct {
		name   string
		config shards.Config
	}{
		{"none", shards.Config{}},
		{"checkpoints", shards.Config{OnCheckpoint: commit, CheckpointEvery: time.Second}},
		{"store-down", shards.Config{OnCheckpoint: fail, CheckpointEvery: time.Second}},
		{"barriers", shards.Config{OnBarrier: commit}},
	} {
		b.Run(c.name, func(b *testing.B) {
			steps := startSteppers(b, c.config)
			stepsBefore, actionsBefore := steps.Load(), actions.Load()
			for b.Loop() {
				time.Sleep(time.Second)
			}
			rate := float64(steps.Load()-stepsBefore) / b.Elapsed().Seconds()
			if c.name == "none" {
				baseline = rate
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(rate, "steps/s")
			b.ReportMetric(float64(actions.Load()-actionsBefore)/b.Elapsed().Seconds(), "actions/s")
			if baseline > 0 {
				b.ReportMetric(100*rate/baseline, "%-of-none")
			}
		})
	}
}

// startSteppers runs 100 shards on 4 workers, and returns the count of their steps. With OnBarrier, it requests a barrier each second.
func startSteppers(b *testing.B, config shards.Config) *atomic.Int64 {
	b.Helper()
	var steps atomic.Int64
	cluster := shardstest.New(b)
	config.Group, config.Count = "g", 100
	for range 4 {
		cluster.Start(config, func(ctx context.Context, s *shards.Shard) error {
			for ctx.Err() == nil {
				time.Sleep(5 * time.Millisecond) // a write to the shard's store
				steps.Add(1)
				select {
				case name := <-s.Barriers():
					if err := s.Arrive(ctx, name, func(context.Context) (string, error) { return s.Name(), nil }); err != nil {
						return err
					}
				default:
				}
			}
			return nil
		})
	}
	for shard := range config.Count {
		require.NotNil(b, cluster.Owner("g", strconv.Itoa(shard)))
	}
	if config.OnBarrier != nil {
		var requests sync.WaitGroup
		b.Cleanup(requests.Wait)
		requests.Go(func() {
			for i, tick := 0, time.Tick(time.Second); b.Context().Err() == nil; i++ {
				if _, err := cluster.Client().RequestBarrier(b.Context(), "g", strconv.Itoa(i)); err != nil && b.Context().Err() == nil {
					b.Error(err)
				}
				<-tick
			}
		})
	}
	time.Sleep(2 * time.Second)
	return &steps
}

//go:build full

package hotpath

import (
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

var (
	rounds = flag.Int("rounds", 11, "how often the variants take turns")
	turn   = flag.Duration("turn", 100*time.Millisecond, "the length of one turn")
)

const manyClients = 16

type operation func(client int) error

type variant struct {
	name string
	call operation
}

// rate runs a closed loop for one turn, and returns the calls per second.
func rate(b *testing.B, clients int, call operation) float64 {
	var calls atomic.Int64
	var running sync.WaitGroup
	began := time.Now()
	for client := range clients {
		running.Go(func() {
			for time.Since(began) < *turn && assert.NoError(b, call(client)) {
				calls.Add(1)
			}
		})
	}
	running.Wait()
	return float64(calls.Load()) / time.Since(began).Seconds()
}

// compare prints each variant's rate as a ratio to the baseline's in the same round.
func compare(b *testing.B, title string, clients int, baseline operation, variants ...variant) {
	var bases []float64
	rates := make([][]float64, len(variants))
	for range *rounds + 1 {
		bases = append(bases, rate(b, clients, baseline))
		for i, v := range variants {
			rates[i] = append(rates[i], rate(b, clients, v.call))
		}
	}
	for i, v := range variants {
		ofRounds(fmt.Sprintf("%s, %d at a time, %s", title, clients, v.name), rates[i], bases).print()
	}
}

// worker has the real clock, whose readings are part of the cost.
func worker(c *shardstest.Cluster, config shards.Config) shards.Config {
	config = c.Config(config)
	config.Clock = clock.System()
	return config
}

func background(b *testing.B, config shards.Config, handler shards.Handler) {
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(b, shards.Run(b.Context(), config, handler)) })
	b.Cleanup(running.Wait)
}

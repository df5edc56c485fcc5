//go:build full

package hotpath

import (
	"flag"
	"fmt"
	"slices"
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
	rounds = flag.Int("rounds", 15, "how often the variants take turns")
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

// compare prints each variant's rate as a ratio to the baseline's in the same round: the median, and the range.
func compare(b *testing.B, title string, clients int, baseline operation, variants ...variant) {
	var bases []float64
	ratios := make([][]float64, len(variants))
	for round := -1; round < *rounds; round++ { // the first opens connections and claims shards
		base := rate(b, clients, baseline)
		bases = append(bases, base)
		for i, v := range variants {
			ratios[i] = append(ratios[i], rate(b, clients, v.call)/base)
		}
	}
	slices.Sort(bases[1:])
	for i, v := range variants {
		r := slices.Sorted(slices.Values(ratios[i][1:]))
		name := fmt.Sprintf("%s, %d at a time, %s", title, clients, v.name)
		fmt.Printf("%-72s %.2f (%.2f-%.2f) of %.0f/s\n", name, r[len(r)/2], r[0], r[len(r)-1], bases[1+len(r)/2])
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

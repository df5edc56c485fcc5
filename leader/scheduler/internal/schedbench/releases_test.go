package schedbench_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weir-project/weir/leader/scheduler/internal/schedbench"
)

// Each limit is what the release costs if a new worker waits for 10 s, and then gets 16 shards at a time and 600 a minute.
var releases = []struct {
	schedbench.Release
	limit float64
}{
	{schedbench.Release{Shards: 120, LifeMS: 3_000}, 0},
	{schedbench.Release{Shards: 120, LifeMS: 30_000}, 5},
	{schedbench.Release{Shards: 120, LifeMS: 3_000, Replaces: 1}, 3.34},
	{schedbench.Release{Shards: 120, LifeMS: 30_000, Replaces: 1}, 6.67},
	{schedbench.Release{Shards: 120, LifeMS: 3_000, Replaces: 3}, 241.67},
	{schedbench.Release{Shards: 120, LifeMS: 30_000, Replaces: 3}, 84.17},
	{schedbench.Release{Shards: 3_000, LifeMS: 3_000}, 0},
	{schedbench.Release{Shards: 3_000, LifeMS: 30_000}, 2.85},
	{schedbench.Release{Shards: 3_000, LifeMS: 3_000, Replaces: 1}, 3.4},
	{schedbench.Release{Shards: 3_000, LifeMS: 30_000, Replaces: 1}, 6.78},
}

func TestACrashingReleaseCostsNoMoreThanUnderSlowMoves(t *testing.T) {
	for _, r := range releases[:4] {
		assert.LessOrEqual(t, r.LostSeconds(), r.limit, r.Release)
	}
}

func BenchmarkReleases(b *testing.B) {
	for b.Loop() {
		fmt.Print("| release | seconds that the average shard loses | limit |\n|---|---|---|\n")
		for _, r := range releases {
			lost := r.LostSeconds()
			fmt.Printf("| %v | %.2f | %.2f |\n", r.Release, lost, r.limit)
			assert.LessOrEqual(b, lost, r.limit, r.Release)
		}
	}
}

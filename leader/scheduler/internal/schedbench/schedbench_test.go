package schedbench_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/leader/scheduler/internal/schedbench"
)

// `make bench ONLY=scheduler` runs 200 worlds, of which these are the first.
func TestASampleOfWorldsMeetsTheTargets(t *testing.T) {
	require.NoError(t, schedbench.MeasureAll(1, 8).Check())
}

// Each of these small worlds has a giant table or a small pool, where balancing after a restart easily wastes moves.
func TestHardRestartsMeetTheTargets(t *testing.T) {
	for _, seed := range []uint64{50, 63, 118, 159} {
		require.NoError(t, schedbench.MeasureAll(seed, 1).Check())
	}
}

func BenchmarkWorlds(b *testing.B) {
	for b.Loop() {
		results := schedbench.MeasureAll(testflag.Seed(), testflag.Runs(200))
		fmt.Print(results)
		require.NoError(b, results.Check())
	}
}

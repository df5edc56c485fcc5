//go:build nightly

package cost

import (
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

func TestAllocationsAreLinearUpToTheSizeLimit(t *testing.T) {
	allocated := func(t *testing.T, load workload, n int) float64 {
		w := newWorld(t)
		command := load.prepare(w, n)
		require.LessOrEqual(t, logcodec.Size(fsm.Proposal{Command: command}), maxCommandBytes)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.apply(command)
		runtime.ReadMemStats(&after)
		return float64(after.TotalAlloc - before.TotalAlloc)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // collection would take most of the time
	const noise = 64 << 10                            // a few tree nodes, and the runtime's own allocations
	for _, load := range scalable() {
		t.Run(load.name, func(t *testing.T) {
			require.Less(t, allocated(t, load, load.limit), maxRatio*allocated(t, load, load.limit/growth)+noise)
		})
	}
}

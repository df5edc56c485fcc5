package serve

import (
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/internal/base/advice"
)

// timingOf returns a profile's timing, with the times of a leader change scaled by the Raft timing multiplier. A lease other
// than zero replaces the profile's.
func timingOf(profile string, lease time.Duration, multiplier int) (fence.Timing, error) {
	var t fence.Timing
	switch profile {
	case "", "normal":
		t = fence.DefaultTiming()
	case "fast":
		t = fence.FastTiming()
	default:
		return t, advice.Errorf("unknown profile %q", profile).
			Next("use normal (lease 2 s) or fast (lease 1 s; writers may pause at a leader change)")
	}
	if lease != 0 {
		t = t.WithLease(lease)
	}
	t.Election *= time.Duration(max(1, multiplier))
	t.Reconnect *= time.Duration(max(1, multiplier))
	return t, t.Validate()
}

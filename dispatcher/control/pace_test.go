package control

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
)

func TestOnlyTheLeaderOfALargeFleetWithLongLeasesWaitsLongerForACommit(t *testing.T) {
	workers := func(n int, lease time.Duration) []fence.Node { return slices.Repeat([]fence.Node{{Lease: lease}}, n) }
	r := &leaderTerm{cfg: &Config{Timing: fence.DefaultTiming()}}
	for _, c := range []struct {
		nodes []fence.Node
		want  time.Duration
	}{
		{nil, time.Second},
		{workers(1000, 9*time.Second), 3 * time.Second},
		{workers(1000, 30*time.Second), stuckAfter / 3},
		{append(workers(1000, 9*time.Second), fence.Node{Lease: 2 * time.Second}), time.Second},
		{workers(100, 9*time.Second), time.Second},
	} {
		r.noteLeases(c.nodes)
		require.Equal(t, c.want, r.commitTimeout())
	}
}

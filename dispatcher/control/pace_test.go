package control

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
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
		r.noteLeases(c.nodes, manyDispatchers)
		require.Equal(t, c.want, r.commitTimeout())
	}
	r.noteLeases(workers(1, 9*time.Second), manyDispatchers+1)
	require.Equal(t, 3*time.Second, r.commitTimeout())
	r.noteLeases(nil, manyDispatchers+1)
	require.Equal(t, time.Second, r.commitTimeout())
}

func TestABulkEntryDoesNotMakeTheLeaderStepDown(t *testing.T) {
	var bulkEnds time.Time
	inBubble(t, func(h *harness) {
		h.createGroup(1)
		n := h.join("n1")
		h.pass(time.Second)
		h.log.hook(hooks{delay: func(fsm.Proposal) time.Duration { return time.Hour }})
		h.pass(15 * time.Second)
		n.forget()
		h.pass(time.Second)
		require.NotEmpty(h.t, n.got(isAck))
		require.Empty(h.t, h.gaveUp())
		h.pass(10 * time.Second)
		require.NotEmpty(h.t, h.gaveUp(), "ticks are still not applied after the entry")
	}, func(c *Config) {
		bulkEnds = time.Now().Add(20 * time.Second)
		c.SinceBulk = func() time.Duration { return max(time.Since(bulkEnds), 0) }
		c.Confirm = func(context.Context, uint64) error { return nil }
	})
}

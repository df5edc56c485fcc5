package bubble

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// The servers have the default timing. A node at either end of the range keeps its gate open while it is healthy, and is
// expired after its own lease.
func TestNodesWithTheShortestAndTheLongestLease(t *testing.T) {
	for _, lease := range []time.Duration{fence.MinLease, fence.MaxLease} {
		t.Run(lease.String(), func(t *testing.T) {
			timing := fence.DefaultTiming().WithLease(lease)
			inBubble(t, testflag.Seed(), 1, func(c *testbed) { c.agents = &timing }, func(c *testbed) {
				leader, w := c.attached(), c.nodes[0]
				time.Sleep(time.Second)
				before := w.node.Status()
				time.Sleep(5 * time.Second)
				after := w.node.Status()
				require.Equal(t, before.Incarnation, after.Incarnation)
				require.Equal(t, before.Lease.Opening, after.Lease.Opening, "the gate has closed")
				require.Equal(t, before.Counters.Sessions, after.Counters.Sessions)

				status := func() fsm.NodeStatus {
					n, _ := leader.View().NodeOf(after.Incarnation)
					return n.Status
				}
				c.Net.Partition(w.host, c.serverIDs()...)
				left := w.node.Status().Lease.Remaining
				time.Sleep(left)
				require.Equal(t, fsm.NodeStatusLive, status())
				time.Sleep(timing.FailoverWithin(clock.BootRaw, clock.BootRaw) - left + timing.Tick)
				require.Equal(t, fsm.NodeStatusExpired, status())
				c.Net.Heal()
			})
		})
	}
}

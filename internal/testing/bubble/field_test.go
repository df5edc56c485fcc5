package bubble

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// withoutTokens runs each owner failure with an unfenced sink, so that only the lease separates writers.
func withoutTokens(t *testing.T, id string, tune func(*testbed), ownerFaults ...ownerFault) {
	t.Helper()
	s := testflag.Seed()
	for _, way := range ownerFaults {
		for i := range testflag.Runs(1) {
			inBubble(t, s+uint64(i), 3, func(c *testbed) {
				c.world.every, c.world.checks = 10*time.Millisecond, false
				if tune != nil {
					tune(c)
				}
			}, func(c *testbed) {
				o, took := c.loseOwner(way)
				t.Logf("%s: %s: %d handovers, smallest gap %v, the next owner after %v; -seed=%d",
					id, way.name, o.handovers, o.smallest, took, c.seed)
			})
		}
	}
}

// B42: a node is in the minority partition with the old leader, which keeps responding. The node stops writing when the
// lease granted by a quorum expires.
func TestField_B42_ALeaderWithoutAQuorumExtendsNoLease(t *testing.T) {
	withoutTokens(t, "B42", nil, ownerFault{"leader and owner are in the minority", func(c *testbed, leader *cluster.Server, w *worker) {
		for _, h := range c.hosts() {
			if h != leader.ID && h != w.host {
				c.Net.Partition(leader.ID, h)
				c.Net.Partition(w.host, h)
			}
		}
		c.Net.Partition(leader.ID, "admin")
	}, 6 * time.Second}, ownerFault{"the owner reaches one follower, and the leader the other one", func(c *testbed, leader *cluster.Server, w *worker) {
		f := c.followers(leader)
		c.Net.Partition(w.host, leader.ID, f[1])
		c.Net.Partition(leader.ID, f[0])
	}, 6 * time.Second})
}

// B50: a node talks to an isolated server that still responds. No response extends the lease, and no call hangs.
func TestField_B50_PartitionedServerExtendsNoLease(t *testing.T) {
	withoutTokens(t, "B50", nil, ownerFault{"the owner reaches only a follower", func(c *testbed, leader *cluster.Server, w *worker) {
		f := c.followers(leader)
		c.Net.Partition(w.host, leader.ID, f[0])
		c.Net.Partition(f[1], leader.ID, f[0])
	}, 2 * time.Second})
}

// followers are the servers that do not lead.
func (c *testbed) followers(leader *cluster.Server) (ids []string) {
	for _, h := range c.Servers {
		if h != leader {
			ids = append(ids, h.ID)
		}
	}
	return ids
}

// Nodes and servers may be configured with different leases and drift bounds. Servers use those that the node
// registered.
func TestExpiryUsesTheRegisteredLeaseAndClockClass(t *testing.T) {
	lost := func(more time.Duration) ownerFault {
		return ownerFault{"the owner is partitioned from every server", func(c *testbed, _ *cluster.Server, w *worker) {
			require.Equal(c.t, c.nodeTiming().Lease, w.node.Status().Lease.Lease, "a node uses the lease that is recorded")
			c.Net.Partition(w.host, c.serverIDs()...)
		}, more}
	}
	longer := fence.DefaultTiming()
	longer.Lease = 5 * time.Second
	withoutTokens(t, "lease of 5 s where servers are set to 2 s", func(c *testbed) { c.agents = &longer }, lost(6*time.Second))
	withoutTokens(t, "clocks that are slewed", func(c *testbed) { c.slewed = true }, lost(3*time.Second))
}

// slewed is a clock that declares a drift bound of 10%.
type slewed struct{ *clock.Bubble }

// Class implements clock.Clock's optional part.
func (slewed) Class() clock.Class { return clock.Monotonic }

func (c *testbed) nodeTiming() fence.Timing {
	if c.agents != nil {
		return *c.agents
	}
	return c.timing
}

func (c *testbed) nodeClock() clock.Clock {
	if c.slewed {
		return slewed{clock.NewBubble()}
	}
	return clock.NewBubble()
}

package bubble

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
)

// withoutTokens runs each owner failure with an unfenced sink, so that only the lease separates writers.
func withoutTokens(t *testing.T, id string, tune func(*cluster), ownerFaults ...ownerFault) {
	t.Helper()
	s := seed(t)
	for _, way := range ownerFaults {
		for i := range *leaseFlag {
			inBubble(t, s+uint64(i), 3, func(c *cluster) {
				c.world.every, c.world.checks = 10*time.Millisecond, false
				if tune != nil {
					tune(c)
				}
			}, func(c *cluster) {
				o, took := c.loseOwner(way)
				t.Logf("%s: %s: %d handovers, smallest gap %v, the next owner after %v; -bubble.seed=%d",
					id, way.name, o.handovers, o.smallest, took, c.seed)
			})
		}
	}
}

// B42: a node is in the minority partition with the old leader, which keeps responding. The node stops writing when the
// lease granted by a quorum expires.
func TestField_B42_ALeaderWithoutAQuorumExtendsNoLease(t *testing.T) {
	withoutTokens(t, "B42", nil, ownerFault{"leader and owner are in the minority", func(c *cluster, leader *host, w *worker) {
		for _, h := range c.hosts() {
			if h != leader.id && h != w.host {
				c.net.partition(leader.id, h)
				c.net.partition(w.host, h)
			}
		}
		c.net.partition(leader.id, "admin")
	}, 6 * time.Second}, ownerFault{"the owner reaches one follower, and the leader the other one", func(c *cluster, leader *host, w *worker) {
		f := c.followers(leader)
		c.net.partition(w.host, leader.id, f[1])
		c.net.partition(leader.id, f[0])
	}, 6 * time.Second})
}

// B50: a node talks to an isolated server that still responds. No response extends the lease, and no call hangs.
func TestField_B50_PartitionedServerExtendsNoLease(t *testing.T) {
	withoutTokens(t, "B50", nil, ownerFault{"the owner reaches only a follower", func(c *cluster, leader *host, w *worker) {
		f := c.followers(leader)
		c.net.partition(w.host, leader.id, f[0])
		c.net.partition(f[1], leader.id, f[0])
	}, 2 * time.Second})
}

// followers are the servers that do not lead.
func (c *cluster) followers(leader *host) (ids []string) {
	for _, h := range c.servers {
		if h != leader {
			ids = append(ids, h.id)
		}
	}
	return ids
}

// Nodes and servers may be configured with different leases and drift bounds. Servers use those that the node
// registered.
func TestExpiryUsesTheRegisteredLeaseAndClockClass(t *testing.T) {
	lost := func(more time.Duration) ownerFault {
		return ownerFault{"the owner is partitioned from every server", func(c *cluster, _ *host, w *worker) {
			require.Equal(c.t, c.nodeTiming().Lease, w.node.Status().Lease.Lease, "a node uses the lease that is recorded")
			c.net.partition(w.host, c.serverIDs()...)
		}, more}
	}
	longer := fence.DefaultTiming()
	longer.Lease = 5 * time.Second
	withoutTokens(t, "lease of 5 s where servers are set to 2 s", func(c *cluster) { c.agents = &longer }, lost(6*time.Second))
	withoutTokens(t, "clocks that are slewed", func(c *cluster) { c.slewed = true }, lost(3*time.Second))
}

// slewed is a clock that declares a drift bound of 10%.
type slewed struct{ *clock.Bubble }

// Class implements clock.Clock's optional part.
func (slewed) Class() clock.Class { return clock.Monotonic }

func (c *cluster) nodeTiming() fence.Timing {
	if c.agents != nil {
		return *c.agents
	}
	return c.timing
}

func (c *cluster) nodeClock() clock.Clock {
	if c.slewed {
		return slewed{clock.NewBubble()}
	}
	return clock.NewBubble()
}

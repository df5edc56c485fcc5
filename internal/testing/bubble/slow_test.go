package bubble

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/raftnode"
)

// If every server's disk is slow, another leader would do no better. None may give up, or the cluster never stabilizes.
func TestServersWhoseDisksAreAllSlowKeepTheirLeader(t *testing.T) {
	const write = 200 * time.Millisecond
	var slow atomic.Bool
	inBubble(t, testflag.Seed(), 3, func(c *testbed) {
		c.configure = func(cfg *raftnode.Config) {
			cfg.Faults.StoreLogs = func(uint64, uint64) error {
				if slow.Load() {
					time.Sleep(write)
				}
				return nil
			}
		}
	}, func(c *testbed) {
		c.createFeed("feed")
		leader := c.attached()
		d := c.dispatcherOf(leader, "feed", "first")
		c.eventually("the dispatcher runs", func() bool { return c.owner(d) != "" })
		leader = c.attached()
		before, _ := leader.View().Dispatcher(d)
		term := leader.Node().Leadership().Term
		slow.Store(true)
		for range 60 {
			time.Sleep(500 * time.Millisecond)
			require.Equal(t, term, leader.Node().Leadership().Term, "the leader changed at %v", c.now())
			require.True(t, leader.Node().Leadership().Leading)
		}
		now, _ := leader.View().Dispatcher(d)
		require.Equal(t, fsm.Running, now.Phase)
		require.Equal(t, before.Epoch, now.Epoch, "no node was fenced")
		slow.Store(false)
	})
}

// A handshake that is slow at every attempt, on a long link or an overloaded machine, must not keep a node out of the cluster.
func TestNodeOnASlowLinkFindsANewLeader(t *testing.T) {
	for _, roundTrip := range []time.Duration{250 * time.Millisecond, 500 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			inBubble(t, testflag.Seed(), 1, nil, func(c *testbed) {
				c.createFeed("feed")
				leader := c.attached()
				d := c.dispatcherOf(leader, "feed", "first")
				c.eventually("the dispatcher runs", func() bool { return c.owner(d) != "" })
				for _, id := range c.serverIDs() {
					c.Net.Delay(c.nodes[0].host, id, roundTrip/2)
					c.Net.Delay(id, c.nodes[0].host, roundTrip/2)
				}
				leader.Crash()
				time.Sleep(10 * time.Second)

				before := c.nodes[0].node.Status().Incarnation
				time.Sleep(10 * time.Second)
				require.Equal(t, before, c.nodes[0].node.Status().Incarnation, "the node keeps expiring")
				require.Equal(t, "n1", c.owner(d))
			})
		})
	}
}

package bubble

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/raftnode"
)

// harmless is a command that takes a log entry and changes nothing.
func harmless() fsm.Proposal { return fsm.Proposal{Command: &fsm.ClearDrain{Node: "n1"}} }

func (c *testbed) openings() (all [][2]uint64) {
	for _, w := range c.nodes {
		lease := w.node.Status().Lease
		require.Equal(c.t, fence.Open, lease.State)
		all = append(all, [2]uint64{lease.Incarnation, lease.Opening})
	}
	return all
}

func TestAnIdleClusterKeepsLeasesAndTimeWithFewEntries(t *testing.T) {
	inBubble(t, testflag.Seed(), 3, nil, func(c *testbed) {
		leader := c.attached()
		time.Sleep(10 * time.Second)
		logTimeOfACommand := func() uint64 {
			_, err := leader.Node().Propose(c.t.Context(), harmless())
			require.NoError(c.t, err)
			return leader.View().Meta().TimeMS
		}
		firstMS, began := logTimeOfACommand(), time.Now()
		index, openings := leader.Node().AppliedIndex(), c.openings()
		time.Sleep(21500 * time.Millisecond)
		require.Equal(c.t, index+10, leader.Node().AppliedIndex())
		require.Equal(c.t, openings, c.openings())
		require.InDelta(c.t, time.Since(began).Milliseconds(), logTimeOfACommand()-firstMS, 101)
	})
}

func TestShortLeasesSurviveStallsOfAllDisks(t *testing.T) {
	var stalledUntil atomic.Int64
	inBubble(t, testflag.Seed(), 3, func(c *testbed) {
		c.agents = new(fence.DefaultTiming().WithLease(500 * time.Millisecond))
		c.configure = func(cfg *raftnode.Config) {
			cfg.Faults.StoreLogs = func(uint64, uint64) error {
				time.Sleep(time.Until(time.Unix(0, stalledUntil.Load())))
				return nil
			}
		}
	}, func(c *testbed) {
		leader := c.attached()
		time.Sleep(2 * time.Second)
		openings := c.openings()
		for range 30 {
			stalledUntil.Store(time.Now().Add(400 * time.Millisecond).UnixNano())
			_, err := leader.Node().Propose(c.t.Context(), harmless())
			require.NoError(c.t, err)
			time.Sleep(time.Duration(1+c.rand.IntN(200)) * time.Millisecond)
		}
		require.Equal(c.t, openings, c.openings(), "a gate has closed")
	})
}

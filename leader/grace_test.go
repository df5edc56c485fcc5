package leader

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// There is no leader for longer than a lease, so every node is due when the next term begins.
func TestANewLeaderLetsNodesReconnectBeforeItExpiresThem(t *testing.T) {
	inBubble(t, func(h *harness) {
		n := h.register("n1")
		require.ErrorIs(h.t, h.depose(), context.Canceled)
		h.log.BeginTerm("s2") // only the term after a node's last tick restarts its wait
		h.pass(2 * h.wait())
		h.lead(h.log.BeginTerm("s1"))
		require.Len(h.t, h.leader.Leases(), 1, "the node was expired at once")
		require.Equal(h.t, h.timing.ReconnectGrace(), h.leader.Leases()[0].ExpiresIn)
		h.pass(h.timing.ReconnectGrace() - time.Millisecond)
		require.Equal(h.t, fsm.NodeStatusLive, n.row().Status)
		h.pass(2 * h.timing.Tick)
		require.Equal(h.t, fsm.NodeStatusExpired, n.row().Status)
	})
}

func TestAServerGrantsASilentNodeOnlyOneGrace(t *testing.T) {
	inBubble(t, func(h *harness) {
		n := h.register("n1")
		for _, want := range []fsm.NodeStatus{fsm.NodeStatusLive, fsm.NodeStatusExpired} {
			require.ErrorIs(h.t, h.depose(), context.Canceled)
			h.log.BeginTerm("s2")
			h.pass(2 * h.wait())
			h.lead(h.log.BeginTerm("s1"))
			h.pass(h.timing.ReconnectGrace() / 2)
			require.Equal(h.t, want, n.row().Status)
		}
	})
}

// withQuorum lets a test take the leader's quorum away.
func withQuorum(lost *atomic.Bool) func(*Config) {
	return func(c *Config) { c.HasQuorum = func() bool { return !lost.Load() } }
}

// withPauses lets a test pause the leader: to the process, a pause is a clock that has jumped ahead of its timers.
func withPauses(skewed **clock.Skewed) func(*Config) {
	return func(c *Config) {
		*skewed = clock.NewSkewed(c.Clock)
		c.Clock = *skewed
	}
}

func TestALeaderWaitsForTheNodesThatItHasShutOut(t *testing.T) {
	var lost atomic.Bool
	inBubble(t, func(h *harness) {
		healthy, dead := h.join("healthy"), h.join("dead")
		h.pass(5 * time.Second)
		lost.Store(true)
		h.pass(2 * h.wait())
		require.Equal(h.t, CloseQuorumLost, healthy.closed())
		require.False(h.t, h.leader.AcceptsSessions())
		lost.Store(false)
		h.pass(h.timing.ReconnectGrace() - h.timing.Tick)
		require.Equal(h.t, fsm.NodeStatusLive, dead.row().Status)
		require.True(h.t, h.leader.AcceptsSessions())
		healthy.open()
		h.pass(3 * h.timing.Tick)
		require.Equal(h.t, fsm.NodeStatusExpired, dead.row().Status)
		h.pass(2 * h.wait())
		require.Equal(h.t, fsm.NodeStatusLive, healthy.row().Status)
	}, withQuorum(&lost))
}

func TestALeaderWaitsForItsNodesAfterAPause(t *testing.T) {
	var clk *clock.Skewed
	inBubble(t, func(h *harness) {
		n := h.join("n1")
		h.pass(5 * time.Second)
		n.p.cut() // a node gives up on a leader that does not respond
		h.pass(h.timing.Tick)
		clk.Shift(2 * h.wait())
		h.pass(h.timing.ReconnectGrace())
		require.Equal(h.t, fsm.NodeStatusLive, n.row().Status)
		h.pass(2 * h.timing.Tick)
		require.Equal(h.t, fsm.NodeStatusExpired, n.row().Status)
	}, withPauses(&clk))
}

func TestADeadNodeExpiresAlthoughTheLeaderIsInterruptedAgainAndAgain(t *testing.T) {
	var lost atomic.Bool
	var clk *clock.Skewed
	for name, interrupt := range map[string]func(h *harness){
		"starved": func(*harness) { clk.Shift(time.Second) },
		"without a quorum": func(h *harness) {
			lost.Store(true)
			require.False(h.t, h.leader.AcceptsSessions())
			lost.Store(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(h *harness) {
				n := h.register("n1")
				for h.now() < h.wait()+maxGraces*h.timing.ReconnectGrace()+2*h.timing.Tick {
					if h.now() < maxGraces*h.timing.ReconnectGrace() {
						require.Equal(h.t, fsm.NodeStatusLive, n.row().Status, "at %v", h.now())
					}
					interrupt(h)
					h.pass(h.timing.Tick)
				}
				require.Equal(h.t, fsm.NodeStatusExpired, n.row().Status)
			}, withQuorum(&lost), withPauses(&clk))
		})
	}
}

// The disk stalls before a node's first tick, so its gate stays closed for much longer than a node may keep it closed.
func TestALeaderDoesNotBlameNodesForTicksThatItFailsToCommit(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.log.hook(hooks{delay: func(p fsm.Proposal) time.Duration {
			if p.Command.Kind() == fsm.KindTick {
				return time.Hour
			}
			return 0
		}})
		healthy, dying := h.join("healthy"), h.join("dying")
		healthy.with(func() { healthy.gateClosed = true })
		h.pass(5 * h.timing.Lease)
		require.Equal(h.t, fsm.NodeStatusLive, dying.row().Status)
		dying.p.cut()
		h.pass(3*h.timing.StepDownAfter() + h.timing.Tick)
		require.Equal(h.t, fsm.NodeStatusExpired, dying.row().Status)
		require.Equal(h.t, fsm.NodeStatusLive, healthy.row().Status)
		require.Zero(h.t, h.leader.Counters().Silenced)
	})
}

package control

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// There is no leader for longer than a lease, so every node is due when the next term begins.
func TestANewLeaderLetsNodesReconnectBeforeItExpiresThem(t *testing.T) {
	inBubble(t, func(h *harness) {
		n := h.register("n1")
		require.ErrorIs(h.t, h.depose(), context.Canceled)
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
			h.pass(2 * h.wait())
			h.lead(h.log.BeginTerm("s1"))
			h.pass(h.timing.ReconnectGrace() / 2)
			require.Equal(h.t, want, n.row().Status)
		}
	})
}

//go:build full

package serve

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

// divergentFleet returns three servers, of which s1 applies the registration of any node under another name while planted is set.
func divergentFleet(t *testing.T, planted *atomic.Bool, leader fsm.ServerID) (*fleet, []*member) {
	f := &fleet{T: t, faults: map[string]*raftnode.FaultHooks{"s1": {AlterEntry: func(e *fsm.Entry) {
		for _, p := range e.Proposals {
			if command, ok := p.Command.(*fsm.RegisterNode); ok && planted.Load() {
				command.Node = "wrong"
			}
		}
	}}}}
	f.minute.Store(100)
	peers := []Peer{f.peer("s1"), f.peer("s2"), f.peer("s3")}
	var members []*member
	for _, p := range peers {
		members = append(members, f.start(ServerConfig{ID: p.ID, Peers: peers, TimingMultiplier: stableLeaderMultiplier}))
	}
	f.settled(members...)
	if leaderOf(members).Node.ID() != leader {
		_, err := leaderOf(members).Node.TransferLeadership(t.Context(), leader)
		require.NoError(t, err)
		f.settled(members...)
	}
	return f, members
}

func leaderOf(members []*member) *member {
	for _, m := range members {
		if m.Node.Leadership().Leading {
			return m
		}
	}
	return nil
}

func registerNode(t *testing.T, leader *member) {
	t.Helper()
	command := &fsm.RegisterNode{Node: "right", Address: "127.0.0.1:1", LeaseMS: 30_000, ClockClass: 1, Protocol: 1}
	require.NoError(t, raftnode.Outcome(leader.Node.Propose(t.Context(), fsm.Proposal{By: "test", Command: command})))
}

func TestADivergedServerStopsAndIsRepairedAtItsNextStart(t *testing.T) {
	for role, leader := range map[string]fsm.ServerID{"leader": "s1", "follower": "s2"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			var planted atomic.Bool
			f, members := divergentFleet(t, &planted, leader)
			victim := members[0]
			planted.Store(true)
			registerNode(t, leaderOf(members))
			f.exits(victim, 79, "differs from that of the majority")
			offline, err := raftnode.OpenOffline(victim.cfg.DataDir)
			require.NoError(t, err)
			require.ErrorContains(t, offline.CheckAgreed(), "use the data directory of another server")
			require.NoError(t, offline.Close())

			planted.Store(false)
			members[0] = f.start(victim.cfg)
			f.settled(members...)
			require.EqualValues(t, 1, members[0].Node.Disk().Repairs)
			for _, m := range members {
				view, _, _ := m.Node.Local()
				_, right := view.Node("right")
				_, wrong := view.Node("wrong")
				require.True(t, right && !wrong, "the state of %s", m.cfg.ID)
				require.Eventually(t, func() bool { return len(m.Node.StateComparison().Differing) == 0 }, patience, 50*time.Millisecond)
			}
		})
	}
}

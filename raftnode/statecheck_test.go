package raftnode_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
	"github.com/weir-project/weir/raftnode/raftnodetest"
)

// divergent is a cluster in which one server can be made to register the node "wrong" where the log says "right".
type divergent struct {
	*raftnodetest.Cluster
	victim atomic.Value
}

func newDivergent(t *testing.T, servers int) *divergent {
	c := &divergent{}
	c.Cluster = raftnodetest.New(t, raftnodetest.Options{Servers: servers, Configure: func(cfg *raftnode.Config) {
		cfg.TrailingLogs = -1
		cfg.Faults = &raftnode.FaultHooks{AlterEntry: func(e *fsm.Entry) {
			if command, ok := e.Proposals[0].Command.(*fsm.RegisterNode); ok && c.victim.Load() == cfg.ID {
				command.Node = "wrong"
			}
		}}
	}})
	c.Ready()
	time.Sleep(2 * time.Second) // announcements and the feature level
	return c
}

func (c *divergent) plant(t *testing.T, victim *raftnodetest.Server) uint64 {
	t.Helper()
	c.victim.Store(victim.ID)
	return commit(t, c.Leader().Node(), register("right"))
}

func hasNode(s *raftnodetest.Server, name fsm.NodeName) bool {
	view, _, ok := s.Node().Local()
	return ok && slices.ContainsFunc(slices.Collect(view.Nodes()), func(n fsm.Node) bool { return n.Name == name })
}

func TestStateCheck_a_server_that_differs_from_the_majority_stops(t *testing.T) {
	for name, c := range map[string]struct {
		servers int
		leader  bool
	}{"leader of 3": {3, true}, "follower of 3": {3, false}, "leader of 5": {5, true}, "follower of 5": {5, false}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newDivergent(t, c.servers)
				victim := cluster.Leader()
				if !c.leader {
					victim = cluster.Follower(victim.ID)
				}
				began := time.Now()
				index := cluster.plant(t, victim)
				cluster.Eventually("the server stops", func() bool {
					_, _, serves := victim.Node().Local()
					return !serves
				})
				t.Logf("caught after %v", time.Since(began))
				require.Less(t, time.Since(began), 2*time.Second)
				require.False(t, victim.Node().Leadership().Leading)
				requireFault(t, victim.Node().ConfirmState(t.Context(), index), raftnode.FaultDiverged, "differs from that of the majority")

				time.Sleep(5 * time.Second)
				requireFault(t, cluster.Crash(victim.ID), raftnode.FaultDiverged, "start the server again")
				commit(t, cluster.Leader().Node(), tick())
				for _, s := range cluster.Running() {
					require.True(t, hasNode(s, "right"))
					result := s.Node().StateComparison()
					require.Len(t, result.Differing, 1)
					require.GreaterOrEqual(t, result.Differing[victim.ID], index)
					require.False(t, result.Disputed)
					require.NoError(t, s.Node().ConfirmState(t.Context(), index))
				}
			})
		})
	}
}

// A follower needs the leader's snapshot just after the leader has diverged. Had it installed the snapshot, the wrong state would
// have a majority, and the only correct server would stop.
func TestStateCheck_a_disputed_state_is_not_sent_as_a_snapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDivergent(t, 3)
		leader := c.Leader()
		behind := c.Follower(leader.ID)
		correct := c.Follower(leader.ID, behind.ID)
		require.NoError(t, c.Crash(behind.ID))
		commit(t, leader.Node(), tick())
		index := c.plant(t, leader)
		require.NoError(t, leader.Node().Snapshot(t.Context()))
		c.Restart(behind.ID)
		time.Sleep(20 * time.Second)
		require.Less(t, behind.Node().AppliedIndex(), index)
		require.False(t, hasNode(behind, "wrong"))
		for _, s := range []*raftnodetest.Server{leader, correct} {
			require.True(t, s.Node().StateComparison().Disputed)
			require.ErrorIs(t, s.Node().ConfirmState(t.Context(), index), raftnode.ErrStateDisputed)
		}

		// The runbook's remedy: the other server leads, and sends its log instead of a snapshot.
		_, err := leader.Node().TransferLeadership(t.Context(), correct.ID)
		require.NoError(t, err)
		require.Equal(t, raftnode.FaultDiverged, endsWith(t, c.Cluster, leader).Cause)
		c.Settle()
		require.True(t, hasNode(behind, "right"))
	})
}

func TestStateCheck_the_last_survivor_may_copy_its_state(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDivergent(t, 3)
		leader := c.Leader()
		index := commit(t, leader.Node(), tick())
		c.Isolate(leader.ID)
		require.NoError(t, leader.Node().ConfirmState(t.Context(), index))
		require.Less(t, leader.Node().StateComparison().Confirmed, index)
	})
}

func requireFault(t *testing.T, err error, cause raftnode.FaultCause, text string) {
	t.Helper()
	var fault *raftnode.FaultError
	require.ErrorAs(t, err, &fault)
	require.Equal(t, cause, fault.Cause, "%v", err)
	require.ErrorContains(t, err, text)
}

func commit(t *testing.T, n *raftnode.Node, p fsm.Proposal) uint64 {
	t.Helper()
	verdicts, err := n.Propose(t.Context(), p)
	require.NoError(t, raftnode.Outcome(verdicts, err))
	return verdicts[0].Index
}

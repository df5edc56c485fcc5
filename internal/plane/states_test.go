package plane_test

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/raftnode"
)

// divergentCluster returns three servers with the given leader. Server s1 applies the registration of any node under another name.
func divergentCluster(t *testing.T, leader fsm.ServerID) *cluster.Cluster {
	t.Helper()
	c := cluster.Start(t, cluster.Config{Seed: testflag.Seed(), Configure: func(s *cluster.Server, config *raftnode.Config) {
		config.Faults.AlterEntry = func(e *fsm.Entry) {
			for _, p := range e.Proposals {
				if command, ok := p.Command.(*fsm.RegisterNode); ok && s.ID == "s1" {
					command.Node = "wrong"
				}
			}
		}
	}})
	c.AwaitEqualStates()
	if first := c.AwaitLeader().Node(); first.ID() != leader {
		_, err := first.TransferLeadership(t.Context(), leader)
		require.NoError(t, err)
	}
	c.Await(string(leader)+" leads", func() bool { return c.AwaitLeader().Node().ID() == leader })
	c.AwaitEqualStates()
	return c
}

func registerNode(t *testing.T, leader *cluster.Server) {
	t.Helper()
	command := &fsm.RegisterNode{Node: "right", LeaseMS: 30_000, ClockClass: 1, Protocol: 1}
	require.NoError(t, raftnode.Outcome(leader.Node().Propose(t.Context(), fsm.Proposal{By: "test", Command: command})))
}

// awaitStateConcern waits until s2 reports that the state of s1 differs.
func awaitStateConcern(t *testing.T, c *cluster.Cluster, detail string) {
	t.Helper()
	c.Await("a concern about s1 says: "+detail, func() bool {
		resp, err := c.Servers[1].Plane().API.ListConcerns(t.Context(), &weirv1.ListConcernsRequest{
			Read: &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE},
		})
		require.NoError(t, err)
		return slices.ContainsFunc(resp.GetConcerns(), func(concern *weirv1.Concern) bool {
			return concern.GetReason() == "STATE_DIFFERS" && concern.GetServer() == "s1" && strings.Contains(concern.GetDetail(), detail)
		})
	})
}

func requireDiverged(t *testing.T, c *cluster.Cluster, s *cluster.Server) {
	t.Helper()
	c.AwaitWithin(10*time.Second, s.ID+" exits", s.Exited)
	var fault *raftnode.FaultError
	require.ErrorAs(t, s.Wait(), &fault)
	require.Regexp(t, "DIVERGED.*differs from that of the majority", fault.Error())
	require.Equal(t, 79, fault.ExitCode())
}

func TestADivergedServerStops(t *testing.T) {
	for role, leader := range map[string]fsm.ServerID{"leader": "s1", "follower": "s2"} {
		t.Run(role, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := divergentCluster(t, leader)
				registerNode(t, c.AwaitLeader())
				requireDiverged(t, c, c.Servers[0])
				awaitStateConcern(t, c, "differs from that of the majority")
				require.Len(t, c.Running(), 2)
			})
		})
	}
}

func TestNoBackupIsMadeOfADisputedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := divergentCluster(t, "s1")
		diverged, arbiter := c.Servers[0], c.Servers[2]
		arbiter.Crash()
		admin := c.Client("admin", diverged)
		require.NoError(t, admin.Backup(t.Context(), io.Discard, nil))
		registerNode(t, diverged)
		// Until s1 has heard of the difference, it cannot tell this case from being the last survivor, which may make a backup.
		c.Await("s1 knows that its state is disputed", func() bool { return diverged.Node().StateComparison().Disputed })
		require.ErrorContains(t, admin.Backup(t.Context(), io.Discard, nil), "no majority shows which is correct")
		awaitStateConcern(t, c, "no majority shows which is correct")

		arbiter.Restart()
		requireDiverged(t, c, diverged)
	})
}

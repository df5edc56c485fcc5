package raftnode_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
	"github.com/weir-project/weir/raftnode/raftnodetest"
)

func TestStretch_the_leader_of_many_nodes_keeps_its_term_through_a_stall(t *testing.T) {
	for nodes, keepsTerm := range map[int]bool{1000: false, 6000: true} {
		synctest.Test(t, func(t *testing.T) {
			c := raftnodetest.New(t, raftnodetest.Options{})
			leader := c.Ready()
			for batch := range nodes / 1000 {
				var proposals []fsm.Proposal
				for i := range 1000 {
					proposals = append(proposals, register(fmt.Sprintf("n%d-%d", batch, i)))
				}
				require.NoError(t, raftnode.Outcome(leader.Node().Propose(t.Context(), proposals...)))
			}
			time.Sleep(2 * time.Second)
			before := leader.Node().Leadership()

			c.Isolate(leader.ID)
			time.Sleep(800 * time.Millisecond)
			require.Equal(t, keepsTerm, leader.Node().HasQuorum())
			require.Error(t, leader.Node().Confirm(within(t, 50*time.Millisecond), before.Term), "only real responses renew a lease")
			c.Heal()
			time.Sleep(2 * time.Second)
			require.Equal(t, keepsTerm, leader.Node().Leadership() == before)

			leader = c.Leader()
			c.Isolate(leader.ID)
			time.Sleep(1500 * time.Millisecond)
			require.False(t, leader.Node().Leadership().Leading, "the stretched lease has ended")
			time.Sleep(3500 * time.Millisecond)
			require.Greater(t, c.Follower(leader.ID).Node().Leadership().Term, before.Term, "the others have elected a successor")
		})
	}
}

package raftnode_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
	"github.com/weir-project/weir/raftnode/raftnodetest"
)

func TestConfirm_needs_no_disk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stall atomic.Int64
		c := raftnodetest.New(t, raftnodetest.Options{Configure: func(cfg *raftnode.Config) {
			cfg.Faults = &raftnode.FaultHooks{StoreLogs: func(uint64, uint64) error {
				time.Sleep(time.Duration(stall.Load()))
				return nil
			}}
		}})
		node := c.Ready().Node()
		time.Sleep(time.Second)
		before := node.Leadership()
		stall.Store(int64(800 * time.Millisecond))
		applied := make(chan error, 1)
		go func() { applied <- raftnode.Outcome(node.Propose(t.Context(), tick())) }()
		for range 7 {
			time.Sleep(100 * time.Millisecond)
			require.NoError(t, node.Confirm(within(t, 10*time.Millisecond), before.Term))
			require.True(t, node.HasQuorum())
		}
		require.NoError(t, <-applied)
		require.Equal(t, before, node.Leadership())
		require.Error(t, node.Confirm(t.Context(), before.Term-1))
	})
}

// The old leader's main loop is blocked on its disk, so it cannot notice that it has lost its quorum.
func TestConfirm_fails_once_a_successor_is_elected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &broken{logs: func() error {
			time.Sleep(20 * time.Second)
			return nil
		}}
		c := raftnodetest.New(t, raftnodetest.Options{Configure: func(cfg *raftnode.Config) {
			b.configure(cfg)
			cfg.CommitPatience, cfg.StoreDeadline = func() time.Duration { return time.Minute }, time.Minute
		}})
		old := c.Ready()
		time.Sleep(time.Second)
		node, term := old.Node(), old.Node().Leadership().Term
		b.who.Store(&old.ID)
		defer time.Sleep(time.Minute) // until the blocked write has returned
		defer b.who.Store(nil)
		for range 2 { // the first entry is written in the background
			_, _ = node.ProposeTick(within(t, time.Millisecond), tick())
		}
		c.Isolate(old.ID)
		time.Sleep(10 * time.Second)
		require.Greater(t, c.Follower(old.ID).Node().Leadership().Term, term)
		c.Heal()
		require.True(t, node.Leadership().Leading)
		require.Error(t, node.Confirm(within(t, time.Second), term))
		inContact, _ := node.Contact()
		require.False(t, inContact)
		require.False(t, node.HasQuorum())
	})
}

func TestPacing_spares_requests_and_delays_no_entry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int64
		c := raftnodetest.New(t, raftnodetest.Options{Configure: func(cfg *raftnode.Config) {
			cfg.Faults = &raftnode.FaultHooks{Send: func(fsm.ServerID, raftnode.RPC) error {
				sent.Add(1)
				return nil
			}}
		}})
		leader := c.Ready()
		node, follower := leader.Node(), c.Follower(leader.ID).Node()
		time.Sleep(2 * time.Second)
		before := node.Leadership()
		sent.Store(0)
		time.Sleep(10 * time.Second)
		require.InDelta(t, 12, sent.Load()/2/10, 3, "requests per follower and second")
		inContact, _ := node.Contact()
		require.True(t, inContact, "an idle leader")

		for pause := time.Millisecond; pause < 400*time.Millisecond; pause += 13 * time.Millisecond {
			time.Sleep(pause)
			verdicts, err := node.Propose(within(t, 5*time.Millisecond), tick())
			require.NoError(t, err)
			require.NoError(t, follower.WaitApplied(within(t, 45*time.Millisecond), verdicts[0].Index))
		}
		require.Equal(t, before, node.Leadership())
	})
}

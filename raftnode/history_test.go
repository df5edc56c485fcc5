package raftnode_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/raftnode"
	"github.com/weir-project/weir/raftnode/raftnodetest"
)

func asIndexError(t *testing.T, err error) *raftnode.IndexError {
	t.Helper()
	var e *raftnode.IndexError
	require.ErrorAs(t, err, &e)
	return e
}

// Each rebuilt state has the hash that every server recorded when it applied the entry.
func TestStateAt_rebuilds_a_past_state_and_leaves_the_live_one(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftnodetest.New(t, raftnodetest.Options{Configure: func(cfg *raftnode.Config) { cfg.TrailingLogs = 10 }})
		leader := c.Ready()
		time.Sleep(2 * time.Second) // for the servers' own entries
		for i := range 20 {
			require.NoError(t, raftnode.Outcome(leader.Node().Propose(t.Context(), create(fmt.Sprintf("f%d", i), ""))))
		}
		middle := c.Settle()
		rebuilt := func(index uint64) {
			view, err := leader.Node().StateAt(t.Context(), index)
			require.NoError(t, err)
			want, ok := leader.Node().HashAt(index)
			require.True(t, ok, "entry %d", index)
			require.Equal(t, want, view.Hash(), "entry %d", index)
		}
		for _, index := range []uint64{1, 5, middle - 1, middle} {
			if _, ok := leader.Node().HashAt(index); ok { // not every entry is a command
				rebuilt(index)
			}
		}
		require.NoError(t, leader.Node().Snapshot(t.Context()))
		for i := range 15 {
			require.NoError(t, raftnode.Outcome(leader.Node().Propose(t.Context(), register(fmt.Sprintf("n%d", i)))))
		}
		newest := leader.Node().AppliedIndex()
		rebuilt(middle)
		rebuilt(middle + 7)
		rebuilt(newest)
		before, _, _ := leader.Node().Local()
		require.Equal(t, newest, before.Meta().Index, "the live state has stayed where it was")

		_, err := leader.Node().StateAt(t.Context(), middle-1)
		e := asIndexError(t, err)
		require.Equal(t, raftnode.IndexTooOld, e.Code)
		require.Equal(t, middle, e.Oldest)
		require.ErrorContains(t, err, fmt.Sprintf("use entry %d or later", middle))
		_, err = leader.Node().StateAt(t.Context(), newest+1)
		e = asIndexError(t, err)
		require.Equal(t, raftnode.IndexNotYet, e.Code)
		require.Equal(t, newest, e.Newest)
		require.Equal(t, "INDEX_NOT_YET", e.Code.String())

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = leader.Node().StateAt(ended, newest)
		require.ErrorIs(t, err, context.Canceled)
	})
}

//go:build full

package raftnode_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

// except returns a running server other than id.
func (tr *trio) except(id fsm.ServerID) fsm.ServerID {
	for other := range tr.servers {
		if other != id {
			return other
		}
	}
	return ""
}

func requireTooOld(t *testing.T, err error) {
	t.Helper()
	var e *raftnode.IndexError
	require.ErrorAs(t, err, &e)
	require.Equal(t, raftnode.IndexTooOld, e.Code)
}

func TestLogGap_follower_restarts_after_InstallSnapshot(t *testing.T) {
	tr := newTrio(t, func(c *raftnode.Config) { c.TrailingLogs = raftnode.MinTrailingLogs })
	leader := tr.servers[tr.leader(t)].node
	tr.settle(t)
	id := tr.except(leader.ID())
	require.NoError(t, tr.servers[id].stop(t))
	for range 2 * raftnode.MinTrailingLogs {
		require.NoError(t, raftnode.Outcome(leader.Propose(t.Context(), tick())))
	}
	require.NoError(t, leader.Snapshot(t.Context()))
	for range 3 {
		tr.servers[id] = run(t, tr.configs[id])
		require.NoError(t, raftnode.Outcome(leader.Propose(t.Context(), tick())))
		tr.settle(t)
		_, err := tr.servers[id].node.StateAt(t.Context(), 3)
		requireTooOld(t, err)
		require.NoError(t, tr.servers[id].stop(t))
		withLog(t, tr.configs[id], func(store *raftboltdb.BoltStore) {
			require.ErrorIs(t, store.GetLog(3, &raft.Log{}), raft.ErrLogNotFound, "an unmatched entry could be replicated")
		})
	}
}

func TestLogGap_existing_gap_is_accepted_only_below_the_snapshot(t *testing.T) {
	// The gap runs from entry 6 to the snapshot's index plus end. Five entries follow the snapshot.
	for name, c := range map[string]struct {
		end     int
		damaged bool
	}{
		"below the snapshot":         {end: -3},
		"up to the snapshot":         {end: 0},
		"nothing after the snapshot": {end: 100},
		"beyond the snapshot":        {end: 1, damaged: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := single(t)
			cfg.TrailingLogs = 1000
			filled(t, cfg)
			var term, covered uint64
			_, err := fmt.Sscanf(snapshotOf(t, cfg), "%d-%d-", &term, &covered)
			require.NoError(t, err)
			withLog(t, cfg, func(store *raftboltdb.BoltStore) {
				require.NoError(t, store.DeleteRange(6, uint64(int(covered)+c.end)))
			})
			require.NoError(t, os.Remove(filepath.Join(cfg.DataDir, "raft.end")), "only earlier releases leave such a log")
			if c.damaged {
				requireOpenFails(t, cfg, fmt.Sprintf("at entry %d", covered+1))
				return
			}

			o, err := raftnode.OpenOffline(cfg.DataDir)
			require.NoError(t, err)
			oldest, newest, err := o.Range()
			require.NoError(t, err)
			require.Equal(t, covered, oldest)
			for _, index := range []uint64{3, 10} {
				_, err = o.StateAt(t.Context(), index)
				requireTooOld(t, err)
				for _, err := range o.Entries(t.Context(), index, newest) {
					requireTooOld(t, err)
				}
			}
			view, err := o.StateAt(t.Context(), newest)
			require.NoError(t, err)
			require.NoError(t, o.Close())

			s := run(t, cfg)
			eventually(t, func() bool { return begun(s.node) })
			hash, ok := s.node.HashAt(newest)
			require.True(t, ok)
			require.Equal(t, view.Hash(), hash)
			require.NoError(t, s.stop(t))
			withLog(t, cfg, func(store *raftboltdb.BoltStore) {
				require.ErrorIs(t, store.GetLog(5, &raft.Log{}), raft.ErrLogNotFound)
			})
		})
	}
}

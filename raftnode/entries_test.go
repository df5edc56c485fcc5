//go:build full

package raftnode_test

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

// replayEntries returns the hash of the state that a node's entries after index 1 lead to.
func replayEntries(t *testing.T, node *raftnode.Node, through uint64) (fsm.Digest, error) {
	state := fsm.New()
	for e, err := range node.Entries(t.Context(), 1, through) {
		if err != nil {
			return fsm.Digest{}, err
		}
		state.Apply(e)
	}
	return state.Hash(), nil
}

func TestEntries_yields_only_committed_entries(t *testing.T) {
	for name, edit := range map[string]func(store *raftboltdb.BoltStore, covered uint64) error{
		"intact":    nil,
		"compacted": func(store *raftboltdb.BoltStore, _ uint64) error { return store.DeleteRange(1, 3) },
		"a deposed leader's entries below an installed snapshot": func(store *raftboltdb.BoltStore, covered uint64) error {
			var l raft.Log
			if err := store.GetLog(covered, &l); err != nil {
				return err
			}
			l.Term--
			return store.StoreLog(&l)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := single(t)
			cfg.TrailingLogs = 1000
			hash, index := filled(t, cfg)
			var term, covered uint64
			_, err := fmt.Sscanf(snapshotOf(t, cfg), "%d-%d-", &term, &covered)
			require.NoError(t, err)
			if edit != nil {
				withLog(t, cfg, func(store *raftboltdb.BoltStore) { require.NoError(t, edit(store, covered)) })
			}
			s := run(t, cfg)
			eventually(t, func() bool { return begun(s.node) })
			got, err := replayEntries(t, s.node, index)
			if edit != nil {
				requireTooOld(t, err)
				_, err = s.node.StateAt(t.Context(), 4)
				requireTooOld(t, err)
				return
			}
			require.NoError(t, err)
			require.Equal(t, hash, got)
			_, err = replayEntries(t, s.node, index+1_000_000)
			require.Equal(t, raftnode.IndexNotYet, asIndexError(t, err).Code)
		})
	}
}

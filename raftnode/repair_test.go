//go:build full

package raftnode_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

// flipText flips one bit in every copy of a text in a file, which may be in use.
func flipText(t *testing.T, path, text string) {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(data), text)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)
	for at := range data {
		if bytes.HasPrefix(data[at:], []byte(text)) {
			_, err := file.WriteAt([]byte{data[at] ^ 1}, int64(at))
			require.NoError(t, err)
		}
	}
	require.NoError(t, file.Close())
}

func logFile(cfg raftnode.Config) string { return filepath.Join(cfg.DataDir, "raft.db") }

func newestSnapshot(t *testing.T, cfg raftnode.Config) string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(cfg.DataDir, "snapshots", "*"))
	require.NoError(t, err)
	require.Len(t, names, 1)
	return names[0]
}

// quietTrio returns servers that propose nothing by themselves, and its leader.
func quietTrio(t *testing.T) (*trio, *raftnode.Node) {
	t.Helper()
	tr := newTrio(t, func(c *raftnode.Config) { c.GRPCAddress, c.TrailingLogs, c.DiskReserve = "", 10_000, -1 })
	leader := tr.servers[tr.leader(t)].node
	tr.settle(t)
	return tr, leader
}

func TestRepair_a_stopped_server_gets_the_leaders_state(t *testing.T) {
	tr, leader := quietTrio(t)
	id := tr.except(leader.ID())
	cfg := tr.configs[id]
	for _, c := range []struct {
		name   string
		damage func(last uint64)
	}{
		{"an entry", func(uint64) { flipText(t, logFile(cfg), "after-an entry") }},
		{"the snapshot's state", func(uint64) { flipText(t, filepath.Join(newestSnapshot(t, cfg), "state.bin"), "after-an entry") }},
		{"the snapshot's members", func(uint64) { flipText(t, filepath.Join(newestSnapshot(t, cfg), "meta.json"), "127.0.0.1") }},
		{"the list of buckets", func(uint64) { flipText(t, logFile(cfg), "logs") }},
		{"the end of the log", func(last uint64) {
			withLog(t, cfg, func(store *raftboltdb.BoltStore) { require.NoError(t, store.DeleteRange(last, last)) })
		}},
		{"an entry of a server that lists no peers", func(uint64) {
			flipText(t, logFile(cfg), "after-an entry of")
			cfg.Peers = slices.DeleteFunc(slices.Clone(cfg.Peers), func(p raftnode.Peer) bool { return p.ID != id })
		}},
	} {
		last := commit(t, leader, fsm.Proposal{Request: fsm.RequestID("after-" + c.name), Command: tick().Command})
		tr.settle(t)
		require.NoError(t, tr.servers[id].stop(t))
		c.damage(last)
		tr.servers[id] = run(t, cfg)
		repaired := tr.servers[id].node
		require.EqualValues(t, 1, repaired.Disk().Repairs, c.name)
		require.GreaterOrEqual(t, repaired.Raft().LastIndex(), last, "%s: it could vote with less than it had acknowledged", c.name)
		commit(t, leader, tick())
		tr.settle(t)
	}
}

func TestRepair_keeps_the_term_and_the_vote(t *testing.T) {
	tr, first := quietTrio(t)
	id := first.ID() // it has voted, for itself
	cfg := tr.configs[id]
	require.NoError(t, first.Snapshot(t.Context()))
	commit(t, first, register("marked-entry"))
	require.NoError(t, tr.servers[id].stop(t))
	delete(tr.servers, id)
	tr.leader(t)
	before, _, err := raftnode.ReadStored(cfg)
	require.NoError(t, err)
	flipText(t, logFile(cfg), "marked-entry")
	node, err := raftnode.Open(cfg)
	require.NoError(t, err)
	require.NoError(t, node.Close())
	after, _, err := raftnode.ReadStored(cfg)
	require.NoError(t, err)
	require.NotEmpty(t, before.Values["LastVoteCand"])
	require.Equal(t, before.Values["LastVoteCand"], after.Values["LastVoteCand"])
	require.Equal(t, before.Values["LastVoteTerm"], after.Values["LastVoteTerm"])
	require.GreaterOrEqual(t, after.Values["CurrentTerm"], before.Values["CurrentTerm"])
	require.FileExists(t, filepath.Join(cfg.DataDir, "raft.damaged"))

	flipText(t, logFile(cfg), "CurrentTerm")
	requireOpenFails(t, cfg, "fault DAMAGED", "new id")
}

// The third server lacks an entry that only the leader and the damaged server have. With an empty log, the damaged server would
// elect it, and the entry would be lost.
func TestRepair_without_a_leader_changes_nothing(t *testing.T) {
	t.Parallel()
	tr, leader := quietTrio(t)
	behind := tr.except(leader.ID())
	require.NoError(t, tr.servers[behind].stop(t))
	delete(tr.servers, behind)
	commit(t, leader, register("marked-entry"))
	cfg := tr.configs[tr.except(leader.ID())]
	require.NoError(t, leader.Close())
	require.NoError(t, tr.servers[cfg.ID].stop(t))
	flipText(t, logFile(cfg), "marked-entry")
	run(t, tr.configs[behind])
	cfg.Timing.Multiplier = 1
	requireOpenFails(t, cfg, "fault DAMAGED", string(behind)+": it is not the leader", "start this server again")
}

// evictCache commits enough entries that the library must read the earlier ones from the disk.
func evictCache(t *testing.T, n *raftnode.Node) {
	t.Helper()
	futures := make([]raft.Future, 520)
	for i := range futures {
		futures[i] = n.Raft().Barrier(0)
	}
	for _, f := range futures {
		require.NoError(t, f.Error())
	}
	commit(t, n, tick())
}

func TestRepair_a_leader_sends_a_snapshot_instead_of_damaged_data(t *testing.T) {
	tr, leader := quietTrio(t)
	cfg, id := tr.configs[leader.ID()], tr.except(leader.ID())
	require.NoError(t, tr.servers[id].stop(t))
	marked := commit(t, leader, register("marked-entry"))
	evictCache(t, leader)
	flipText(t, logFile(cfg), "marked-entry")
	tr.servers[id] = run(t, tr.configs[id])
	tr.settle(t)
	require.EqualValues(t, 1, leader.Disk().Repairs)
	require.ErrorIs(t, leader.StoredEntry(marked), raft.ErrLogNotFound)
	require.Zero(t, tr.servers[id].node.Disk().Repairs, "the follower is healthy")

	flipText(t, filepath.Join(newestSnapshot(t, cfg), "state.bin"), "marked-entry")
	_, err := leader.StateAt(t.Context(), leader.AppliedIndex())
	require.ErrorContains(t, err, "is damaged")
	eventually(t, func() bool { return leader.Disk().Repairs == 2 })
	_, err = leader.StateAt(t.Context(), leader.AppliedIndex())
	require.NoError(t, err)
}

// The library would panic.
func TestRepair_an_entry_that_is_damaged_before_it_is_applied_stops_the_server(t *testing.T) {
	tr, leader := quietTrio(t)
	commit(t, leader, register("marked-entry"))
	commit(t, leader, tick())
	tr.settle(t)
	for _, s := range tr.servers {
		require.NoError(t, s.node.Close())
	}
	victim := run(t, tr.configs["s1"]) // it applies nothing until there is a leader
	flipText(t, logFile(tr.configs["s1"]), "marked-entry")
	tr.servers = map[fsm.ServerID]*server{"s2": run(t, tr.configs["s2"]), "s3": run(t, tr.configs["s3"])}
	eventually(t, func() bool { return len(victim.result) == 1 })
	requireFault(t, victim.stop(t), raftnode.FaultStore, "is damaged on this server's disk")
	tr.leader(t)
	tr.servers["s1"] = run(t, tr.configs["s1"])
	tr.settle(t)
}

// After a rollback, release 0.2.0 stores entries and votes without checksums, may shorten the log, and rewrites the identity.
func TestChecksums_data_of_an_earlier_release_opens(t *testing.T) {
	cfg := single(t)
	_, index := filled(t, cfg)
	withLog(t, cfg, func(store *raftboltdb.BoltStore) {
		term, err := store.GetUint64([]byte("CurrentTerm"))
		require.NoError(t, err)
		require.EqualValues(t, 2, term, "release 0.2.0 cannot read the term")
		require.NoError(t, store.SetUint64([]byte("CurrentTerm"), term))
		require.NoError(t, store.Set([]byte("LastVoteCand"), []byte(cfg.RaftBind)))
		require.NoError(t, store.DeleteRange(index, index))
		var l raft.Log
		require.NoError(t, store.GetLog(index-1, &l))
		l.Extensions = nil
		require.NoError(t, store.StoreLog(&l))
	})
	requireOpenFails(t, cfg, fmt.Sprintf("has lost the entries %d to %d", index, index))
	path := filepath.Join(cfg.DataDir, "identity.json")
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	members, _, _ := bytes.Cut(data, []byte(",\n  \"checksum\""))
	require.NoError(t, os.WriteFile(path, append(members, '}'), 0o600))
	require.NoError(t, os.Remove(filepath.Join(newestSnapshot(t, cfg), "meta.sum")))

	s := run(t, cfg)
	eventually(t, func() bool { return begun(s.node) })
	view, _, _ := s.node.Local()
	require.Len(t, slices.Collect(view.Nodes()), 24)
}

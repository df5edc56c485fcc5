package raftnode_test

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/raftnode"
)

// loneFollower is server s1 of three. The test plays the other servers.
type loneFollower struct {
	*testing.T
	logs   *raft.InmemStore
	snaps  *raft.InmemSnapshotStore
	faults raftnode.FaultHooks
	node   *raftnode.Node
	peer   *raft.InmemTransport
}

func newLoneFollower(t *testing.T) *loneFollower {
	f := &loneFollower{T: t, logs: raft.NewInmemStore(), snaps: raft.NewInmemSnapshotStore()}
	f.restart()
	t.Cleanup(func() { _ = f.node.Close() })
	return f
}

func (f *loneFollower) restart() {
	if f.node != nil {
		_ = f.node.Close() // as a crash: the stores stay as they are
	}
	_, wire := raft.NewInmemTransportWithTimeout("s1", time.Second)
	_, f.peer = raft.NewInmemTransportWithTimeout("peer", time.Second)
	f.peer.Connect("s1", wire)
	var err error
	f.node, err = raftnode.OpenWith(raftnode.Config{
		ID: "s1", Cluster: "test", Clock: clock.NewBubble(), Timers: clock.SystemTimers{}, Faults: new(f.faults),
		Generation: func() fsm.Generation { return 1000 }, Wall: func() int64 { return 0 },
		Peers: []raftnode.Peer{{ID: "s1", RaftAddress: "s1"}, {ID: "s2", RaftAddress: "s2"}, {ID: "s3", RaftAddress: "s3"}},
	}, raftnode.Parts{Wire: wire, Logs: f.logs, Stable: f.logs, Snapshots: f.snaps})
	require.NoError(f, err)
}

func from(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(id)}
}

func (f *loneFollower) votesFor(candidate string, term, lastIndex, lastTerm uint64) bool {
	var response raft.RequestVoteResponse
	request := &raft.RequestVoteRequest{RPCHeader: from(candidate), Term: term, LastLogIndex: lastIndex, LastLogTerm: lastTerm}
	return f.peer.RequestVote("s1", "s1", request, &response) == nil && response.Granted
}

// appends sends the entries after previous, up to last, which all have the leader's term.
func (f *loneFollower) appends(term, previous, previousTerm, last, commit uint64) bool {
	request := &raft.AppendEntriesRequest{
		RPCHeader: from("s2"), Term: term, PrevLogEntry: previous, PrevLogTerm: previousTerm, LeaderCommitIndex: commit,
	}
	for i := previous + 1; i <= last; i++ {
		request.Entries = append(request.Entries, &raft.Log{Index: i, Term: term, Type: raft.LogNoop})
	}
	var response raft.AppendEntriesResponse
	require.NoError(f, f.peer.AppendEntries("s1", "s1", request, &response))
	return response.Success
}

func (f *loneFollower) installs(term, index uint64) bool {
	state := fsm.New()
	state.Apply(fsm.Entry{Index: index, Term: term, Proposals: []fsm.Proposal{{Term: term, Command: &fsm.BeginTerm{Server: "s2"}}}})
	var data bytes.Buffer
	require.NoError(f, logcodec.WriteSnapshot(&data, state.View()))
	var response raft.InstallSnapshotResponse
	require.NoError(f, f.peer.InstallSnapshot("s1", "s1", &raft.InstallSnapshotRequest{
		RPCHeader: from("s2"), SnapshotVersion: raft.SnapshotVersionMax, Term: term, LastLogIndex: index, LastLogTerm: term,
		Configuration: raft.EncodeConfiguration(f.node.Raft().GetConfiguration().Configuration()), ConfigurationIndex: 1, Size: int64(data.Len()),
	}, &response, &data))
	return response.Success
}

func TestVote_is_given_to_a_member_that_joined_while_this_server_was_down(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLoneFollower(t)
		var response raft.RequestPreVoteResponse
		request := &raft.RequestPreVoteRequest{RPCHeader: from("s4"), Term: 3, LastLogIndex: 9, LastLogTerm: 2}
		require.NoError(t, f.peer.RequestPreVote("s1", "s1", request, &response))
		require.True(t, response.Granted)
		require.False(t, f.votesFor("s4", 2, 0, 0), "its log is behind")
		require.True(t, f.votesFor("s4", 3, 9, 2))
		require.False(t, f.votesFor("s5", 3, 9, 2), "a second vote in one term")
		require.False(t, f.votesFor("s2", 3, 9, 2), "a second vote in one term")
	})
}

func TestVote_that_is_half_stored_is_not_given_to_an_earlier_candidate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLoneFollower(t)
		require.True(t, f.votesFor("s2", 2, 1, 1))
		require.True(t, f.appends(3, 1, 1, 3, 3))
		f.faults.StoreStable = func(key string) error {
			if key == "LastVoteCand" {
				return errors.New("power failure")
			}
			return nil
		}
		f.restart()
		require.False(t, f.votesFor("s3", 5, 3, 3))
		f.faults.StoreStable = nil
		f.restart()
		require.False(t, f.votesFor("s2", 5, 1, 1), "s2 lacks committed entries")
		require.True(t, f.votesFor("s3", 6, 3, 3))
	})
}

func TestAppend_after_a_snapshot_can_be_repeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLoneFollower(t)
		require.True(t, f.installs(2, 100))
		require.True(t, f.appends(2, 100, 2, 110, 100))
		require.True(t, f.appends(2, 100, 2, 110, 100), "after a lost response, the leader would send the snapshot again")
		require.True(t, f.appends(2, 90, 2, 120, 120), "a request may begin inside the snapshot")
		require.EqualValues(t, 120, f.node.Raft().CommitIndex())
		require.False(t, f.appends(3, 120, 3, 121, 121), "entries after the snapshot are still compared")
	})
}

func TestSnapshot_replaces_the_entries_of_a_deposed_leader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLoneFollower(t)
		require.True(t, f.appends(2, 1, 1, 150, 1))
		require.True(t, f.installs(3, 100))
		require.ErrorIs(t, f.logs.GetLog(100, &raft.Log{}), raft.ErrLogNotFound, "as leader, it could replicate the entry")
		require.True(t, f.appends(3, 100, 3, 101, 200))
		require.EqualValues(t, 101, f.node.Raft().LastIndex())
	})
}

func TestAppend_commits_only_entries_that_match_the_leaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLoneFollower(t)
		require.True(t, f.appends(2, 1, 1, 20, 1))
		require.True(t, f.appends(3, 10, 2, 10, 30))
		require.EqualValues(t, 10, f.node.Raft().CommitIndex(), "the leader may have other entries from 11 on")
	})
}

func TestSnapshot_that_is_older_than_the_followers_is_not_installed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLoneFollower(t)
		require.True(t, f.installs(2, 100))
		require.True(t, f.installs(2, 50))
		require.EqualValues(t, 100, f.node.AppliedIndex())
	})
}

// A repair installs the snapshot before the term, and can be interrupted in between.
func TestTerm_is_raised_to_that_of_the_snapshot_at_startup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLoneFollower(t)
		require.True(t, f.installs(5, 10))
		require.NoError(t, f.node.Close())
		require.NoError(t, f.logs.SetUint64([]byte("CurrentTerm"), 2))
		f.restart()
		require.False(t, f.appends(3, 4, 3, 6, 6), "the entries of a deposed leader")
	})
}

package raftnode_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

// A restarted server must not vote twice in one term, which could elect two leaders.
func TestAVoteOutlastsACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		const term = 7
		votes := func(candidate string) bool {
			_, wire := raft.NewInmemTransportWithTimeout("s1", time.Second)
			cfg := raftnode.Config{
				ID: "s1", Cluster: "test", GRPCAddress: "grpc-s1", Clock: clock.NewBubble(), Timers: clock.SystemTimers{},
				Generation: func() fsm.Generation { return 1000 }, Wall: func() int64 { return 0 },
				Peers: []raftnode.Peer{{ID: "s1", RaftAddress: "s1"}, {ID: "s2", RaftAddress: "s2"}, {ID: "s3", RaftAddress: "s3"}},
			}
			node, err := raftnode.OpenWith(cfg, raftnode.Parts{Wire: wire, Logs: logs, Stable: logs, Snapshots: snaps})
			require.NoError(t, err)
			defer func() { require.NoError(t, node.Close()) }() // as a crash: the stores stay as they are
			address, other := raft.NewInmemTransportWithTimeout(raft.ServerAddress(candidate), time.Second)
			other.Connect("s1", wire)
			answer := raft.RequestVoteResponse{}
			require.NoError(t, other.RequestVote("s1", "s1", &raft.RequestVoteRequest{
				ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(candidate), Addr: other.EncodePeer(raft.ServerID(candidate), address),
				Term: term, LastLogIndex: 100, LastLogTerm: term - 1,
			}, &answer))
			return answer.Granted
		}
		require.True(t, votes("s2"))
		require.False(t, votes("s3"), "a second vote in term %d", term)
		require.True(t, votes("s2"), "the same candidate may ask again")
	})
}

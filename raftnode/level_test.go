package raftnode_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/raftnode"
	"github.com/weir-project/weir/raftnode/raftnodetest"
)

func levelOf(n *raftnode.Node) int {
	view, _, _ := n.Local()
	return int(view.Meta().Level)
}

func TestLevel_new_cluster_waits_for_its_last_voter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftnodetest.New(t, raftnodetest.Options{})
		require.NoError(t, c.Crash("s3"))
		creator := c.Ready()
		time.Sleep(10 * time.Second)
		require.Less(t, levelOf(creator.Node()), fsm.MinLevel)
		require.NoError(t, c.Crash(creator.ID))
		c.Restart("s3")
		c.Eventually("another leader raises the level", func() bool { return levelOf(c.Leader().Node()) == fsm.HighestLevel })
	})
}

func TestLevel_cluster_of_an_earlier_release_rises_only_to_the_minimum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bootstrap, err := logcodec.AppendEntry(nil, []fsm.Proposal{
			{Term: 1, By: "leader", Command: &fsm.BeginTerm{Server: "s1"}},
			{Term: 1, By: "leader", Command: &fsm.BeginGeneration{Generation: 7, Cluster: "old", Why: fsm.GenerationBootstrap}},
		})
		require.NoError(t, err)
		members := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "s1", Address: "s1"}}})
		store := raft.NewInmemStore()
		require.NoError(t, store.SetUint64([]byte("CurrentTerm"), 1))
		require.NoError(t, store.StoreLogs([]*raft.Log{
			{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: members},
			{Index: 2, Term: 1, Type: raft.LogCommand, Data: bootstrap},
		}))
		cfg := diskConfig("", "s1", map[fsm.ServerID]string{"s1": "s1"})
		cfg.Clock = clock.NewBubble()
		_, wire := raft.NewInmemTransport("s1")
		node, err := raftnode.OpenWith(cfg, raftnode.Parts{Wire: wire, Logs: store, Stable: store, Snapshots: raft.NewInmemSnapshotStore()})
		require.NoError(t, err)
		require.NoError(t, node.Run(within(t, 20*time.Second)))
		view, _, _ := node.Local()
		announced, _ := view.Server("s1")
		require.Equal(t, fsm.HighestLevel, int(announced.HighestLevel))
		require.Equal(t, fsm.MinLevel, levelOf(node))
	})
}

func diskConfig(dir string, id fsm.ServerID, addresses map[fsm.ServerID]string) raftnode.Config {
	cfg := raftnode.Config{
		ID: id, DataDir: dir, RaftBind: addresses[id], GRPCAddress: "127.0.0.1:9999",
		Clock: clock.System(), Timers: clock.SystemTimers{}, Logger: hclog.NewNullLogger(),
		Timing:     raftnode.Timing{Multiplier: 3}, // the machine of the tests may be busy
		Generation: func() fsm.Generation { return 77 }, Wall: func() int64 { return 1 },
		TrailingLogs: -1,
	}
	for peer, address := range addresses {
		cfg.Peers = append(cfg.Peers, raftnode.Peer{ID: peer, RaftAddress: address})
	}
	return cfg
}

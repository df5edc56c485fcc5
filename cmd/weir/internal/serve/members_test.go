//go:build full

package serve

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/plane"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/raftnode"
)

// fleet runs servers in this process, over real sockets and files. The test moves the clock that generations come from.
type fleet struct {
	*testing.T
	minute atomic.Uint64
	faults map[string]*raftnode.FaultHooks // by server id
}

type member struct {
	*plane.Plane
	cfg    ServerConfig
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

func (m *member) stop() {
	m.cancel()
	<-m.done
}

func (f *fleet) peer(id string) Peer {
	addresses := process.FreeAddresses(f, 2)
	return Peer{ID: id, RaftAddress: addresses[0], GRPCAddress: addresses[1]}
}

func (f *fleet) start(cfg ServerConfig) *member {
	self := cfg.Peers[slices.IndexFunc(cfg.Peers, func(p Peer) bool { return p.ID == cfg.ID })]
	cfg.RaftAddress, cfg.GRPCAddress = self.RaftAddress, self.GRPCAddress
	if cfg.DataDir == "" {
		cfg.DataDir = memoryDir(f.T)
	}
	listener, err := net.Listen("tcp", cfg.GRPCAddress)
	require.NoError(f, err)
	raft := cfg.raft()
	raft.Faults = f.faults[cfg.ID]
	raft.Generation = func() fsm.Generation { return fsm.Generation(f.minute.Load()) }
	p, err := plane.New(plane.Config{
		Raft: raft, Join: cfg.Join, Open: raftnode.Open, Listener: listener, Clock: clock.System(), Timers: clock.SystemTimers{},
		Timing: fence.DefaultTiming(), Wall: wallMS, Logger: hclog.NewNullLogger(),
	})
	require.NoError(f, err)
	ctx, cancel := context.WithCancel(f.Context())
	m := &member{Plane: p, cfg: cfg, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(m.done)
		m.err = p.Run(ctx)
	}()
	f.Cleanup(m.stop)
	return m
}

func (f *fleet) join(self Peer, via *member) *member {
	return f.start(ServerConfig{
		ID: self.ID, Peers: []Peer{self}, Join: []string{via.cfg.GRPCAddress}, TimingMultiplier: via.cfg.TimingMultiplier,
	})
}

func (f *fleet) client(members ...*member) *client.Client {
	var addresses []string
	for _, m := range members {
		addresses = append(addresses, m.cfg.GRPCAddress)
	}
	c, err := client.New(client.Config{Addresses: addresses})
	require.NoError(f, err)
	f.Cleanup(c.Close)
	return c
}

// settled waits until exactly these servers are caught-up voters, at their current addresses.
func (f *fleet) settled(want ...*member) {
	f.Helper()
	c := f.client(want...)
	defer c.Close()
	require.EventuallyWithT(f, func(t *assert.CollectT) {
		members, err := c.Members(f.Context(), nil)
		require.NoError(t, err)
		require.Len(t, members, len(want))
		for i, m := range members {
			require.True(t, m.GetVoter() && m.GetCaughtUp() && !m.GetLeaving(), "%v", m)
			view, _, _ := want[i].Node.Local()
			row, _ := view.Server(fsm.ServerID(m.GetId()))
			require.Equal(t, want[i].cfg.RaftAddress, row.RaftAddress)
			require.Equal(t, want[i].cfg.GRPCAddress, m.GetAddress())
		}
	}, patience, 50*time.Millisecond)
}

func (f *fleet) exits(m *member, code int, reason string) {
	f.Helper()
	select {
	case <-m.done:
	case <-time.After(patience):
		require.FailNow(f, "the server did not exit", "%s, want %s", m.cfg.ID, reason)
	}
	var coded interface{ ExitCode() int }
	require.ErrorContains(f, m.err, reason)
	require.ErrorAs(f, m.err, &coded)
	require.Equal(f, code, coded.ExitCode())
}

func (f *fleet) remove(c *client.Client, id string) error {
	_, err := c.RemoveServer(f.Context(), &weirv1.RemoveServerRequest{Id: id})
	return err
}

func newFleet(t *testing.T) (*fleet, []*member) {
	f := &fleet{T: t}
	f.minute.Store(100)
	peers := []Peer{f.peer("s1"), f.peer("s2"), f.peer("s3")}
	var s []*member
	for _, p := range peers {
		s = append(s, f.start(ServerConfig{ID: p.ID, Peers: peers, TimingMultiplier: stableLeaderMultiplier}))
	}
	f.settled(s...)
	return f, s
}

func TestAnIdleClientOutlivesItsServers(t *testing.T) {
	t.Parallel()
	f, s := newFleet(t)
	idle := f.client(s[0])
	_, err := idle.Policy(t.Context(), nil)
	require.NoError(t, err)
	s = append(s, f.join(f.peer("s4"), s[1]), f.join(f.peer("s5"), s[2]))
	f.settled(s...)
	admin := f.client(s...) // the first three may be gone before it would discover the others
	for len(s) > 1 {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			_, err := admin.TransferLeadership(t.Context(), s[0].cfg.ID)
			require.NoError(c, err)
			require.True(c, s[0].Node.Leadership().Leading)
		}, patience, 50*time.Millisecond)
		require.NoError(t, f.remove(admin, s[0].cfg.ID))
		f.exits(s[0], 77, "SERVER_REMOVED")
		s = s[1:]
		f.settled(s...)
	}
	require.Equal(t, "QUORUM_AT_RISK", client.Reason(f.remove(idle, "s5")))
}

func TestReplaceADeadServer(t *testing.T) {
	t.Parallel()
	f, s := newFleet(t)
	c := f.client(s...)
	s[2].stop()
	require.Eventually(t, func() bool {
		members, err := c.Members(t.Context(), nil)
		return err == nil && !members[2].GetCaughtUp()
	}, patience, 50*time.Millisecond)
	require.Equal(t, "QUORUM_AT_RISK", client.Reason(f.remove(c, "s2")))
	require.Equal(t, "UNKNOWN_SERVER", client.Reason(f.remove(c, "s9")))
	_, err := c.TransferLeadership(t.Context(), "s3")
	require.Equal(t, "TRANSFER_FAILED", client.Reason(err))
	f.exits(f.join(f.peer("s3"), s[0]), 3, "SERVER_EXISTS")
	f.exits(f.start(ServerConfig{ID: "s4", Peers: []Peer{f.peer("s4")}, Cluster: "other", Join: []string{s[0].cfg.GRPCAddress}}), 3,
		"WRONG_CLUSTER")

	require.NoError(t, f.remove(c, "s3"))
	f.settled(s[0], s[1])
	require.NoError(t, f.remove(c, "s3"), "a removal can be repeated")
	f.exits(f.start(s[2].cfg), 77, "SERVER_REMOVED")
	f.exits(f.join(f.peer("s3"), s[0]), 77, "SERVER_REMOVED")

	// A joiner that never responds gets no vote, and can be removed.
	ghost := f.peer("s5")
	_, err = c.Join(t.Context(), &weirv1.JoinRequest{
		Server: ghost.ID, Address: ghost.GRPCAddress, RaftAddress: ghost.RaftAddress, Directory: "d", HighestLevel: fsm.HighestLevel,
	})
	require.NoError(t, err)
	s4 := f.join(Peer{ID: "s4", RaftAddress: s[2].cfg.RaftAddress, GRPCAddress: s[2].cfg.GRPCAddress}, s[1])
	var members []*weirv1.MemberState
	require.Eventually(t, func() bool {
		members, err = c.Members(t.Context(), nil)
		return err == nil && len(members) == 4 && members[2].GetVoter()
	}, patience, 50*time.Millisecond)
	require.False(t, members[3].GetVoter())
	require.NoError(t, f.remove(c, "s5"))
	f.settled(s[0], s[1], s4)
}

func TestServersChangeAddresses(t *testing.T) {
	t.Parallel()
	f, s := newFleet(t)
	// One server moves without a restart of the others, and a joiner takes its old address.
	s[0].stop()
	moved, vacated := s[0].cfg, s[0].cfg.Peers[0]
	moved.Peers, vacated.ID = []Peer{f.peer("s1")}, "s4"
	s[0] = f.start(moved)
	s = append(s, f.join(vacated, s[1]))
	f.settled(s...)

	// Then each takes the address of the next, all at once.
	var peers []Peer
	for i, m := range s {
		m.stop()
		next := s[(i+1)%len(s)].cfg
		peers = append(peers, Peer{ID: m.cfg.ID, RaftAddress: next.RaftAddress, GRPCAddress: next.GRPCAddress})
	}
	for i, m := range s {
		s[i] = f.start(ServerConfig{ID: m.cfg.ID, DataDir: m.cfg.DataDir, Peers: peers, TimingMultiplier: stableLeaderMultiplier})
	}
	f.settled(s...)
}

func TestEachRestoreBeginsAGenerationAndRejectsOlderServers(t *testing.T) {
	t.Parallel()
	f, s := newFleet(t)
	c, peers := f.client(s...), s[0].cfg.Peers
	_, err := c.CreateChangefeed(t.Context(), &weirv1.CreateChangefeedRequest{Name: "kept", Source: "x:a", Sink: "x:b", SinkFenced: true})
	require.NoError(t, err)
	var file bytes.Buffer
	require.NoError(t, c.Backup(t.Context(), &file, nil))
	state, err := logcodec.ReadSnapshot(&file)
	require.NoError(t, err)

	for generation := uint64(101); generation <= 102; generation++ {
		for _, m := range s {
			m.stop()
		}
		restore := raftnode.RestoreConfig{ID: "s1", DataDir: s[0].cfg.DataDir, State: state.View(), Why: fsm.GenerationRestore, Now: time.Now()}
		require.ErrorIs(t, raftnode.Restore(restore), raftnode.ErrNotEmpty)
		restore.DataDir = t.TempDir()
		require.NoError(t, raftnode.Restore(restore))
		f.exits(f.start(ServerConfig{ID: "s1", DataDir: restore.DataDir, Peers: peers}), 75, "starts alone")
		alone := ServerConfig{ID: "s1", DataDir: restore.DataDir, Peers: peers[:1]}
		f.minute.Store(99)
		f.exits(f.start(alone), 75, "GENERATION_NOT_NEW")
		f.minute.Store(generation - 1)

		first := f.start(alone)
		// The Raft configuration has no address for a restored server. Without peers, those that joined it would learn the address only
		// by applying their log, for which the second of them has no quorum once the first has exited.
		s[1].cfg.Peers, s[2].cfg.Peers = peers, peers
		for _, old := range []*member{f.start(s[1].cfg), f.start(s[2].cfg)} {
			f.exits(old, 75, "GENERATION_TOO_OLD")
		}
		require.Eventually(t, func() bool { return first.Node.Leadership().Leader == "s1" }, patience, 10*time.Millisecond)
		require.Never(t, func() bool { return first.Node.Leadership().Leading }, time.Second, 10*time.Millisecond,
			"the current minute may be the generation of an earlier restore")
		f.minute.Store(generation)
		s = []*member{first, f.join(peers[1], first), f.join(peers[2], first)}
		f.settled(s...)

		first.stop()
		s[0] = f.start(ServerConfig{ID: "s1", DataDir: restore.DataDir, Peers: peers})
		f.settled(s...)
		status, err := c.Status(t.Context(), true, nil)
		require.NoError(t, err)
		require.Equal(t, generation, status.GetGeneration())
		require.True(t, status.GetHashesEqual())
		_, err = c.Changefeed(t.Context(), "kept", nil)
		require.NoError(t, err)
	}
}

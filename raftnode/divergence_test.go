package raftnode

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
)

// These tests run hashicorp/raft without Node, on a scripted network under fake time.

// scripted is an in-memory transport that handles heartbeats as the library's network transport does, outside of the
// main loop, if a handler is set.
type scripted struct {
	*raft.InmemTransport
	peers map[raft.ServerAddress]*scripted

	mu      sync.Mutex
	handler func(raft.RPC)
	cut     map[raft.ServerAddress]bool // nothing reaches these
	mute    map[raft.ServerAddress]bool // only heartbeats reach these
	unheard map[raft.ServerAddress]bool // entries reach these, but their responses are dropped
	once    map[raft.ServerAddress]bool // partitioned after receiving a snapshot
	hold    chan struct{}               // if set, heartbeat responses wait for it
	held    chan struct{}               // signaled when a response is waiting
}

var errScripted = errors.New("lost by the script")

func (s *scripted) SetHeartbeatHandler(f func(raft.RPC)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handler = f
}

func (s *scripted) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (s *scripted) reach(to raft.ServerAddress, heartbeat bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cut[to] || (s.mute[to] && !heartbeat) {
		return errScripted
	}
	return nil
}

func (s *scripted) AppendEntries(
	id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse,
) error {
	heartbeat := isHeartbeat(q)
	if err := s.reach(to, heartbeat); err != nil {
		return err
	}
	if !heartbeat {
		err := s.InmemTransport.AppendEntries(id, to, q, a)
		s.mu.Lock()
		defer s.mu.Unlock()
		if err == nil && s.unheard[to] {
			return errScripted
		}
		return err
	}
	if err := s.heartbeat(id, to, q, a); err != nil {
		return err
	}
	s.mu.Lock()
	hold, held := s.hold, s.held
	s.mu.Unlock()
	if hold != nil {
		select {
		case held <- struct{}{}:
		default:
		}
		<-hold
	}
	return nil
}

func (s *scripted) heartbeat(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	peer := s.peers[to]
	peer.mu.Lock()
	handler := peer.handler
	peer.mu.Unlock()
	if handler == nil {
		return s.InmemTransport.AppendEntries(id, to, q, a)
	}
	answered := make(chan raft.RPCResponse, 1)
	handler(raft.RPC{Command: q, RespChan: answered})
	select {
	case r := <-answered:
		if r.Error == nil {
			*a = *r.Response.(*raft.AppendEntriesResponse)
		}
		return r.Error
	case <-time.After(500 * time.Millisecond): // it is shutting down
		return errScripted
	}
}

func (s *scripted) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	if err := s.reach(to, false); err != nil {
		return err
	}
	return s.InmemTransport.RequestVote(id, to, q, a)
}

func (s *scripted) RequestPreVote(
	id raft.ServerID, to raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse,
) error {
	if err := s.reach(to, false); err != nil {
		return err
	}
	return s.InmemTransport.RequestPreVote(id, to, q, a)
}

func (s *scripted) set(m *map[raft.ServerAddress]bool, to raft.ServerAddress, v bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if *m == nil {
		*m = make(map[raft.ServerAddress]bool)
	}
	(*m)[to] = v
}

func (s *scripted) InstallSnapshot(
	id raft.ServerID, to raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader,
) error {
	if err := s.reach(to, false); err != nil {
		return err
	}
	err := s.InmemTransport.InstallSnapshot(id, to, q, a, data)
	s.mu.Lock()
	last := s.once[to]
	s.mu.Unlock()
	if last {
		s.set(&s.cut, to, true)
	}
	return err
}

// listFSM remembers the commands in order.
type listFSM struct {
	mu   sync.Mutex
	data []string
	// hold, if set, blocks snapshot writes until it is closed. begun is closed when a write starts to wait.
	hold, begun chan struct{}
}

func (f *listFSM) Apply(l *raft.Log) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.data = append(f.data, string(l.Data))
	return nil
}

func (f *listFSM) Snapshot() (raft.FSMSnapshot, error) {
	return &listSnapshot{data: f.all(), hold: f.hold, begun: f.begun}, nil
}

func (f *listFSM) Restore(r io.ReadCloser) error {
	data, err := io.ReadAll(r)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.data = strings.Fields(string(data))
	return errors.Join(err, r.Close())
}

type listSnapshot struct {
	data        []string
	hold, begun chan struct{}
}

func (s *listSnapshot) Persist(sink raft.SnapshotSink) error {
	if s.hold != nil {
		close(s.begun)
		<-s.hold
	}
	_, err := io.WriteString(sink, strings.Join(s.data, " "))
	return errors.Join(err, sink.Close())
}

func (*listSnapshot) Release() {}

func (f *listFSM) all() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.data)
}

type bare struct {
	address raft.ServerAddress
	raft    *raft.Raft
	logs    *raft.InmemStore
	fsm     *listFSM
	net     *scripted
}

// bareCluster starts A, B and C, with A as leader. A's long timeouts simulate a lease extended by late responses, or a
// paused main loop: A remains leader of its term while the others elect a successor.
func bareCluster(t *testing.T, wrap func(*scripted) raft.Transport) map[string]*bare {
	t.Helper()
	return tunedCluster(t, wrap, func(string, *raft.Config, raft.LogStore) raft.LogStore { return nil })
}

// tunedCluster is bareCluster with overrides. tune may return a wrapper for the server's log store.
func tunedCluster(
	t *testing.T, wrap func(*scripted) raft.Transport, tune func(id string, c *raft.Config, logs raft.LogStore) raft.LogStore,
) map[string]*bare {
	t.Helper()
	nodes := map[string]*bare{}
	peers := map[raft.ServerAddress]*scripted{}
	var conf raft.Configuration
	for _, id := range []string{"A", "B", "C"} {
		address, tr := raft.NewInmemTransportWithTimeout(raft.ServerAddress(id), 500*time.Millisecond)
		net := &scripted{InmemTransport: tr, peers: peers}
		peers[address] = net
		nodes[id] = &bare{address: address, fsm: &listFSM{}, net: net}
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(id), Address: address})
	}
	for _, a := range peers {
		for _, b := range peers {
			if a != b {
				a.Connect(b.LocalAddr(), b.InmemTransport)
			}
		}
	}
	for _, id := range []string{"A", "B", "C"} {
		c := raft.DefaultConfig()
		c.LocalID = raft.ServerID(id)
		c.Logger = hclog.NewNullLogger()
		if id == "A" {
			c.LeaderLeaseTimeout, c.HeartbeatTimeout, c.ElectionTimeout = time.Minute, time.Minute, time.Minute
		}
		n := nodes[id]
		st := raft.NewInmemStore()
		n.logs = st
		logs := tune(id, c, st)
		if logs == nil {
			logs = st
		}
		tr := wrap(n.net)
		require.NoError(t, raft.BootstrapCluster(c, st, st, raft.NewInmemSnapshotStore(), tr, conf))
		r, err := raft.NewRaft(c, n.fsm, logs, st, raft.NewInmemSnapshotStore(), tr)
		require.NoError(t, err)
		n.raft = r
	}
	t.Cleanup(func() {
		for _, n := range nodes {
			require.NoError(t, n.raft.Shutdown().Error())
		}
	})
	lead := awaitLeader(t, nodes)
	if lead != nodes["A"] {
		require.NoError(t, lead.raft.LeadershipTransferToServer("A", "A").Error())
		waitFor(t, func() bool { return nodes["A"].raft.State() == raft.Leader })
	}
	return nodes
}

func waitFor(t *testing.T, ok func() bool) {
	t.Helper()
	for range 60_000 {
		if ok() {
			return
		}
		time.Sleep(time.Millisecond)
	}
	require.FailNow(t, "it did not happen in a minute")
}

func awaitLeader(t *testing.T, nodes map[string]*bare, not ...*bare) *bare {
	t.Helper()
	var lead *bare
	waitFor(t, func() bool {
		for _, id := range []string{"A", "B", "C"} {
			if n := nodes[id]; !slices.Contains(not, n) && n.raft.State() == raft.Leader {
				lead = n
				return true
			}
		}
		return false
	})
	return lead
}

// depose partitions A and lets a successor commit v2 while A is still leader of its own term.
func depose(t *testing.T, nodes map[string]*bare) (old, next *bare) {
	t.Helper()
	old = nodes["A"]
	for id, n := range nodes {
		if id != "A" {
			old.net.set(&old.net.cut, n.address, true)
			n.net.set(&n.net.cut, old.address, true)
		}
	}
	next = awaitLeader(t, nodes, old)
	require.NoError(t, next.raft.Apply([]byte("v2"), time.Second).Error())
	require.Equal(t, raft.Leader, old.raft.State(), "the script needs a deposed leader that does not know it")
	return old, next
}

// diverge is the schedule under which the library's own handling of heartbeats lets committed states differ: the
// successor's heartbeats reach the deposed leader before its entries, and a client writes to it at that moment.
func diverge(t *testing.T, wrap func(*scripted) raft.Transport) (lists map[string][]string, stray error) {
	t.Helper()
	nodes := bareCluster(t, wrap)
	require.NoError(t, nodes["A"].raft.Apply([]byte("v1"), time.Second).Error())
	old, next := depose(t, nodes)
	term := old.raft.CurrentTerm()
	next.net.set(&next.net.mute, old.address, true)
	next.net.set(&next.net.cut, old.address, false)
	waitFor(t, func() bool { return old.raft.CurrentTerm() != term })
	stray = old.raft.Apply([]byte("X"), time.Second).Error()
	for id, n := range nodes { // heal
		n.net.set(&n.net.mute, old.address, false)
		n.net.set(&n.net.cut, old.address, false)
		old.net.set(&old.net.cut, nodes[id].address, false)
	}
	lead := awaitLeader(t, nodes)
	require.NoError(t, lead.raft.Apply([]byte("v3"), time.Second).Error())
	for _, n := range nodes {
		waitFor(t, func() bool { return slices.Contains(n.fsm.all(), "v3") })
	}
	lists = map[string][]string{}
	for id, n := range nodes {
		lists[id] = n.fsm.all()
	}
	return lists, stray
}

func TestTrap_heartbeats_beside_the_main_loop_let_states_diverge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lists, stray := diverge(t, func(s *scripted) raft.Transport { return s })
		t.Logf("the write at the deposed leader ended with %v; states: %v", stray, lists)
		// The control for the next test.
		require.Contains(t, lists["A"], "X",
			"the library no longer diverges under this schedule: find another one, or look whether the serial transport is still needed")
		require.NotContains(t, lists["B"], "X")
	})
}

func TestTrap_the_serial_transport_never_diverges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lists, stray := diverge(t, func(s *scripted) raft.Transport { return &transport{wire: s, logs: &logStore{}} })
		require.ErrorIs(t, stray, raft.ErrNotLeader, "the deposed leader took a write")
		for id, list := range lists {
			require.Equal(t, []string{"v1", "v2", "v3"}, list, id)
		}
	})
}

// VerifyLeader succeeds on a deposed leader, given a response to a heartbeat that was sent before the call.
func TestTrap_the_read_gate_rejects_where_VerifyLeader_passes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := bareCluster(t, func(s *scripted) raft.Transport { return &transport{wire: s, logs: &logStore{}} })
		a := nodes["A"]
		require.NoError(t, a.raft.Apply([]byte("v1"), time.Second).Error())
		hold, held := make(chan struct{}), make(chan struct{}, 1)
		a.net.mu.Lock()
		a.net.hold, a.net.held = hold, held
		a.net.mu.Unlock()
		<-held // a heartbeat has arrived; its response is in flight
		old, next := depose(t, nodes)
		require.Contains(t, next.fsm.all(), "v2")

		cfg := Config{ID: "A", CommitTimeout: time.Second, ProposeTimeout: 5 * time.Second, Clock: clock.NewBubble(), Timers: clock.SystemTimers{}}
		n := &Node{cfg: cfg, raft: old.raft, transport: &transport{wire: old.net}, latch: newFaultLatch(), proposer: newProposer(&cfg)}
		n.machine, n.lead = newMachine(&cfg, "", n.latch), &leadership{n: n}
		n.lead.current.Store(&leaderTerm{term: old.raft.CurrentTerm()})
		gate := newReadGate(n)
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			gate.run(ctx)
			close(done)
		}()

		verify := old.raft.VerifyLeader()
		read := make(chan error, 1)
		go func() {
			_, err := gate.read(t.Context())
			read <- err
		}()
		synctest.Wait()
		close(hold) // deliver the late response
		verified := verify.Error()
		t.Logf("VerifyLeader on the deposed leader: %v", verified)
		require.ErrorIs(t, <-read, ErrNotLeader, "the gate let a stale read through")
		require.NotContains(t, old.fsm.all(), "v2")
		if verified != nil {
			t.Log("the library now counts only answers to later heartbeats")
		}
		stop()
		<-done
	})
}

package cluster

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/plane"
	"github.com/weir-project/weir/raftnode"
)

// generation is the generation in which a cluster is bootstrapped.
const generation = 1000

// Server is one server of a cluster, across its restarts. ID, Address, Node and View are safe for concurrent use. The other methods
// must not run concurrently with a start or a stop of any server.
type Server struct {
	// ID is the server's id and its host on the network.
	ID string
	// Clock measures leases on this server. A test can make it drift or stall.
	Clock *clock.Skewed
	// Logs and Snapshots are the server's disk. A test may change them between [Server.Wait] and [Server.Restart].
	Logs      *raft.InmemStore
	Snapshots *raft.InmemSnapshotStore

	cluster *Cluster
	node    atomic.Pointer[raftnode.Node] // Raft's hooks read it, and run before the process is complete
	process *process                      // the latest one
}

// process is one run of a server.
type process struct {
	plane    *plane.Plane
	wire     *raft.InmemTransport
	shutDown context.CancelFunc
	crashed  bool
	running  sync.WaitGroup
	exited   atomic.Bool
	err      error // set before exited
}

func newServer(c *Cluster, id string) *Server {
	return &Server{
		ID: id, Clock: clock.NewSkewed(clock.NewBubble()), Logs: raft.NewInmemStore(), Snapshots: raft.NewInmemSnapshotStore(), cluster: c,
	}
}

// Address returns the address of the server's API.
func (s *Server) Address() string { return addressOf(s.ID) }

// Plane returns the components of the server's latest process.
func (s *Server) Plane() *plane.Plane { return s.process.plane }

// Node returns the server's Raft replica, or nil after a crash.
func (s *Server) Node() *raftnode.Node { return s.node.Load() }

// View returns the state that this server has applied, which may be stale. It is empty after a crash or a fatal error.
func (s *Server) View() *fsm.View {
	if node := s.Node(); node != nil {
		if view, _, ok := node.Local(); ok {
			return view
		}
	}
	return fsm.New().View()
}

// Running reports whether the server has neither crashed nor exited.
func (s *Server) Running() bool { return s.connected() && !s.process.exited.Load() }

// Exited reports whether the server has stopped without a crash: after [Server.Shutdown], or on a fatal error.
func (s *Server) Exited() bool { return s.connected() && s.process.exited.Load() }

func (s *Server) connected() bool { return s.process != nil && !s.process.crashed }

// Shutdown begins a graceful shutdown, in which a leader transfers its leadership.
func (s *Server) Shutdown() { s.process.shutDown() }

// Crash simulates SIGKILL: from this instant the server sends and receives nothing. Its disk keeps what it has stored.
func (s *Server) Crash() {
	if !s.connected() {
		return
	}
	p := s.process
	p.crashed = true
	s.cluster.Net.Crash(s.ID)
	for _, peer := range s.cluster.Servers {
		if peer.connected() {
			peer.process.wire.Disconnect(p.wire.LocalAddr())
		}
	}
	p.wire.DisconnectAll()
	s.node.Store(nil)
	p.running.Go(func() { _ = p.plane.Node.Close() }) // Run returns the error too
}

// Wait waits until the goroutines of a server that crashes or exits have returned, and returns the error that it ended with.
func (s *Server) Wait() error {
	s.process.running.Wait()
	return s.process.err
}

// Restart starts a server that has crashed or exited, on the disk that it has. It does nothing to a running server.
func (s *Server) Restart() {
	s.cluster.t.Helper()
	if s.Running() {
		return
	}
	s.Crash()
	s.reap()
	s.start()
}

// reap waits for a crashed server. Injected faults can make a server exit with a FaultError, but no other error is expected.
func (s *Server) reap() {
	s.cluster.t.Helper()
	if s.process == nil {
		return
	}
	err := s.Wait()
	s.process.shutDown()
	if _, fault := errors.AsType[*raftnode.FaultError](err); !fault && !errors.Is(err, raftnode.ErrClosed) {
		require.NoError(s.cluster.t, err, "%s ended", s.ID)
	}
}

func (s *Server) start() {
	c := s.cluster
	c.t.Helper()
	_, wire := raft.NewInmemTransportWithTimeout(raft.ServerAddress(s.ID), rpcTimeout)
	for _, peer := range c.Servers {
		if peer.connected() {
			wire.Connect(peer.process.wire.LocalAddr(), peer.process.wire)
			peer.process.wire.Connect(wire.LocalAddr(), wire)
		}
	}
	c.Net.boot(s.ID)
	config := plane.Config{
		Raft: s.raftConfig(), Listener: c.Net.listen(s.ID), PeerDial: c.Net.Dialer(s.ID), Clock: s.Clock, Timers: clock.SystemTimers{},
		Timing: c.config.Timing, Wall: func() int64 { return time.Now().UnixMilli() }, Logger: c.config.Logger.Named(s.ID),
		Open: func(config raftnode.Config) (*raftnode.Node, error) {
			node, err := raftnode.OpenWith(config, raftnode.Parts{
				Wire: wire, Logs: s.Logs, Stable: s.Logs, Snapshots: s.Snapshots, DirectoryID: s.ID,
			})
			s.node.Store(node)
			return node, err
		},
	}
	if c.config.HistoryDir != "" {
		config.HistoryDir = filepath.Join(c.config.HistoryDir, s.ID)
	}
	if c.config.ConfigurePlane != nil {
		c.config.ConfigurePlane(s, &config)
	}
	opened, err := plane.New(config)
	require.NoError(c.t, err)
	ctx, cancel := context.WithCancel(context.Background()) // the test's context ends before its workers have deregistered
	p := &process{plane: opened, wire: wire, shutDown: cancel}
	p.running.Go(func() {
		p.err = opened.Run(ctx)
		p.exited.Store(true)
	})
	s.process = p
}

func (s *Server) raftConfig() raftnode.Config {
	c := s.cluster
	config := raftnode.Config{
		ID: fsm.ServerID(s.ID), Cluster: ID, GRPCAddress: s.Address(), Generation: func() fsm.Generation { return generation },
		Faults: &raftnode.FaultHooks{
			Send:     func(peer fsm.ServerID, _ raftnode.RPC) error { return c.Net.carry(link{s.ID, string(peer)}) },
			Answered: func(peer fsm.ServerID, _ raftnode.RPC) error { return c.Net.carry(link{string(peer), s.ID}) },
		},
	}
	for _, peer := range c.Servers {
		config.Peers = append(config.Peers, raftnode.Peer{ID: fsm.ServerID(peer.ID), RaftAddress: peer.ID})
	}
	if c.config.Configure != nil {
		c.config.Configure(s, &config)
	}
	return config
}

package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/dialer"
	mtls "github.com/weir-project/weir/internal/base/identity"
)

const (
	handshakeTimeout  = time.Second
	maxHandshakes     = 64
	transportPool     = 4  // replication, heartbeats, quorum checks and votes
	transportTimeouts = 10 // RPC timeout, in heartbeat timeouts
)

// peerAuthorizer decides which peers may connect, and where to dial them. It is safe for concurrent use.
type peerAuthorizer interface {
	// self returns this server's handshake message.
	self() hello
	// checkPeer validates a peer's handshake. expect is the id that was dialed, or empty for an inbound connection.
	checkPeer(other hello, expect fsm.ServerID) error
	// rejected is called when a peer has rejected this server.
	rejected(e *handshakeRejectedError)
	// route returns the member stored under an address and the addresses to try for it.
	route(stored string) (fsm.ServerID, []string)
	// serveRepair responds to an accepted peer whose data is damaged. It returns soon after the connection is closed.
	serveRepair(conn net.Conn, peer fsm.ServerID)
}

// stream implements raft.StreamLayer: TCP or TLS with a handshake ahead of the library's protocol. That protocol identifies
// neither cluster nor data directory, so without the handshake a wrong address could merge two clusters.
type stream struct {
	listener net.Listener
	address  net.Addr
	tls      *mtls.Store // nil: plaintext
	dialer   *dialer.Dialer
	auth     peerAuthorizer
	started  chan struct{} // closed once auth is set
	log      hclog.Logger
	// released, unless nil, is closed once Raft may use connections; see holdUntilNoObjection.
	released chan struct{}

	accepted chan net.Conn
	slots    chan struct{} // semaphore for inbound handshakes
	done     chan struct{} // closed by Close
	closing  sync.Once
	routines sync.WaitGroup

	mu   sync.Mutex
	open map[*trackedConn]struct{}
}

// advertised is an unresolved address. Raft tells candidates apart by address, and what a host name resolves to on its own
// machine, like a wildcard address, may be the same on every server.
type advertised string

func (advertised) Network() string  { return "tcp" }
func (a advertised) String() string { return string(a) }

// listen binds the Raft address. Connections are accepted once start is called.
func listen(cfg *Config) (*stream, error) {
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", cfg.RaftBind)
	if err != nil {
		return nil, fmt.Errorf("server %s cannot listen for Raft on %s (%w): "+
			"stop the process that uses the port, or choose another address of this machine", cfg.ID, cfg.RaftBind, err)
	}
	address := l.Addr()
	if _, port, err := net.SplitHostPort(cfg.RaftAdvertise); err == nil && port != "0" {
		address = advertised(cfg.RaftAdvertise)
	}
	s := &stream{
		listener: l, address: address, tls: cfg.TLS, dialer: dialer.New(), log: cfg.limitedLogger("raft-net"),
		started:  make(chan struct{}),
		accepted: make(chan net.Conn), slots: make(chan struct{}, maxHandshakes),
		open: make(map[*trackedConn]struct{}), done: make(chan struct{}),
	}
	for _, peer := range cfg.Peers { // a follower first dials in an election, which must not wait for DNS
		s.dialer.Prefetch(peer.RaftAddress)
	}
	return s, nil
}

// start begins to accept connections.
func (s *stream) start(auth peerAuthorizer) {
	s.auth = auth
	close(s.started)
	s.routines.Go(s.acceptLoop)
}

func (s *stream) acceptLoop() {
	for {
		conn, err := s.listener.Accept()
		if s.closed() {
			if err == nil {
				_ = conn.Close()
			}
			return
		}
		if err != nil {
			s.log.Warn("cannot accept a connection", "error", err)
			if !s.pause(handshakeTimeout / 10) {
				return
			}
			continue
		}
		select {
		case s.slots <- struct{}{}:
			s.routines.Go(func() {
				defer func() { <-s.slots }()
				s.receive(conn)
			})
		default:
			_ = conn.Close() // too many pending handshakes
		}
	}
}

// pause backs off after a failure. It returns false if the stream is closed.
func (s *stream) pause(d time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	select {
	case <-ctx.Done():
		return true
	case <-s.done:
		return false
	}
}

func (s *stream) closed() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// receive performs the handshake on an inbound connection and passes the connection to Raft.
func (s *stream) receive(raw net.Conn) {
	tracked := s.track(raw)
	var conn net.Conn = tracked
	var other hello
	err := withHandshakeTimeout(conn, func() (err error) {
		conn, err = s.secure(conn, s.tls.Accept)
		if err != nil {
			return err
		}
		other, err = readHello(conn)
		if err != nil {
			return err
		}
		verdict := cmp.Or(checkCertificate(conn, other.Server), other.checkVersion())
		if verdict == nil {
			verdict = s.auth.checkPeer(other, "")
			tracked.identify(other.Server)
		}
		return errors.Join(verdict, writeHelloResponse(conn, s.auth.self(), verdict))
	})
	if err != nil {
		s.log.Warn("rejected a connection from another server", "from", raw.RemoteAddr().String(), "error", err)
		_ = conn.Close()
		return
	}
	if other.Repair {
		s.auth.serveRepair(conn, other.Server)
		_ = conn.Close()
		return
	}
	if s.awaitRelease(2*handshakeTimeout) != nil {
		_ = conn.Close()
		return
	}
	select {
	case s.accepted <- conn:
	case <-s.done:
		_ = conn.Close()
	}
}

// secure performs one side's TLS handshake, if TLS is enabled. On failure it returns raw, for the caller to close.
func (s *stream) secure(raw net.Conn, handshake func(context.Context, net.Conn, ...string) (*mtls.Conn, error)) (net.Conn, error) {
	if s.tls == nil {
		return mtls.Plaintext(raw), nil
	}
	conn, err := handshake(context.Background(), raw) // bounded by withHandshakeTimeout
	if err != nil {
		return raw, err
	}
	return conn, nil
}

// checkCertificate rejects a TLS peer whose certificate is not that of server id.
func checkCertificate(conn net.Conn, id fsm.ServerID) error {
	if c, ok := conn.(*mtls.Conn); ok {
		return c.Peer.Require(string(id), mtls.Server)
	}
	return nil
}

// withHandshakeTimeout runs do, and closes conn to interrupt it after handshakeTimeout.
func withHandshakeTimeout(conn net.Conn, do func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err := do()
	if !stop() && err == nil {
		return errors.New("the handshake timed out")
	}
	return err
}

// Accept returns the next connection that has completed its handshake.
func (s *stream) Accept() (net.Conn, error) {
	select {
	case conn := <-s.accepted:
		return conn, nil
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// Dial connects to the member that the Raft configuration stores under an address.
func (s *stream) Dial(stored raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	select {
	case <-s.started:
	case <-s.done:
		return nil, net.ErrClosed
	}
	if err := s.awaitRelease(timeout); err != nil {
		return nil, err
	}
	conn, _, err := s.dial(stored, timeout)
	return conn, err
}

// dial is Dial on a stream that has started, even if it is not released. It also returns the peer's handshake.
func (s *stream) dial(stored raft.ServerAddress, timeout time.Duration) (net.Conn, hello, error) {
	id, addresses := s.auth.route(string(stored))
	var failed error
	for _, address := range addresses {
		conn, other, err := s.connect(id, address, timeout)
		if err == nil {
			return conn, other, nil
		}
		if failed != nil {
			err = fmt.Errorf("%w; %w", failed, err)
		}
		failed = err
	}
	return nil, hello{}, failed
}

func (s *stream) connect(id fsm.ServerID, address string, timeout time.Duration) (net.Conn, hello, error) {
	ctx, cancel := context.WithTimeout(context.Background(), min(timeout, handshakeTimeout))
	defer cancel()
	raw, err := s.dialer.Dial(ctx, address)
	if err != nil {
		return nil, hello{}, err
	}
	tracked := s.track(raw)
	var conn net.Conn = tracked
	var other hello
	err = withHandshakeTimeout(conn, func() (err error) {
		conn, err = s.secure(conn, s.tls.Connect)
		if err != nil {
			return err
		}
		if err := writeHello(conn, s.auth.self()); err != nil {
			return err
		}
		other, err = readHelloResponse(conn)
		if e, ok := errors.AsType[*handshakeRejectedError](err); ok && checkCertificate(conn, e.by.Server) == nil {
			s.auth.rejected(e)
		}
		if err != nil {
			return err
		}
		if err := checkCertificate(conn, other.Server); err != nil {
			return err
		}
		tracked.identify(other.Server)
		return s.auth.checkPeer(other, id)
	})
	if err != nil {
		_ = conn.Close()
		return nil, hello{}, fmt.Errorf("connect to the server at %s: %w", address, err)
	}
	return conn, other, nil
}

// Addr returns the advertised address.
func (s *stream) Addr() net.Addr { return s.address }

// Close closes the listener and every connection, and waits for the handshakes to end.
func (s *stream) Close() error {
	s.closing.Do(func() { close(s.done) })
	s.dialer.Close()
	err := s.listener.Close()
	s.mu.Lock()
	conns := make([]*trackedConn, 0, len(s.open))
	for c := range s.open {
		conns = append(conns, c)
	}
	s.mu.Unlock()
	for _, c := range conns {
		_ = c.Close()
	}
	s.routines.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// track registers a connection so that Close can close it. The library does not track accepted connections.
func (s *stream) track(raw net.Conn) *trackedConn {
	c := &trackedConn{Conn: raw, from: s}
	s.mu.Lock()
	s.open[c] = struct{}{}
	s.mu.Unlock()
	if s.closed() {
		_ = c.Close()
	}
	return c
}

type trackedConn struct {
	net.Conn
	from *stream
	peer fsm.ServerID // guarded by from.mu; empty until the handshake has named it

	deadlineMu sync.Mutex
	deadline   time.Time // of the RPC in progress, or zero
}

const (
	// slowestLink is the speed, in bytes per second, at which a request of maxAppendBytes still ends in time.
	slowestLink  = 16 << 10
	maxExtension = time.Minute
)

// SetDeadline is called by the library before each RPC, with a timeout that ignores its size.
func (c *trackedConn) SetDeadline(t time.Time) error {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	c.deadline = t
	return c.Conn.SetDeadline(t)
}

// Write extends the deadline of an RPC by the time that its bytes may take. A write returns when they are in the kernel's buffer, so
// its progress says nothing about the link. The deadline is never more than maxExtension away, which bounds the wait for
// a peer that is gone.
func (c *trackedConn) Write(p []byte) (int, error) {
	const small = 1 << 10
	c.deadlineMu.Lock()
	if len(p) > small && !c.deadline.IsZero() {
		room := max(0, maxExtension-c.deadline.Sub(clock.Wall()))
		c.deadline = c.deadline.Add(min(room, time.Duration(len(p))*time.Second/slowestLink))
		_ = c.Conn.SetDeadline(c.deadline) // fails only on a closed connection, as the write then does
	}
	c.deadlineMu.Unlock()
	return c.Conn.Write(p)
}

func (c *trackedConn) Close() error {
	c.from.mu.Lock()
	delete(c.from.open, c)
	c.from.mu.Unlock()
	return c.Conn.Close()
}

// newTCP returns a Raft transport over the stream.
func newTCP(cfg *Config, s *stream) wire {
	return namedWire{raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: s, MaxPool: transportPool, Timeout: transportTimeouts * cfg.Timing.Heartbeat(),
		MaxRPCsInFlight: 1, MsgpackUseNewTimeFormat: true, Logger: cfg.limitedLogger("raft-net"),
	})}
}

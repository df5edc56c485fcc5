package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/internal/base/dialer"
	"github.com/weir-project/weir/internal/rpc/nodewire"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// Open finds the leader and opens a session. The context bounds only the handshake; the stream lasts until it is closed or
// fails.
func (d *NodeDialer) Open(ctx context.Context, hello session.Hello) (session.NodeStream, error) {
	c := d.client
	ctx, cancel := c.withCallTimeout(ctx)
	ctx = metadata.AppendToOutgoingContext(ctx, outcome.MetaHedge, rand.Text())
	h := &handshakes{client: c, hello: hello, pending: map[*conns.Conn]bool{}, results: make(chan handshakeResult)}
	defer h.closePending()
	defer cancel()
	wait := c.backoff()
	wait.maxDelay = min(wait.maxDelay, c.config.OpenTry) // the lease is running out, so a new leader must be found promptly
	patience := dialer.Patience(ctx)
	wait.delay, wait.maxDelay = max(wait.delay, patience), max(wait.maxDelay, patience)
	var stream *nodeStream
	if e := c.tryServers(ctx, wait, func(address string) (string, *Error) {
		r := h.try(ctx, address)
		stream = r.stream
		return r.address, r.err
	}); e != nil {
		return nil, e
	}
	return stream, nil
}

// handshakes are the hedged attempts of one Open. A slow attempt continues while other servers are tried: canceling it would
// keep a node with a slow link, or on an overloaded machine, from ever opening a session.
type handshakes struct {
	client *Client
	hello  session.Hello
	// pending allows one attempt per connection. Several connections may lead to the leader, which accepts only the first
	// attempt that arrives; see outcome.MetaHedge.
	pending map[*conns.Conn]bool
	results chan handshakeResult
}

type handshakeResult struct {
	address string
	conn    *conns.Conn
	stream  *nodeStream
	err     *Error
}

// try starts an attempt at address unless one is pending, and waits a while for any attempt to finish.
func (h *handshakes) try(ctx context.Context, address string) handshakeResult {
	cc, err := h.client.conns.Get(address)
	if err != nil {
		return handshakeResult{address: address, err: unreachable(address, err)}
	}
	if !h.pending[cc] {
		h.pending[cc] = true
		go func() {
			stream, e := h.client.open(ctx, cc, h.hello)
			h.results <- handshakeResult{address, cc, stream, e}
		}()
	}
	wait, cancel := context.WithTimeout(ctx, h.patience(ctx, cc))
	defer cancel()
	select {
	case r := <-h.results:
		delete(h.pending, r.conn)
		return r
	case <-wait.Done():
		return handshakeResult{address: address, err: unreachable(address, cc.Failure(conns.ErrNoResponse))}
	}
}

// patience returns how long an attempt runs alone. The new leader of a large fleet is slow, and a relayed second attempt would add to its
// work. A server therefore gets longer if it is connected, and no session has gone quiet there.
func (h *handshakes) patience(ctx context.Context, cc *conns.Conn) time.Duration {
	patience := dialer.Patience(ctx)
	if patience > 0 && cc.GetState() == connectivity.Ready && !slices.Contains(h.client.abandoned.list(), cc.Target()) {
		patience *= 2
	}
	return max(h.client.config.OpenTry, patience)
}

// closePending waits for the remaining attempts, whose context must be done, and closes any session that they opened.
func (h *handshakes) closePending() {
	for range h.pending {
		if r := <-h.results; r.stream != nil {
			r.stream.Close()
		}
	}
}

// open attempts a session at one server.
func (c *Client) open(ctx context.Context, cc *conns.Conn, hello session.Hello) (*nodeStream, *Error) {
	address := cc.Target()
	if e := c.awaitResponse(ctx, cc); e != nil {
		return nil, e
	}
	if err := conns.Ready(ctx, cc); err != nil {
		return nil, unreachable(address, err)
	}
	streamCtx, cancelStream := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, cancelStream) // ctx cancels the stream until the handshake completes
	s, e := c.handshake(streamCtx, cc, hello)
	if e != nil || !detach() {
		cancelStream()
		if e == nil {
			e = unreachable(address, context.Cause(ctx))
		}
		return nil, e
	}
	s.cancel = cancelStream
	return s, nil
}

// handshake sends the Hello and waits for the server to accept the session.
func (c *Client) handshake(ctx context.Context, cc *conns.Conn, hello session.Hello) (_ *nodeStream, failure *Error) {
	var header metadata.MD
	defer func() { failure = c.pin.check(cc.Target(), clusterOf(header), failure) }()
	broken := func(err error) *Error { return decode(err, cc.Target(), false) }
	stream, err := weirv1.NewNodeSessionClient(cc).Session(c.pin.outgoing(c.allowRelay(ctx, cc)))
	if err != nil {
		return nil, broken(err)
	}
	s := &nodeStream{stream: stream, client: c, address: cc.Target()}
	if err := s.Send(session.FromNode{Hello: &hello}); err != nil && !errors.Is(err, io.EOF) { // on EOF, Recv returns the status
		return nil, broken(err)
	}
	header, err = stream.Header()
	if err != nil {
		return nil, broken(err)
	}
	if accepted := header.Get(outcome.MetaSession); len(accepted) == 1 && accepted[0] == outcome.MetaSessionAccepted {
		s.accepted = true
		if leader := header.Get(outcome.MetaRelayedTo); len(leader) == 1 {
			go func() { s.leaderReachable.Store(c.awaitLeader(stream.Context(), leader[0])) }()
		}
		return s, nil
	}
	m, err := s.Recv()
	if err != nil {
		return nil, broken(err)
	}
	if m.Close == nil {
		return nil, &Error{
			Class: Fault, Reason: outcome.ReasonInternal, Facts: map[string]string{},
			Message: "the server neither accepted nor closed the session",
		}
	}
	return nil, sessionCloseError(m.Close)
}

// sessionCloseError converts a Close received during the handshake to an error.
func sessionCloseError(closed *session.Close) *Error {
	e := &Error{Class: Rejected, Reason: closed.Reason, Message: closed.Text, Facts: map[string]string{}}
	switch closed.Reason {
	case outcome.ReasonNotLeader, outcome.ReasonSessionDuplicate, outcome.ReasonLevelTooLow, "SERVER_STOPPING":
		e.Class = NotProposed
	}
	if closed.Leader != "" {
		e.Facts[outcome.FactLeaderAddress] = closed.Leader
	}
	return e
}

// nodeStream implements session.NodeStream over gRPC.
type nodeStream struct {
	stream   grpc.BidiStreamingClient[weirv1.SessionRequest, weirv1.SessionResponse]
	cancel   context.CancelFunc
	client   *Client
	address  string
	accepted bool

	// leaderReachable is set once a relayed session is no longer needed. leaving is set at the next ack, when the most time is left
	// for a new session.
	leaderReachable atomic.Bool
	leaving         bool
}

// Send implements session.NodeStream.
func (s *nodeStream) Send(m session.FromNode) error {
	out, err := nodewire.FromNode(m)
	if err != nil {
		return fmt.Errorf("send to leader: %w", err)
	}
	return s.stream.Send(out)
}

// Recv implements session.NodeStream.
func (s *nodeStream) Recv() (session.FromLeader, error) {
	if s.leaving {
		return session.FromLeader{}, errLeaderReachable
	}
	m, err := s.stream.Recv()
	if err != nil {
		if s.accepted && status.Code(err) == codes.Canceled { // the node has given up waiting for an ack, or is stopping
			s.client.silent.set(s.address, true)
			s.client.abandoned.set(s.address, true)
		}
		return session.FromLeader{}, err
	}
	if ack := m.GetAck(); ack != nil {
		s.client.knownMembers.confirm(ack.GetMembersHash())
		s.client.standby.acked.Store(true)
		s.leaving = s.leaderReachable.Load()
	}
	in, err := nodewire.ToLeader(m)
	if err != nil {
		return session.FromLeader{}, fmt.Errorf("receive from leader: %w", err)
	}
	return in, nil
}

// Close implements session.NodeStream.
func (s *nodeStream) Close() { s.cancel() }

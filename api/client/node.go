package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/internal/nodewire"
	"github.com/weir-project/weir/api/internal/outcome"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// NodeDialer reaches the leader for a worker's runtime. It is safe for concurrent use. Errors are *[Error].
type NodeDialer struct {
	client *Client

	mu sync.Mutex // guards unclear
	// unclear is the registration whose outcome is not known yet: asking again for the same must not be a second request,
	// which the incarnation that the first one may have made would refuse.
	unclear *unclear
}

type unclear struct {
	asked  asked
	header *weirv1.RequestHeader
}

// asked is what one request asked for.
type asked struct {
	registration session.Registration
	gone         fsm.Incarnation
}

// NodeDialer returns the worker's view of the client.
func (c *Client) NodeDialer() *NodeDialer { return &NodeDialer{client: c} }

// Register asks for an incarnation until the context ends. After an unknown outcome the same registration asks under
// the same request id. A successor that meets an incarnation which still holds the name asks again, and says that the
// process of exactly that one has ended: so a request that arrives late cannot end one that comes after it.
func (d *NodeDialer) Register(ctx context.Context, r session.Registration) (session.Registered, error) {
	registered, err := d.register(ctx, r, 0)
	var e *Error
	if !r.Successor || !errors.As(err, &e) || e.Reason != fsm.NodeLive.String() {
		return registered, err
	}
	holder, failed := strconv.ParseUint(e.Facts[outcome.FactIncarnation], 10, 64)
	if failed != nil {
		return registered, err
	}
	return d.register(ctx, r, fsm.Incarnation(holder))
}

// ReportExit says that the process of an incarnation has ended; only the parent that has waited for it may. It asks until
// it knows or the context ends.
func (d *NodeDialer) ReportExit(ctx context.Context, node fsm.NodeName, inc fsm.Incarnation, bootID string) error {
	_, err := d.client.sessions.ReportExit(ctx, &weirv1.ReportExitRequest{
		Header: d.newHeader(node), Node: string(node), Incarnation: uint64(inc), BootId: bootID,
	})
	return err
}

// register asks once; gone is the incarnation whose process is known to have ended, zero for none.
func (d *NodeDialer) register(ctx context.Context, r session.Registration, gone fsm.Incarnation) (session.Registered, error) {
	asked := asked{r, gone}
	req := nodewire.FromRegistration(r)
	req.Header, req.Gone = d.header(asked), uint64(gone)
	resp, err := d.client.sessions.Register(ctx, req)
	d.settle(asked, err)
	if err != nil {
		return session.Registered{}, err
	}
	return nodewire.ToRegistered(resp), nil
}

// newHeader leaves the timestamp to the call, which keeps it current however long the node has been running.
func (d *NodeDialer) newHeader(node fsm.NodeName) *weirv1.RequestHeader {
	return &weirv1.RequestHeader{RequestId: d.client.config.NewID(), By: string(node)}
}

func (d *NodeDialer) header(a asked) *weirv1.RequestHeader {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unclear != nil && d.unclear.asked == a {
		return d.unclear.header
	}
	return d.newHeader(a.registration.Node)
}

// settle remembers a registration whose outcome is unknown, until it has a verdict or the verdict has been evicted. A new
// registration is safe then: an incarnation created by the old one never held a lease, and expires.
func (d *NodeDialer) settle(a asked, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch e, failed := errors.AsType[*Error](err); {
	case failed && (e.Class == NotProposed || e.Class == Rejected && e.isTLS()): // says nothing about earlier attempts
	case failed && e.Class == Unknown && !outOfWindow(e.Reason):
		d.unclear = &unclear{asked: a, header: &weirv1.RequestHeader{
			RequestId: e.RequestID, RequestTimeMs: e.RequestTimeMS, By: string(a.registration.Node),
		}}
	default:
		d.unclear = nil
	}
}

// maxGoodbyePositions keeps a goodbye within the server's size limit. It equals the default limit of placements per node.
const maxGoodbyePositions = 200_000

// Goodbye ends an incarnation; it retries until it has a verdict or the context ends. It reports at most 200,000 final
// positions; any further dispatchers resume from their checkpoints, as they do after a crash.
func (d *NodeDialer) Goodbye(ctx context.Context, g fsm.Goodbye) error {
	req := nodewire.FromGoodbye(g.Node, g.Incarnation, g.Stopped[:min(len(g.Stopped), maxGoodbyePositions)])
	req.Header = d.newHeader(g.Node)
	_, err := d.client.sessions.Goodbye(ctx, req)
	return err
}

// Open finds the leader and opens a session with it. The context bounds the opening alone; the stream lives until its
// Close or until it breaks.
func (d *NodeDialer) Open(ctx context.Context, hello session.Hello) (session.NodeStream, error) {
	ctx, cancel := d.client.bounded(ctx)
	defer cancel()
	var stream *nodeStream
	if e := d.client.findServer(ctx, func(address string) (e *Error) {
		stream, e = d.client.open(ctx, address, hello)
		return e
	}); e != nil {
		return nil, e
	}
	return stream, nil
}

// findServer tries servers until one accepts a stream or rejects it for good. Streams are not forwarded, so it follows hints.
func (c *Client) findServer(ctx context.Context, open func(address string) *Error) *Error {
	find, wait := c.finder.search(), c.backoff()
	var last *Error
	for ctx.Err() == nil {
		address, ok := find.next()
		if !ok {
			if e := tlsRejection(find.failures); e != nil {
				return e
			}
			if wait.wait(ctx) != nil {
				break
			}
			find.restart()
			continue
		}
		e := open(address)
		if e == nil {
			c.answered(address)
			return nil
		}
		if e.Reason == outcome.ReasonGenerationTooOld {
			c.finder.failed(address)
		}
		if e.Class != NotProposed {
			return e
		}
		last = telling(last, e)
		find.failed(address, e)
	}
	return openGivenUp(ctx, last)
}

func openGivenUp(ctx context.Context, last *Error) *Error {
	if last == nil {
		return &Error{
			Class: NotProposed, Reason: outcome.ReasonUnreachable, Facts: map[string]string{}, Err: context.Cause(ctx),
			Message: "the deadline passed before a server was tried",
		}
	}
	e := *last
	e.Err = errors.Join(context.Cause(ctx), last.Err)
	return &e
}

// open asks one server for a session. The server must accept within the limit of a try.
func (c *Client) open(ctx context.Context, address string, hello session.Hello) (*nodeStream, *Error) {
	ctx, cancel := context.WithTimeout(ctx, c.config.OpenTry)
	defer cancel()
	cc, err := c.conns.Get(address)
	if err != nil {
		return nil, unreachable(address, err)
	}
	if err := conns.Ready(ctx, cc); err != nil {
		return nil, unreachable(address, err)
	}
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, end) // until the session stands, its life is bounded by the opening's
	s, e := c.greet(life, cc, hello)
	if e != nil || !detach() {
		end()
		if e == nil {
			e = unreachable(address, context.Cause(ctx))
		}
		return nil, e
	}
	s.end = end
	return s, nil
}

// greet says hello and waits for the server's word that it serves the session.
func (c *Client) greet(ctx context.Context, cc *conns.Conn, hello session.Hello) (*nodeStream, *Error) {
	broken := func(err error) *Error { return decode(err, cc.Target(), false) }
	stream, err := weirv1.NewNodeSessionClient(cc).Session(ctx)
	if err != nil {
		return nil, broken(err)
	}
	s := &nodeStream{stream: stream}
	if err := s.Send(session.FromNode{Hello: &hello}); err != nil && !errors.Is(err, io.EOF) { // EOF: Recv says why
		return nil, broken(err)
	}
	header, err := stream.Header()
	if err != nil {
		return nil, broken(err)
	}
	if accepted := header.Get(outcome.MetaSession); len(accepted) == 1 && accepted[0] == outcome.MetaSessionAccepted {
		return s, nil
	}
	m, err := s.Recv()
	if err != nil {
		return nil, broken(err)
	}
	if m.Close == nil {
		return nil, &Error{
			Class: Fault, Reason: outcome.ReasonInternal, Facts: map[string]string{},
			Message: "the server neither accepted the session nor said why not",
		}
	}
	return nil, refusedSession(m.Close)
}

// refusedSession is the error of a session that was closed before it was accepted.
func refusedSession(closed *session.Close) *Error {
	e := &Error{Class: Rejected, Reason: closed.Reason, Message: closed.Text, Facts: map[string]string{}}
	switch closed.Reason {
	case outcome.ReasonNotLeader, "SERVER_STOPPING":
		e.Class = NotProposed
	}
	if closed.Leader != "" {
		e.Facts[outcome.FactLeaderAddress] = closed.Leader
	}
	return e
}

// nodeStream is the node's end over gRPC.
type nodeStream struct {
	stream grpc.BidiStreamingClient[weirv1.SessionRequest, weirv1.SessionResponse]
	end    context.CancelFunc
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
	m, err := s.stream.Recv()
	if err != nil {
		return session.FromLeader{}, err
	}
	in, err := nodewire.ToLeader(m)
	if err != nil {
		return session.FromLeader{}, fmt.Errorf("receive from leader: %w", err)
	}
	return in, nil
}

// Close implements session.NodeStream.
func (s *nodeStream) Close() { s.end() }

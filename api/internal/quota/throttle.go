package quota

import (
	"context"
	"net"
	"sync"
	"sync/atomic"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/bounds"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/identity"
)

// gRPC buffers what a client sends before any handler can reject it, and even a rejection takes time. The only way to bound that is to
// read more slowly. The connections of workers and readers therefore pay for their bytes, and for the work that those cause. Each
// connection has a small allowance of its own, so that a misbehaving worker does not delay the heartbeats of its group's other workers.

const (
	// BytesPerSecond is shared by all connections of a certificate.
	BytesPerSecond = 8 << 20
	// allowance is the burst of one connection, which gets a quarter of it per second.
	allowance = 64 << 10

	// The costs of a call, of a rejection, of a decoded value and of filtering a byte of text, in bytes.
	callCost      = 1 << 10
	rejectionCost = 8 << 10
	valueCost     = 32
	textCost      = 16
)

// Throttle returns credentials that limit the connections of workers, readers and teams. rejected is called for one that is beyond the limit.
func (t *Table) Throttle(creds credentials.TransportCredentials, rejected identity.RejectionFunc) credentials.TransportCredentials {
	return throttling{creds, t, rejected}
}

func throttled(role identity.Role) bool {
	return role == identity.Worker || role == identity.Reader || role.Limited()
}

type throttling struct {
	credentials.TransportCredentials

	table    *Table
	rejected identity.RejectionFunc
}

func (t throttling) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := t.TransportCredentials.ServerHandshake(raw)
	secure, ok := conn.(*identity.Conn)
	if !ok || !throttled(secure.Peer.Role) {
		return conn, info, err
	}
	a := t.table.Of(secure.Peer)
	if a.connections.Add(1) > Calls {
		a.connections.Add(-1)
		err := a.exceeded(Calls, "connections to one server", "find the process that keeps connecting")
		t.rejected(secure.Peer, raw.RemoteAddr(), err)
		_ = conn.Close()
		return nil, nil, err
	}
	c := &Conn{Conn: conn, account: a, own: rate.NewLimiter(allowance/4, allowance)}
	ctx, cancel := context.WithCancel(context.Background())
	c.wait = func(n int) error { return a.bytes.WaitN(ctx, n) }
	c.release = sync.OnceFunc(func() {
		cancel()
		a.connections.Add(-1)
	})
	return c, info, nil
}

// Conn is a throttled connection. The methods that charge it do nothing on a nil Conn.
type Conn struct {
	net.Conn

	account *Account
	own     *rate.Limiter
	owed    atomic.Int64
	wait    func(bytes int) error
	release func()
}

// localAddr carries the connection into the context of its calls, for which gRPC has no other way.
type localAddr struct {
	net.Addr

	conn *Conn
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return localAddr{c.Conn.LocalAddr(), c} }

// ConnOf returns the connection of a call, or nil if it is not throttled.
func ConnOf(ctx context.Context) *Conn {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	local, _ := p.LocalAddr.(localAddr)
	return local.conn
}

// Read first waits until the connection has paid what it owes.
func (c *Conn) Read(p []byte) (int, error) {
	for owed := c.owed.Swap(0); owed > 0; owed -= allowance {
		part := int(min(owed, allowance))
		if !c.own.AllowN(clock.Wall(), part) && c.wait(part) != nil {
			return 0, net.ErrClosed
		}
	}
	n, err := c.Conn.Read(p)
	c.charge(n)
	return n, err
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.release()
	return c.Conn.Close()
}

func (c *Conn) charge(bytes int) {
	if c != nil {
		c.owed.Add(int64(bytes))
	}
}

// ChargeMessage charges the work of decoding and handling a message.
func (c *Conn) ChargeMessage(s bounds.Size) {
	c.charge(callCost + s.Values*valueCost + s.TextBytes*textCost)
}

// ChargeResponse charges the work of encoding a response.
func (c *Conn) ChargeResponse(m proto.Message) {
	if c != nil {
		c.charge(proto.Size(m))
	}
}

// ChargeRejection slows down a client that ignores its errors.
func (c *Conn) ChargeRejection() { c.charge(rejectionCost) }

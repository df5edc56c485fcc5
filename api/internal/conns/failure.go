package conns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/identity"
)

// Error is a failure to connect. It matches ErrUnreachable.
type Error struct {
	Address string
	// Cause is an *identity.Error if TLS failed, and a *dialer.LookupError if the host name has no known address.
	Cause error
}

func (e *Error) Error() string { return fmt.Sprintf("%s cannot be reached: %v", e.Address, e.Cause) }

// Unwrap returns ErrUnreachable and the cause.
func (e *Error) Unwrap() []error { return []error{ErrUnreachable, e.Cause} }

// connector dials and secures the connections to one address. It keeps the error of the latest attempt, which gRPC's
// connectivity state does not expose.
type connector struct {
	credentials.TransportCredentials

	open func(ctx context.Context, address string) (net.Conn, error)
	// unresolved returns an error while the host name has no known address.
	unresolved func() error

	failure     atomic.Pointer[error]     // nil after a success
	established atomic.Pointer[time.Time] // when a server last responded on a new connection
	pending     atomic.Pointer[time.Time] // when the attempt in progress began, or nil
	shaking     atomic.Bool               // that attempt has reached its handshake
	failedAt    atomic.Pointer[time.Time]
	took        atomic.Int64 // the time.Duration of the latest attempt
	// overtaken counts the attempts in a row that Pool.Overtake has replaced.
	overtaken atomic.Int64
}

func (c *connector) record(err error) error {
	if began := c.pending.Swap(nil); began != nil {
		c.took.Store(int64(clock.Wall().Sub(*began)))
	}
	c.overtaken.Store(0)
	c.shaking.Store(false)
	if err == nil {
		c.established.Store(new(clock.Wall()))
		c.failure.Store(nil)
		return nil
	}
	c.failure.Store(&err)
	c.failedAt.Store(new(clock.Wall()))
	return err
}

// minRest keeps the rate of connection attempts from growing with the number of calls that are retrying.
const minRest = 100 * time.Millisecond

func (c *connector) rested() bool {
	at := c.failedAt.Load()
	return at == nil || clock.Wall().Sub(*at) >= minRest
}

// cause returns why there is no connection. While the first attempt is still waiting for the server, it returns the error
// otherwise.
func (c *connector) cause(otherwise error) error {
	if failure := c.failure.Load(); failure != nil {
		return *failure
	}
	if c.shaking.Load() {
		return handshakeError(otherwise)
	}
	if err := c.unresolved(); err != nil {
		return err
	}
	return otherwise
}

func (c *connector) dial(ctx context.Context, address string) (net.Conn, error) {
	c.pending.Store(new(clock.Wall()))
	conn, err := c.open(ctx, address)
	if err != nil {
		return nil, c.record(err)
	}
	return conn, nil
}

// ClientHandshake also records the first read: in TLS 1.3 that is where a client learns that it was rejected.
func (c *connector) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c.shaking.Store(true)
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, c.record(handshakeError(err))
	}
	return identity.OnFirstRead(conn, func(_ []byte, err error) error { return c.record(handshakeError(err)) }), info, nil
}

// handshakeError explains an error that occurred after the TCP connection was established.
func handshakeError(err error) error {
	if _, explained := errors.AsType[*identity.Error](err); explained || err == nil {
		return err
	}
	return fmt.Errorf("%w (%w)", errIncomplete, err)
}

var errIncomplete = errors.New("the connection was accepted, but no server completed the handshake")

func isHandshakeError(err error) bool {
	_, rejected := errors.AsType[*identity.Error](err)
	return rejected || errors.Is(err, errIncomplete)
}

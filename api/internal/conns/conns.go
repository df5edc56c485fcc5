// Package conns pools one gRPC connection per address. It lets callers distinguish a failed connection from a failed call,
// which determines whether a request may have been applied.
package conns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"github.com/weir-project/weir/internal/base/dialer"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
)

// MaxMessage is the largest message that a client accepts, in bytes.
const MaxMessage = 16 << 20

// WatchProgress is how often a server sends a watcher a response, even if nothing has changed.
const WatchProgress = 4 * time.Second

// dialTimeout bounds a TCP connect. A new attempt costs the server nothing, and notices a repaired link sooner than the kernel's
// retransmissions. The handshake gets much longer, because abandoning it would only add to the load that has made it slow.
const dialTimeout = time.Second

// ErrUnreachable means that no connection was established, so nothing was sent.
var ErrUnreachable = errors.New("no connection")

// ErrNoResponse is the cause of a connection attempt that has neither succeeded nor failed in time.
var ErrNoResponse = errors.New("no response")

// ErrClosed means that the pool is closed.
var ErrClosed = errors.New("connections are closed")

// Config configures a Pool.
type Config struct {
	// Credentials secure the connections; default: plaintext.
	Credentials credentials.TransportCredentials
	// Dial opens connections; default: TCP, with the name resolution of package dialer.
	Dial func(ctx context.Context, address string) (net.Conn, error)
}

// Conn is the connection to one address.
type Conn struct {
	*grpc.ClientConn

	connector *connector
	calls     atomic.Int64 // in flight, including streams and those that wait in Ready
}

// Target returns the address, without the resolver's scheme.
func (c *Conn) Target() string {
	return strings.ReplaceAll(strings.TrimPrefix(c.ClientConn.Target(), "passthrough:///"), "%25", "%")
}

// Pool holds the connections. It is safe for concurrent use.
type Pool struct {
	config Config
	names  *dialer.Dialer // nil with Config.Dial

	mu      sync.Mutex // guards the fields below
	open    map[string]*Conn
	retired map[*Conn]time.Time // replaced, and when
	closed  bool
}

// New returns an empty pool.
func New(config Config) *Pool {
	if config.Credentials == nil {
		config.Credentials = grpctls.New(nil, nil)
	}
	p := &Pool{config: config, open: map[string]*Conn{}, retired: map[*Conn]time.Time{}}
	if config.Dial == nil {
		p.names = dialer.New()
		p.config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			return p.names.Dial(ctx, address)
		}
	}
	return p
}

// Prefetch resolves the host names of addresses in the background, so that a later failover need not wait for DNS.
func (p *Pool) Prefetch(addresses []string) {
	if p.names == nil {
		return
	}
	for _, address := range addresses {
		p.names.Prefetch(address)
	}
}

func (p *Pool) unresolved(address string) error {
	if p.names == nil {
		return nil
	}
	return p.names.Unresolved(address)
}

// Unreachable returns the addresses that have been dialed, and have refused the connection or not responded yet.
func (p *Pool) Unreachable() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var addresses []string
	for address, cc := range p.open {
		if state := cc.GetState(); state == connectivity.Connecting || state == connectivity.TransientFailure {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// Get returns the connection to address, which may not be established yet.
func (p *Pool) Get(address string) (*Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, ErrClosed
	}
	p.closeRetired()
	if cc, ok := p.open[address]; ok {
		return cc, nil
	}
	return p.add(address)
}

// add creates the connection to address. Requires p.mu.
func (p *Pool) add(address string) (*Conn, error) {
	c := &connector{TransportCredentials: p.config.Credentials, open: p.config.Dial, unresolved: func() error { return p.unresolved(address) }}
	cc, err := grpc.NewClient("passthrough:///"+strings.ReplaceAll(address, "%", "%25"), c.options()...) // an IPv6 zone has a %
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", address, err)
	}
	p.open[address] = &Conn{ClientConn: cc, connector: c}
	return p.open[address], nil
}

// options enables keepalives to detect dead peers, and a short reconnect backoff to find restarted ones. gRPC retries are
// disabled because only callers know which requests are safe to resend.
func (c *connector) options() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithTransportCredentials(c),
		grpc.WithContextDialer(c.dial),
		grpc.WithDisableServiceConfig(),
		grpc.WithDisableRetry(),
		grpc.WithNoProxy(),
		// With dynamic windows, gRPC estimates the bandwidth by sending a ping for every heartbeat ack.
		grpc.WithStaticStreamWindowSize(4 << 20),
		grpc.WithStaticConnWindowSize(MaxMessage),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: grpctls.HandshakeTimeout,
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxMessage)),
	}
}

// Ready waits until the connection is established. If the last connection attempt failed, Ready fails fast so that the
// caller can try another server, and gRPC reconnects in the background. The error is an *[Error].
func Ready(ctx context.Context, cc *Conn) error {
	cc.calls.Add(1)
	defer cc.calls.Add(-1)
	for {
		state := cc.GetState()
		switch state {
		case connectivity.Ready:
			return nil
		case connectivity.TransientFailure:
			failure := cc.Failure(ErrNoResponse)
			// Reconnect at once, unless a handshake has failed. Those are expensive, and the server has rejected it or is overloaded.
			// A large fleet leaves it to gRPC's backoff too, or its attempts at a dead leader would be most of its work.
			if !isHandshakeError(failure) && dialer.Patience(ctx) == 0 && cc.connector.rested() {
				cc.ResetConnectBackoff()
			}
			return failure
		case connectivity.Shutdown:
			return &Error{Address: cc.Target(), Cause: ErrClosed}
		case connectivity.Idle:
			cc.Connect()
		case connectivity.Connecting:
		}
		if !cc.WaitForStateChange(ctx, state) {
			return cc.Failure(fmt.Errorf("%w (%w)", ErrNoResponse, context.Cause(ctx)))
		}
	}
}

// Failure returns why the connection is not established. If no attempt has failed yet, the cause is the error otherwise.
func (c *Conn) Failure(otherwise error) error {
	return &Error{Address: c.Target(), Cause: c.connector.cause(otherwise)}
}

// Close closes every connection; later calls of Get fail.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, cc := range p.open {
		_ = cc.Close() // fails only if already closed
	}
	for cc := range p.retired {
		_ = cc.Close()
	}
	clear(p.open)
	clear(p.retired)
	if p.names != nil {
		p.names.Close()
	}
}

package service

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/traffic"
)

// The errors of a delivery, for [errors.Is].
var (
	// ErrNotExecuted means that no owner has received the request, so it is safe to send it again.
	ErrNotExecuted = errors.New("REQUEST_NOT_EXECUTED")
	// ErrOutcomeUnknown means that the request may have been executed: the connection broke, or the response had no receipt from the owner.
	ErrOutcomeUnknown = errors.New("REQUEST_OUTCOME_UNKNOWN")
)

// Options configure how requests are held and sent to their owners. The zero value has the defaults.
type Options struct {
	// PeerTLS is the client's side of TLS between workers. Without it, requests are sent in plaintext, and one that has
	// arrived over TLS is not forwarded.
	PeerTLS *tls.Config
	// PlaintextPeers allows such a request to be sent in plaintext, as inside a service mesh that encrypts it. A [Client] needs one of
	// the two for gRPC.
	PlaintextPeers bool
	// DialPeer opens connections to workers, instead of TCP.
	DialPeer func(ctx context.Context, address string) (net.Conn, error)
	// MaxHold is how long a request waits for an owner, unless its own deadline is earlier. The default is the lease plus 5 s.
	MaxHold time.Duration
	// MaxHeld and MaxHeldBytes limit the requests that wait at once, and their bodies. Beyond them, requests fail for the shard that has
	// the most. The defaults are 4,096, and 64 MiB or MaxBody if that is more.
	MaxHeld      int
	MaxHeldBytes int64
	// MaxBody is the largest body of an HTTP request that is kept in memory, so that it can be sent again. The default is 1 MiB.
	MaxBody int64
	// MaxStreamedBody admits larger bodies up to this size. They are streamed, so the key function cannot read them, and a move ends them.
	MaxStreamedBody int64
	// StreamGrace is how long a stream stays open after its shard has begun to stop. The move does not wait. The default is 500 ms.
	StreamGrace time.Duration
}

const (
	// dialTimeout is short, because a request that waits for a dead machine should notice its shard's next owner.
	dialTimeout      = time.Second
	handshakeTimeout = 5 * time.Second
)

// forwarder finds the owner of a request, and holds the request while there is none.
type forwarder struct {
	Options

	group         string
	home          groupInProcess
	self          string // this worker's address; empty for a client
	downloadGrace time.Duration
	router        *shards.Router
	hold          hold
	meter         traffic.Meter

	// retired ends when the worker has shut down, or the forwarder is closed.
	retired context.Context //nolint:containedctx // it belongs to no call
	retire  context.CancelFunc
	probing sync.WaitGroup

	buffers copyBuffers
	// quiet keeps the proxy from logging each stream that a move has ended.
	quiet *log.Logger

	http *http.Transport
	grpc connections
}

func newForwarder(group shards.Config, o Options) (*forwarder, error) {
	if o.MaxHold < 0 || o.MaxHeld < 0 || o.MaxHeldBytes < 0 || o.MaxBody < 0 || o.MaxStreamedBody < 0 || o.StreamGrace < 0 {
		return nil, errors.New("the limits in a service's Options must not be negative")
	}
	router, err := shards.NewRouter(group)
	if err != nil {
		return nil, err
	}
	o.MaxHold = cmp.Or(o.MaxHold, cmp.Or(group.Lease, shards.DefaultLease)+5*time.Second)
	o.MaxBody, o.StreamGrace = cmp.Or(o.MaxBody, 1<<20), cmp.Or(o.StreamGrace, 500*time.Millisecond)
	f := &forwarder{Options: o, group: group.Group, router: router, downloadGrace: max(o.StreamGrace, cmp.Or(group.StopGrace, shards.DefaultStopGrace))}
	f.hold.limit = usage{requests: int64(cmp.Or(o.MaxHeld, 4096)), bytes: cmp.Or(o.MaxHeldBytes, max(64<<20, o.MaxBody))}
	f.hold.queues = map[string]*queue{}
	f.home = groupInProcess{cmp.Or(group.Process, shards.DefaultProcess), group.Group}
	f.retired, f.retire = context.WithCancel(context.Background())
	f.http, f.quiet = f.newTransport(), log.New(io.Discard, "", 0)
	return f, nil
}

func (f *forwarder) close() {
	f.retire()
	f.probing.Wait()
	f.router.Close()
	f.http.CloseIdleConnections()
	f.grpc.close()
}

func (f *forwarder) dial(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if f.DialPeer != nil {
		return f.DialPeer(ctx, address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// graceOf returns how long a stream of events, or else a download, may continue after its shard has begun to stop.
func (f *forwarder) graceOf(ofEvents bool) time.Duration {
	if ofEvents {
		return f.StreamGrace
	}
	return f.downloadGrace
}

// Client sends requests straight to their owners, from a process that need not be a worker. It is safe for concurrent use.
type Client struct{ forwarder *forwarder }

// NewClient returns a client for a group. It uses group as [shards.NewRouter] does. The caller must call Close.
func NewClient(group shards.Config, options Options) (*Client, error) {
	f, err := newForwarder(group, options)
	if err != nil {
		return nil, err
	}
	openClients.Store(f, nil)
	return &Client{f}, nil
}

// Close releases the client's connections.
func (c *Client) Close() {
	openClients.Delete(c.forwarder)
	c.forwarder.close()
}

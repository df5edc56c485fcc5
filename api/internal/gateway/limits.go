package gateway

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/time/rate"
	"google.golang.org/grpc/peer"

	"github.com/weir-project/weir/api/internal/bounds"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// Limits of one request. docs/reference/http.md lists all limits.
const (
	maxHeader = 64 << 10
	maxBody   = bounds.MaxBytes
	maxDepth  = 32
	// maxValues bounds the decoded size: the three bytes "{}," become a message of over a hundred.
	maxValues = bounds.MaxValues
)

// Limits of one connection.
const (
	headerTimeout  = 10 * time.Second // includes the TLS handshake
	requestTimeout = 30 * time.Second // header and body
	idleTimeout    = time.Minute
	// A client must read each writeChunk of a response within writeTimeout.
	writeChunk   = 256 << 10
	writeTimeout = 30 * time.Second
)

// Limits of one client.
const (
	defaultRate = 500
	// burstSeconds is how many seconds' worth of calls a client may make at once.
	burstSeconds = 2
	maxCalls     = 1024 // as for a gRPC connection
)

// maxConnections leaves file descriptors for Raft. Further connections wait in the listen queue.
const maxConnections = 4096

// busyRetryDelay is the retry delay suggested when a limit on concurrent use is reached.
const busyRetryDelay = time.Second

// clientTable limits each client's call rate and concurrency. A client is a certificate name or, without TLS, an IP address.
type clientTable struct {
	rate   int
	recent *lru.Cache[string, *client]
}

type client struct {
	limiter *rate.Limiter
	calls   atomic.Int64
}

func newClientTable(perSecond int) (*clientTable, error) {
	recent, err := lru.New[string, *client](maxConnections)
	return &clientTable{rate: perSecond, recent: recent}, err
}

// admit counts a call until done is called.
func (t *clientTable) admit(ctx context.Context) (done func(), err error) {
	name := clientName(ctx)
	c, known := t.recent.Get(name)
	if !known {
		c = &client{limiter: rate.NewLimiter(rate.Limit(t.rate), burstSeconds*t.rate)}
		if first, raced, _ := t.recent.PeekOrAdd(name, c); raced {
			c = first
		}
	}
	if !c.limiter.Allow() {
		return nil, exhausted(reasonRate, limit{"calls_per_second", t.rate}, max(time.Second/time.Duration(t.rate), time.Millisecond),
			"%s exceeds the rate limit of %d calls per second; slow down, or raise --http-rate-limit", name, t.rate)
	}
	if c.calls.Add(1) > maxCalls {
		c.calls.Add(-1)
		return nil, exhausted(reasonRate, limit{"concurrent_calls", maxCalls}, busyRetryDelay,
			"%s exceeds the limit of %d concurrent calls; close some streams, or use another server", name, maxCalls)
	}
	return func() { c.calls.Add(-1) }, nil
}

func clientName(ctx context.Context) string {
	if id, secure := grpctls.Peer(ctx); secure {
		return id.String()
	}
	p, _ := peer.FromContext(ctx)
	host, _, _ := net.SplitHostPort(p.Addr.String())
	return "client " + host
}

// reserve grows a request's reservation as its body arrives, so that announcing a large body reserves nothing.
func reserve(memory *bounds.Reservation, bytes int) error {
	if memory.Grow(bytes) {
		return nil
	}
	return exhausted(outcome.ReasonOverloaded, limit{"request_memory_bytes", bounds.MaxMemory}, busyRetryDelay, "the large requests in flight exceed this server's memory limit of %d MiB", bounds.MaxMemory>>20).
		Next("retry, or send smaller requests")
}

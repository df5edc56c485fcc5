package service

import (
	"context"
	"errors"
	"math"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/weir-project/weir/fence/clock"
)

// keepConnection is how long an unused connection is kept. Addresses come and go with every deploy.
const keepConnection = time.Minute

func (f *forwarder) connect(address string) (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if f.PeerTLS != nil {
		security = credentials.NewTLS(f.PeerTLS)
		if f.self != "" {
			security = peerTLS{security}
		}
	}
	return grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security), grpc.WithContextDialer(f.dial),
		grpc.WithDisableRetry(), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32))) // the caller has its own limit
}

// peerTLS lets a forwarded call keep its authority. The handshake verifies the owner's address, and the owner's certificate need not also
// cover the name under which clients know the service.
type peerTLS struct {
	credentials.TransportCredentials
}

func (p peerTLS) ClientHandshake(ctx context.Context, address string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := p.TransportCredentials.ClientHandshake(ctx, address, raw)
	verified, _ := info.(credentials.TLSInfo)
	return conn, anyAuthority{verified}, err
}

type anyAuthority struct{ credentials.TLSInfo }

func (anyAuthority) ValidateAuthority(string) error { return nil }

// connections holds one gRPC connection for each worker.
type connections struct {
	mu        sync.Mutex
	byAddress map[string]*connection
	closed    bool
}

type connection struct {
	*grpc.ClientConn

	address string
	calls   int
	usedAt  time.Time
}

func (p *connections) acquire(address string, connect func(string) (*grpc.ClientConn, error)) (*connection, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errors.New("the service or client is closed")
	}
	c := p.byAddress[address]
	if c == nil {
		conn, err := connect(address)
		if err != nil {
			return nil, err
		}
		p.sweep()
		c = &connection{ClientConn: conn, address: address}
		p.byAddress[address] = c
	}
	c.calls++
	return c, nil
}

// release ends a call. A connection that has failed is dropped, because its backoff would outlast a worker's restart at the same address.
func (p *connections) release(c *connection, failed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.calls--
	c.usedAt = clock.Wall()
	if failed && p.byAddress[c.address] == c {
		delete(p.byAddress, c.address)
	}
	if c.calls == 0 && p.byAddress[c.address] != c {
		_ = c.Close()
	}
}

// sweep requires p.mu.
func (p *connections) sweep() {
	if p.byAddress == nil {
		p.byAddress = map[string]*connection{}
	}
	for address, c := range p.byAddress {
		if c.calls == 0 && (p.closed || clock.Wall().Sub(c.usedAt) > keepConnection) {
			delete(p.byAddress, address)
			_ = c.Close()
		}
	}
}

// close lets the calls in flight finish.
func (p *connections) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.sweep()
	clear(p.byAddress)
}

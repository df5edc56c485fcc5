package sinktest

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// Proxy is a TCP proxy between a sink and its server. It simulates a network partition by dropping traffic without closing
// connections.
type Proxy struct {
	listener net.Listener
	all      sync.WaitGroup
	trips    atomic.Int64

	mu     sync.Mutex
	server string
	pairs  []*pair
	cut    bool
}

// pair is one connection through the proxy.
type pair struct {
	client, server net.Conn
	held           chan struct{} // closed at cleanup to release frozen goroutines
	mu             sync.Mutex
	frozen         bool
	requested      bool // the client has sent the latest bytes
	trips          *atomic.Int64
}

// NewProxy listens on a free port until the test ends.
func NewProxy(t testing.TB, server string) *Proxy {
	t.Helper()
	var config net.ListenConfig
	l, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	p := &Proxy{listener: l, server: server}
	p.all.Go(p.accept)
	t.Cleanup(func() {
		require.NoError(t, l.Close())
		p.mu.Lock()
		for _, c := range p.pairs {
			close(c.held)
			_ = errors.Join(c.client.Close(), c.server.Close()) // the sink may have closed them
		}
		p.mu.Unlock()
		p.all.Wait()
	})
	return p
}

// Address returns the proxy's listen address.
func (p *Proxy) Address() string { return p.listener.Addr().String() }

// RoundTrips returns how often the server has begun to respond.
func (p *Proxy) RoundTrips() int64 { return p.trips.Load() }

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.mu.Lock()
		address := p.server
		p.mu.Unlock()
		server, err := net.Dial("tcp", address)
		if err != nil {
			_ = client.Close()
			continue
		}
		c := &pair{client: client, server: server, held: make(chan struct{}), trips: &p.trips}
		p.mu.Lock()
		c.frozen = p.cut
		p.pairs = append(p.pairs, c)
		p.mu.Unlock()
		p.all.Go(func() { c.pass(server, client) })
		p.all.Go(func() { c.pass(client, server) })
	}
}

func (c *pair) pass(to io.WriteCloser, from io.Reader) {
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		c.mu.Lock()
		frozen := c.frozen
		if n > 0 {
			if c.requested && from == c.server {
				c.trips.Add(1)
			}
			c.requested = from == c.client
		}
		c.mu.Unlock()
		if frozen {
			<-c.held
			return
		}
		if _, writeErr := to.Write(buffer[:n]); err != nil || writeErr != nil {
			_ = to.Close()
			return
		}
	}
}

// Freeze stops forwarding on existing connections and, if all is set, on future ones.
func (p *Proxy) Freeze(all bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = all
	for _, c := range p.pairs {
		c.mu.Lock()
		c.frozen = true
		c.mu.Unlock()
	}
}

// Redirect closes all connections and forwards future ones to another server, as a changed DNS record and a restart would.
func (p *Proxy) Redirect(server string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.server = server
	for _, c := range p.pairs {
		_ = errors.Join(c.client.Close(), c.server.Close()) // the sink may have closed them
	}
}

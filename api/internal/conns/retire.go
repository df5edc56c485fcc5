package conns

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/weir-project/weir/fence/clock"
)

// retireAfter is how long a replaced connection stays open without calls. A caller that got it from the pool just before
// the replacement has started its call by then.
const retireAfter = 2 * time.Second

// Invoke counts the call, so that a replaced connection is not closed under it.
func (c *Conn) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	c.calls.Add(1)
	defer c.calls.Add(-1)
	return c.ClientConn.Invoke(ctx, method, args, reply, options...)
}

// NewStream counts the stream, so that a replaced connection is not closed under it.
func (c *Conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	c.calls.Add(1)
	finish := sync.OnceFunc(func() { c.calls.Add(-1) })
	stream, err := c.ClientConn.NewStream(ctx, desc, method, append(slices.Clip(options), grpc.OnFinish(func(error) { finish() }))...)
	if err != nil {
		finish()
	}
	return stream, err
}

// Redial makes later calls to address use a new connection, if the current one has been established for at least minAge.
// A load balancer chooses a server per connection, so this is the only way to leave a server that cannot help. Calls in
// flight continue on the old connection.
func (p *Pool) Redial(address string, minAge time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	cc := p.open[address]
	if cc == nil || cc.GetState() != connectivity.Ready {
		return
	}
	minAge = max(minAge, keepFactor*time.Duration(cc.connector.took.Load()))
	if since := cc.connector.established.Load(); since != nil && clock.Wall().Sub(*since) >= minAge {
		p.retire(address)
	}
}

// keepFactor is how many times as long as its handshake a connection is kept. Under overload, redials thus become rare.
const keepFactor = 4

// Overtake replaces a connection whose handshake has lasted for minAge, because a balancer may have chosen a frozen server. All servers
// may be busy instead, so each replacement gets twice as long, and calls that are waiting for the old handshake still get its result.
func (p *Pool) Overtake(address string, minAge time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[address] == nil {
		return
	}
	old := p.open[address].connector
	since, count := old.pending.Load(), old.overtaken.Load()
	if since == nil || clock.Wall().Sub(*since) < minAge<<count {
		return
	}
	p.retire(address)
	if cc, err := p.add(address); err == nil {
		cc.connector.overtaken.Store(count + 1)
		cc.connector.failure.Store(new(old.cause(ErrNoResponse)))
		cc.Connect()
	}
}

// Connect starts connecting to those of the addresses that have no connection.
func (p *Pool) Connect(addresses []string) {
	for _, address := range addresses {
		if cc, err := p.Get(address); err == nil && cc.GetState() == connectivity.Idle {
			cc.Connect()
		}
	}
}

// Drop closes the connection to address, once its calls have ended.
func (p *Pool) Drop(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[address] != nil {
		p.retire(address)
	}
}

// KeepConnected connects to the addresses, and drops the connections to all others.
func (p *Pool) KeepConnected(addresses []string) {
	p.Connect(addresses)
	p.mu.Lock()
	defer p.mu.Unlock()
	for address := range p.open {
		if !slices.Contains(addresses, address) {
			p.retire(address)
		}
	}
}

// retire removes a connection from the pool; closeRetired closes it later. Requires p.mu.
func (p *Pool) retire(address string) {
	p.retired[p.open[address]] = clock.Wall()
	delete(p.open, address)
}

// closeRetired closes the replaced connections that are no longer used. Requires p.mu.
func (p *Pool) closeRetired() {
	for cc, since := range p.retired {
		if cc.calls.Load() == 0 && clock.Wall().Sub(since) >= retireAfter {
			_ = cc.Close() // fails only if already closed
			delete(p.retired, cc)
		}
	}
}

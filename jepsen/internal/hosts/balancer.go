package hosts

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// Balancer is a round-robin TCP load balancer without health checks.
type Balancer struct {
	listener net.Listener
	cancel   context.CancelFunc
	running  sync.WaitGroup
}

// Balance starts a balancer on a host's loopback address. It connects to the backends from the host's second address. A [Rule]
// whose Source is the first address therefore drops the host's direct connections, but not those of the balancer.
func (n *Net) Balance(host string, backends []string) (*Balancer, error) {
	ctx, cancel := context.WithCancel(context.Background())
	b := &Balancer{cancel: cancel}
	err := n.On(host, func() (err error) {
		b.listener, err = new(net.ListenConfig).Listen(ctx, "tcp4", "127.0.0.1:0")
		return err
	})
	if err != nil {
		cancel()
		return nil, fmt.Errorf("start a load balancer on %s: %w", host, err)
	}
	b.running.Go(func() {
		for turn := 0; ; turn++ {
			client, err := b.listener.Accept()
			if err != nil {
				return
			}
			b.running.Go(func() { n.balance(ctx, host, client, backends[turn%len(backends)]) })
		}
	})
	return b, nil
}

// balance connects a client to a backend, until either closes its connection or ctx is done.
func (n *Net) balance(ctx context.Context, host string, client net.Conn, address string) {
	defer client.Close() //nolint:errcheck // the peers detect a broken connection themselves
	dialer := net.Dialer{Timeout: time.Second, LocalAddr: &net.TCPAddr{IP: net.ParseIP(n.SecondAddress(host))}}
	var backend net.Conn
	err := n.On(host, func() (err error) {
		backend, err = dialer.DialContext(ctx, "tcp4", address)
		return err
	})
	if err != nil {
		return
	}
	defer backend.Close() //nolint:errcheck // as above
	ctx, end := context.WithCancel(ctx)
	defer end()
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		end()
	}
	go forward(client, backend)
	go forward(backend, client)
	<-ctx.Done()
}

// Address is where the balancer listens.
func (b *Balancer) Address() string { return b.listener.Addr().String() }

// Close stops the balancer and closes its connections.
func (b *Balancer) Close() {
	b.cancel()
	_ = b.listener.Close() // fails only if already closed
	b.running.Wait()
}

package dev

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// link carries one agent's connections to the servers, so that the demo can partition that agent without privileges. A partition holds the
// traffic back and closes nothing, as a network that drops packets does. The agent's source and sink are files, and stay in its reach.
type link struct {
	// listeners has a relay for each server's address.
	listeners   map[string]net.Listener
	partitioned atomic.Bool
}

func newLink(ctx context.Context, servers []string) (*link, error) {
	l := &link{listeners: map[string]net.Listener{}}
	for _, server := range servers {
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address(0))
		if err != nil {
			l.close()
			return nil, fmt.Errorf("start a relay to %s: %w", server, err)
		}
		l.listeners[server] = listener
		go l.accept(context.WithoutCancel(ctx), listener, server) // agents still need their links while they shut down
	}
	return l, nil
}

// connectThroughLink makes an agent that has yet to start reach the servers through a link of its own.
func (c *child) connectThroughLink(ctx context.Context, servers []string) (err error) {
	c.link, err = newLink(ctx, servers)
	if err != nil {
		return err
	}
	for _, server := range servers {
		c.args = append(c.args, "--relay", server+"="+c.link.listeners[server].Addr().String())
	}
	return nil
}

// partition cuts the agent off until heal is called.
func (l *link) partition() (heal func()) {
	l.partitioned.Store(true)
	return func() { l.partitioned.Store(false) }
}

// close accepts no more connections. The open ones end with the processes at their ends.
func (l *link) close() {
	for _, listener := range l.listeners {
		_ = listener.Close() // nothing was written to it
	}
}

func (l *link) accept(ctx context.Context, listener net.Listener, server string) {
	for {
		agent, err := listener.Accept()
		if err != nil {
			return
		}
		go l.relay(ctx, agent, server)
	}
}

func (l *link) relay(ctx context.Context, agent net.Conn, address string) {
	server, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		_ = agent.Close() // the agent learns that the server is down
		return
	}
	var directions sync.WaitGroup
	directions.Go(func() { l.forward(server, agent) })
	directions.Go(func() { l.forward(agent, server) })
	directions.Wait()
}

func (l *link) forward(to, from net.Conn) {
	defer func() { _ = to.Close() }() // which ends the other direction too
	buffer := make([]byte, 32<<10)
	for {
		n, readErr := from.Read(buffer)
		for l.partitioned.Load() {
			time.Sleep(5 * time.Millisecond)
		}
		if _, writeErr := to.Write(buffer[:n]); readErr != nil || writeErr != nil {
			return
		}
	}
}

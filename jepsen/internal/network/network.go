package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

// Direction is a set of the directions in which traffic flows between an agent and the servers.
type Direction uint8

// The directions.
const (
	ToServers Direction = 1 << iota
	ToAgent
	Both = ToServers | ToAgent
)

// String describes the direction.
func (d Direction) String() string {
	switch d {
	case ToServers:
		return "to the servers"
	case ToAgent:
		return "to the agent"
	case Both:
		return "both ways"
	default:
		return "no way"
	}
}

// Network forwards connections. It is safe for concurrent use.
type Network struct {
	// Owner names the process that has the other end of an accepted connection, "" if none is found.
	Owner func(net.Conn) string

	listeners []net.Listener
	running   sync.WaitGroup

	mu     sync.Mutex
	closed bool
	conns  map[net.Conn]struct{}
	cuts   map[string]Direction
	healed map[string]chan struct{} // closed when the agent's partition changes
	sent   map[string][]time.Time   // recent send times by agent
}

// New returns a network that forwards nothing yet.
func New(owner func(net.Conn) string) *Network {
	return &Network{
		Owner: owner, conns: map[net.Conn]struct{}{}, cuts: map[string]Direction{}, healed: map[string]chan struct{}{},
		sent: map[string][]time.Time{},
	}
}

// Forward accepts connections at one address and carries them to another.
func (n *Network) Forward(from, to string) error {
	_, err := n.Listen(from, to)
	return err
}

// Listen is Forward that also returns the listening address, for use with port 0.
func (n *Network) Listen(from, to string) (net.Addr, error) {
	l, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", from)
	if err != nil {
		return nil, fmt.Errorf("forward %s to %s: %w", from, to, err)
	}
	n.listeners = append(n.listeners, l)
	n.running.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			n.running.Go(func() { n.carry(conn, to) })
		}
	})
	return l.Addr(), nil
}

// Close ends all connections.
func (n *Network) Close() error {
	var errs []error
	for _, l := range n.listeners {
		errs = append(errs, l.Close())
	}
	n.mu.Lock()
	n.closed = true
	n.reset()
	for agent := range n.cuts {
		n.set(agent, 0)
	}
	n.mu.Unlock()
	n.running.Wait()
	return errors.Join(errs...)
}

// Reset closes all current connections.
func (n *Network) Reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.reset()
}

func (n *Network) reset() {
	for conn := range n.conns {
		_ = conn.Close() // both peers see the close
	}
}

// Partition blocks an agent's traffic in the given direction.
func (n *Network) Partition(agent string, direction Direction) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.set(agent, direction)
}

// Heal lets everything through again.
func (n *Network) Heal(agent string) { n.Partition(agent, 0) }

func (n *Network) set(agent string, direction Direction) {
	n.cuts[agent] = direction
	if changed := n.healed[agent]; changed != nil {
		close(changed)
	}
	n.healed[agent] = make(chan struct{})
}

// track registers connections for Reset and Close, and reports whether the network is still open.
func (n *Network) track(conns ...net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range conns {
		n.conns[c] = struct{}{}
	}
	return !n.closed
}

func (n *Network) release(conns ...net.Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range conns {
		_ = c.Close() // nothing more is to be sent
		delete(n.conns, c)
	}
}

func (n *Network) carry(client net.Conn, to string) {
	if !n.track(client) {
		n.release(client)
		return
	}
	agent := n.owner(client)
	if agent == "" { // an unidentified connection would escape partitions
		n.release(client)
		return
	}
	n.awaitOpen(agent, ToServers)
	server, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(context.Background(), "tcp", to)
	if err != nil || !n.track(server) {
		n.release(client)
		if err == nil {
			n.release(server)
		}
		return
	}
	var both sync.WaitGroup
	both.Go(func() { n.pump(agent, ToServers, server, client) })
	both.Go(func() { n.pump(agent, ToAgent, client, server) })
	both.Wait()
}

// owner retries the lookup, because reading the kernel's socket table is not atomic.
func (n *Network) owner(conn net.Conn) string {
	for range 20 {
		if name := n.Owner(conn); name != "" {
			return name
		}
		time.Sleep(5 * time.Millisecond)
	}
	return ""
}

// pump copies one direction and then closes both connections.
func (n *Network) pump(agent string, direction Direction, to, from net.Conn) {
	defer n.release(to, from)
	buffer := make([]byte, 32<<10)
	for {
		size, err := from.Read(buffer)
		if direction == ToServers && size > 0 {
			n.note(agent)
		}
		n.awaitOpen(agent, direction)
		if size > 0 {
			if _, werr := to.Write(buffer[:size]); werr != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// awaitOpen blocks while the direction is partitioned.
func (n *Network) awaitOpen(agent string, direction Direction) {
	for {
		n.mu.Lock()
		changed, open := n.healed[agent], n.cuts[agent]&direction == 0 || n.closed
		n.mu.Unlock()
		if open {
			return
		}
		<-changed
	}
}

const remembered = 32

func (n *Network) note(agent string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sent[agent] = append(n.sent[agent], time.Now())
	n.sent[agent] = n.sent[agent][max(0, len(n.sent[agent])-remembered):]
}

// LastHeartbeat estimates the time of an agent's latest heartbeat; see [LastPeriodic].
func (n *Network) LastHeartbeat(agent string, period time.Duration) (at time.Time, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return LastPeriodic(n.sent[agent], period)
}

// LastPeriodic returns the latest of some send times that is one period after another. ok is false if there is none.
func LastPeriodic(sent []time.Time, period time.Duration) (at time.Time, ok bool) {
	const tolerance = 4 * time.Millisecond
	for i, at := range slices.Backward(sent) {
		if slices.ContainsFunc(sent[:i], func(earlier time.Time) bool { return (at.Sub(earlier) - period).Abs() < tolerance }) {
			return at, true
		}
	}
	return time.Time{}, false
}

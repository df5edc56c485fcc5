package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	minLatency = 200 * time.Microsecond
	maxLatency = 2 * time.Millisecond
	// rpcTimeout is how long a replica waits for a peer that does not respond.
	rpcTimeout = 500 * time.Millisecond
)

var (
	errUnreachable = errors.New("the peer is unreachable")
	errRefused     = errors.New("connection refused")
)

// link is one direction between two hosts.
type link struct{ from, to string }

// Network carries Raft messages between servers, and TCP-like connections for everything else. Each message takes 0.2 ms to 2 ms.
// Its methods are safe for concurrent use.
type Network struct {
	mu          sync.Mutex
	rand        *rand.Rand
	partitioned map[link]bool
	closedPorts map[link]bool // from the host that dials
	raftCuts    map[link]bool
	delays      map[link]time.Duration
	paused      map[string]chan struct{} // closed when the host resumes
	crashed     map[string]bool
	listeners   map[string]*listener
	streams     map[*stream]struct{}
}

func newNetwork(seed uint64) *Network {
	return &Network{
		rand: rand.New(rand.NewPCG(seed, 0x6e65)), partitioned: map[link]bool{}, delays: map[link]time.Duration{},
		closedPorts: map[link]bool{}, raftCuts: map[link]bool{},
		paused: map[string]chan struct{}{}, crashed: map[string]bool{}, listeners: map[string]*listener{}, streams: map[*stream]struct{}{},
	}
}

// Partition blocks traffic in both directions between a host and each of the others. Raft messages are dropped, and new
// connections time out. Existing connections keep their data and deliver it after [Network.Heal], as TCP does.
func (n *Network) Partition(host string, others ...string) {
	n.change(func() {
		for _, other := range others {
			n.partitioned[link{host, other}], n.partitioned[link{other, host}] = true, true
		}
	})
}

// PartitionOneWay is [Network.Partition] for one direction.
func (n *Network) PartitionOneWay(from, to string) {
	n.change(func() { n.partitioned[link{from, to}] = true })
}

// BlockAPI is [Network.Partition] for only the connections that a host opens, or has opened, to a server's API.
func (n *Network) BlockAPI(from, server string) {
	n.change(func() { n.closedPorts[link{from, server}] = true })
}

// BlockRaft is [Network.Partition] for only the Raft messages between two servers.
func (n *Network) BlockRaft(a, b string) {
	n.change(func() { n.raftCuts[link{a, b}], n.raftCuts[link{b, a}] = true, true })
}

// Delay sets the additional latency of one direction.
func (n *Network) Delay(from, to string, d time.Duration) {
	n.change(func() { n.delays[link{from, to}] = d })
}

// Pause makes a host look to all others like a process under SIGSTOP: it sends and receives nothing, and its peers get no error
// other than their own timeouts. Connections and connection attempts continue when it resumes.
//
// Go cannot suspend goroutines, so those of the host keep running and see their timers fire. Test code that stands for the
// host's application, such as a shard's handler, calls [Network.WaitWhilePaused] at the points where it should be stalled.
func (n *Network) Pause(host string) {
	n.change(func() {
		if n.paused[host] == nil {
			n.paused[host] = make(chan struct{})
		}
	})
}

// Resume ends a host's pause.
func (n *Network) Resume(host string) { n.change(func() { n.resume(host) }) }

func (n *Network) resume(host string) {
	if resumed := n.paused[host]; resumed != nil {
		close(resumed)
		delete(n.paused, host)
	}
}

// WaitWhilePaused blocks for as long as the host is paused. The caller must hold no mutex that others want: fake time does not
// advance while a goroutine waits for one.
func (n *Network) WaitWhilePaused(host string) {
	_ = n.awaitResumed(context.Background(), link{host, host}) // the context never ends
}

// Heal ends all partitions, delays and pauses.
func (n *Network) Heal() {
	n.change(func() {
		clear(n.partitioned)
		clear(n.closedPorts)
		clear(n.raftCuts)
		clear(n.delays)
		for host := range n.paused {
			n.resume(host)
		}
	})
}

// Reset breaks a host's connections, and discards the data in flight. Both sides can reconnect immediately.
func (n *Network) Reset(host string) {
	for _, s := range n.openStreams() {
		if s.link.from == host || s.link.to == host {
			s.reset()
		}
	}
}

// Crash takes a worker's host off the network for good, and resets its connections. Canceling the worker afterwards simulates
// SIGKILL, because it cannot deregister. Its successor needs another host. For a server, use [Server.Crash].
func (n *Network) Crash(host string) {
	n.mu.Lock()
	n.crashed[host] = true
	n.resume(host)
	n.mu.Unlock()
	n.Reset(host)
}

// Dialer returns the function with which a host connects to the servers, for the Dial field of a client's or a worker's
// configuration.
func (n *Network) Dialer(host string) func(ctx context.Context, address string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		c, err := n.dial(ctx, host, address)
		if err != nil {
			return nil, fmt.Errorf("dial %s: %w", address, err)
		}
		return c, nil
	}
}

func (n *Network) dial(ctx context.Context, from, address string) (net.Conn, error) {
	n.mu.Lock()
	l := n.listeners[address]
	n.mu.Unlock()
	if l == nil {
		return nil, errors.New("no such host")
	}
	forth, back := link{from, l.host}, link{l.host, from}
	if err := n.awaitResumed(ctx, forth); err != nil {
		return nil, err
	}
	n.mu.Lock()
	partitioned, crashed := n.partitioned[forth] || n.partitioned[back] || n.closedPorts[forth], n.crashed[from] || n.crashed[l.host]
	n.mu.Unlock()
	switch {
	case partitioned:
		ctx, cancel := context.WithTimeout(ctx, time.Second) // as the real dialer does
		defer cancel()
		<-ctx.Done()
		return nil, context.Cause(ctx)
	case crashed:
		return nil, errRefused
	}
	// Closing a gRPC client cancels its dials without waiting for them, and time stops when the test returns.
	select {
	case <-time.After(n.latency(forth) + n.latency(back)):
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	out, in := newStream(n, forth, forth, l.window), newStream(n, back, forth, l.window)
	select {
	case l.arrived <- &conn{read: out, write: in}:
		return &conn{read: in, write: out}, nil
	case <-l.closed:
		return nil, errRefused
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Listen opens a port of an application's host. A write on its connections blocks while the peer has 16 KiB to read.
func (n *Network) Listen(host, address string) net.Listener { return n.listenAt(host, address, 16<<10) }

// listen makes a server reachable. Writes never block there, because gRPC has its own flow control.
func (n *Network) listen(host string) *listener {
	return n.listenAt(host, addressOf(host), math.MaxInt)
}

func (n *Network) listenAt(host, address string, window int) *listener {
	l := &listener{host: host, window: window, arrived: make(chan net.Conn), closed: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[address] = l
	return l
}

// boot puts a crashed host back on the network.
func (n *Network) boot(host string) { n.change(func() { delete(n.crashed, host) }) }

// carry delays one Raft message, or drops it by returning an error.
func (n *Network) carry(l link) error {
	if n.pauseOf(l) != nil {
		ctx, cancel := context.WithTimeout(context.Background(), rpcTimeout)
		defer cancel()
		if err := n.awaitResumed(ctx, l); err != nil {
			return err
		}
	}
	if n.blocked(l) || n.has(n.raftCuts, l) {
		return errUnreachable
	}
	time.Sleep(n.latency(l))
	if n.blocked(l) {
		return errUnreachable
	}
	return nil
}

// latency draws the time that one message takes.
func (n *Network) latency(l link) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.delays[l] + minLatency + time.Duration(n.rand.Int64N(int64(maxLatency-minLatency)))
}

// blocked reports whether the link delivers nothing at present.
func (n *Network) blocked(l link) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.partitioned[l] || n.crashed[l.from] || n.crashed[l.to] || n.paused[l.from] != nil || n.paused[l.to] != nil
}

func (n *Network) has(set map[link]bool, l link) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return set[l]
}

// pauseOf returns a channel that is closed when a paused end of the link resumes, or nil if neither is paused.
func (n *Network) pauseOf(l link) <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if resumed := n.paused[l.from]; resumed != nil {
		return resumed
	}
	return n.paused[l.to]
}

// awaitResumed waits until neither end of the link is paused.
func (n *Network) awaitResumed(ctx context.Context, l link) error {
	for resumed := n.pauseOf(l); resumed != nil; resumed = n.pauseOf(l) {
		select {
		case <-resumed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// change applies a change of the links, and wakes the readers that it may have unblocked.
func (n *Network) change(apply func()) {
	n.mu.Lock()
	apply()
	n.mu.Unlock()
	for _, s := range n.openStreams() {
		s.wake()
	}
}

// openStreams returns a copy, because a stream takes the network's lock while it holds its own.
func (n *Network) openStreams() []*stream {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(n.streams))
}

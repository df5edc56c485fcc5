package grpctls

import (
	"container/list"
	"errors"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// Thousands of clients may connect at once, and Go's scheduler would put Raft's heartbeats behind all their handshakes. Handshakes
// therefore take turns on half of the CPUs. One needs a turn only while it computes, so a slow or silent client holds up nobody.
//
// A handshake that has begun goes first, and then the newest. In order of arrival, a long queue would reach each client just as it gives
// up, which those of release 0.4.0 do after 1 s.

const (
	// ExchangeTimeout is the time that a server allows for a client's first bytes, and again for the handshake from its first turn on.
	ExchangeTimeout = 5 * time.Second
	// HandshakeTimeout includes the wait for that turn.
	HandshakeTimeout = 20 * time.Second
)

var errNoTurn = errors.New("the server is busy with other TLS handshakes")

// turns is a semaphore with the order described above.
type turns struct {
	mu           sync.Mutex
	free         int
	begun, fresh list.List // of chan struct{}, the next in front
}

func newTurns() *turns { return &turns{free: max(1, runtime.GOMAXPROCS(0)/2)} }

func (t *turns) acquire(begun bool) error {
	t.mu.Lock()
	if t.free > 0 {
		t.free--
		t.mu.Unlock()
		return nil
	}
	granted := make(chan struct{})
	if begun {
		t.begun.PushBack(granted)
		t.mu.Unlock()
		<-granted
		return nil
	}
	place := t.fresh.PushFront(granted)
	t.mu.Unlock()
	timer := clock.SystemTimers{}.NewTimer(HandshakeTimeout - ExchangeTimeout)
	defer timer.Stop()
	select {
	case <-granted:
		return nil
	case <-timer.C():
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-granted:
		return nil
	default:
		t.fresh.Remove(place)
		return errNoTurn
	}
}

func (t *turns) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, queue := range []*list.List{&t.begun, &t.fresh} {
		if next := queue.Front(); next != nil {
			close(queue.Remove(next).(chan struct{}))
			return
		}
	}
	t.free++
}

// queuedConn holds a turn from the end of each Read until the next Read or Write, which is when a handshake computes.
type queuedConn struct {
	net.Conn

	turns          *turns // nil after the handshake, before which only one goroutine uses the connection
	begun, holding bool
}

func (c *queuedConn) Read(p []byte) (int, error) {
	c.yield()
	n, err := c.Conn.Read(p)
	if c.turns == nil || err != nil {
		return n, err
	}
	if err := c.turns.acquire(c.begun); err != nil {
		return 0, err
	}
	c.holding = true
	if c.begun {
		return n, nil
	}
	c.begun = true
	return n, c.SetDeadline(clock.Wall().Add(ExchangeTimeout))
}

func (c *queuedConn) Write(p []byte) (int, error) {
	c.yield()
	return c.Conn.Write(p)
}

func (c *queuedConn) yield() {
	if c.holding {
		c.holding = false
		c.turns.release()
	}
}

func (c *queuedConn) endHandshake() {
	c.yield()
	c.turns = nil
}

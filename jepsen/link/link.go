package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
)

// Link relays connections to one address. While partitioned it accepts connections and keeps them open, but forwards
// nothing.
type Link struct {
	listener net.Listener
	target   string
	running  sync.WaitGroup

	mu    sync.Mutex
	open  chan struct{} // closed while bytes pass
	ends  map[net.Conn]bool
	ended bool
}

// New starts a relay on a free port of 127.0.0.1.
func New(target string) (*Link, error) { return At("127.0.0.1", target) }

// At starts a relay on a free port of an address.
func At(address, target string) (*Link, error) { return Listen(net.JoinHostPort(address, "0"), target) }

// Listen starts a relay at a given HOST:PORT.
func Listen(address, target string) (*Link, error) {
	l, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("relay to %s: %w", target, err)
	}
	k := &Link{listener: l, target: target, open: make(chan struct{}), ends: map[net.Conn]bool{}}
	close(k.open)
	k.running.Go(k.accept)
	return k, nil
}

// Address is where the relay listens.
func (k *Link) Address() string { return k.listener.Addr().String() }

// Port returns the listening port.
func (k *Link) Port() int { return k.listener.Addr().(*net.TCPAddr).Port }

// Cut stops forwarding in both directions.
func (k *Link) Cut() {
	k.mu.Lock()
	defer k.mu.Unlock()
	select {
	case <-k.open:
		k.open = make(chan struct{})
	default:
	}
}

// Mend resumes forwarding, starting with buffered data. With reset it closes existing connections, like a firewall that has
// lost its state.
func (k *Link) Mend(reset bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if reset {
		for c := range k.ends {
			_ = c.Close()
		}
	}
	select {
	case <-k.open:
	default:
		close(k.open)
	}
}

// Close ends the relay and its connections.
func (k *Link) Close() error {
	err := k.listener.Close()
	k.mu.Lock()
	k.ended = true
	k.mu.Unlock()
	k.Mend(true)
	k.running.Wait()
	return err
}

func (k *Link) accept() {
	for {
		from, err := k.listener.Accept()
		if err != nil {
			return
		}
		k.running.Go(func() { k.relay(from) })
	}
}

func (k *Link) relay(from net.Conn) {
	defer from.Close() //nolint:errcheck // may already be closed
	if !k.hold(from) {
		return
	}
	defer k.drop(from)
	k.await()
	to, err := (&net.Dialer{}).DialContext(context.Background(), "tcp", k.target)
	if err != nil {
		return
	}
	defer to.Close() //nolint:errcheck // as above
	if !k.hold(to) {
		return
	}
	defer k.drop(to)
	var both sync.WaitGroup
	both.Go(func() { k.pass(to, from) })
	both.Go(func() { k.pass(from, to) })
	both.Wait()
}

// pass copies one direction and then closes both connections.
func (k *Link) pass(to, from net.Conn) {
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			k.await()
			if _, werr := to.Write(buffer[:n]); werr != nil {
				err = errors.Join(err, werr)
			}
		}
		if err != nil {
			if !errors.Is(err, io.EOF) || n == 0 {
				k.await() // a partition also delays the close
			}
			_, _ = to.Close(), from.Close()
			return
		}
	}
}

// await blocks while the link is partitioned.
func (k *Link) await() {
	k.mu.Lock()
	open := k.open
	k.mu.Unlock()
	<-open
}

func (k *Link) hold(c net.Conn) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.ended {
		k.ends[c] = true
	}
	return !k.ended
}

func (k *Link) drop(c net.Conn) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.ends, c)
}

package cluster

import (
	"net"
	"sync"
)

// listener accepts connections until its host restarts.
type listener struct {
	host    string
	window  int // of its connections
	arrived chan net.Conn
	once    sync.Once
	closed  chan struct{}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.arrived:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return hostAddr(l.host) }

type hostAddr string

// Network implements net.Addr.
func (hostAddr) Network() string { return "memory" }

// String implements net.Addr.
func (h hostAddr) String() string { return addressOf(string(h)) }

func addressOf(host string) string { return host + ":7000" }

package identity

import (
	"context"
	"net"
	"sync"
)

// Listener secures a listener for net/http. Each handshake runs in the connection's first Read or Write, under the
// caller's deadline, so that a silent client does not block Accept.
func (s *Store) Listener(l net.Listener) net.Listener {
	return &listener{Listener: l, store: s, rejections: RejectionLog{Logger: s.log}}
}

type listener struct {
	net.Listener

	store      *Store
	rejections RejectionLog
}

func (l *listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &lazyConn{Conn: raw, handshake: sync.OnceValues(func() (*Conn, error) {
		conn, err := l.store.Accept(context.Background(), raw)
		l.rejections.Report(raw.RemoteAddr(), err)
		if err != nil {
			return nil, err
		}
		if err := l.store.checkAccess(conn.Peer); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return conn, nil
	})}, nil
}

type lazyConn struct {
	net.Conn

	handshake func() (*Conn, error)
}

func (c *lazyConn) Read(p []byte) (int, error) {
	conn, err := c.handshake()
	if err != nil {
		return 0, err
	}
	return conn.Read(p)
}

func (c *lazyConn) Write(p []byte) (int, error) {
	conn, err := c.handshake()
	if err != nil {
		return 0, err
	}
	return conn.Write(p)
}

func (c *lazyConn) Close() error {
	closed := c.Conn.Close() // interrupts a handshake in progress
	if conn, err := c.handshake(); err == nil {
		_ = conn.Close()
	}
	return closed
}

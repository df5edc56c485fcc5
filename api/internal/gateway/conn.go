package gateway

import (
	"context"
	"net"
	"slices"
	"sync"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/weir-project/weir/fence/clock"
)

// listener secures connections with gRPC credentials.
type listener struct {
	net.Listener

	credentials credentials.TransportCredentials
}

func (l listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: raw}
	c.handshake = sync.OnceValues(func() (secured net.Conn, err error) {
		secured, c.auth, err = l.credentials.ServerHandshake(raw)
		return secured, err
	})
	return c, nil
}

// conn runs the handshake in its first Read, under the deadline for the request's header, so that a silent client does not
// block Accept.
type conn struct {
	net.Conn // the raw connection

	handshake func() (net.Conn, error)
	auth      credentials.AuthInfo // set by handshake
}

type connKey struct{}

// peerOf returns the client of a request's connection, as gRPC would describe it.
func peerOf(ctx context.Context) *peer.Peer {
	c := ctx.Value(connKey{}).(*conn) // Serve sets it, and a request must not proceed without it
	return &peer.Peer{Addr: c.RemoteAddr(), LocalAddr: c.LocalAddr(), AuthInfo: c.auth}
}

func (c *conn) Read(p []byte) (int, error) {
	secured, err := c.handshake()
	if err != nil {
		return 0, err
	}
	return secured.Read(p)
}

// Write drops a client that stops reading. A deadline for the whole response would also end healthy streams.
func (c *conn) Write(p []byte) (written int, err error) {
	secured, err := c.handshake()
	if err != nil {
		return 0, err
	}
	for chunk := range slices.Chunk(p, writeChunk) {
		if err := c.SetWriteDeadline(clock.Wall().Add(writeTimeout)); err != nil {
			return written, err
		}
		n, err := secured.Write(chunk)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

func (c *conn) Close() error {
	closed := c.Conn.Close() // interrupts a handshake in progress
	if secured, err := c.handshake(); err == nil {
		_ = secured.Close() // releases what the credentials hold
	}
	return closed
}

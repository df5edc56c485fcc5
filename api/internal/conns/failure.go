package conns

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	"google.golang.org/grpc/credentials"

	"github.com/weir-project/weir/internal/identity"
)

// connector dials and secures the connections to one address. It keeps the TLS error of the latest attempt, which gRPC's
// connectivity state does not expose.
type connector struct {
	credentials.TransportCredentials

	open    func(ctx context.Context, address string) (net.Conn, error)
	failure atomic.Pointer[identity.Error]
}

func (c *connector) record(err error) error {
	e, _ := errors.AsType[*identity.Error](err)
	c.failure.Store(e)
	return err
}

func (c *connector) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := c.open(ctx, address)
	if err != nil {
		return nil, c.record(err)
	}
	return conn, nil
}

// ClientHandshake also records the first read: in TLS 1.3 that is where a client learns that it was rejected.
func (c *connector) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, c.record(err)
	}
	return identity.OnFirstRead(conn, func(_ []byte, err error) error { return c.record(err) }), info, nil
}

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

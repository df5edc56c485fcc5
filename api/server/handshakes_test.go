package server_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
)

// countingAgent returns a client of n1 that is configured with s1, and the number of its connections. wrap gets each with its number.
func (c tlsCluster) countingAgent(t *testing.T, wrap func(context.Context, int64, net.Conn) net.Conn) (*client.Client, *atomic.Int64) {
	t.Helper()
	acknowledge(c.Cluster)
	var dials atomic.Int64
	cl, err := client.New(client.Config{
		Addresses: []string{apitest.Address("s1")}, Credentials: grpctls.New(c.ca.Store("n1.agent"), nil),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := c.Dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return wrap(ctx, dials.Add(1), conn), nil
		},
	})
	require.NoError(t, err)
	t.Cleanup(cl.Close)
	return cl, &dials
}

func slowHandshake(ctx context.Context, conn net.Conn, d time.Duration) net.Conn {
	return identity.OnFirstRead(conn, func(_ []byte, err error) error {
		select {
		case <-time.After(d):
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

func openWithin(t *testing.T, cl *client.Client, d time.Duration) (session.NodeStream, error) {
	t.Helper()
	return cl.NodeDialer().Open(within(t, d), session.Hello{Cluster: apitest.ClusterID, Node: "n1", Incarnation: 1})
}

func TestASlowHandshakeFinishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, dials := newTLSCluster(t).countingAgent(t, func(ctx context.Context, _ int64, conn net.Conn) net.Conn {
			return slowHandshake(ctx, conn, 4500*time.Millisecond)
		})
		stream, err := openWithin(t, cl, 5*time.Second)
		require.NoError(t, err)
		requireAck(t, stream)
		require.LessOrEqual(t, dials.Load(), int64(3), "the address may be a balancer's, so it is dialed again after 1 s and 3 s")
	})
}

func TestAFrozenServerBehindABalancerIsOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, _ := newTLSCluster(t).countingAgent(t, func(ctx context.Context, n int64, conn net.Conn) net.Conn {
			if n == 1 {
				return slowHandshake(ctx, conn, time.Hour)
			}
			return conn
		})
		_, err := openWithin(t, cl, 1500*time.Millisecond)
		require.NoError(t, err)
	})
}

func TestASlowlyOpenedConnectionOutlastsAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTLSCluster(t)
		cl, dials := c.countingAgent(t, func(ctx context.Context, _ int64, conn net.Conn) net.Conn {
			return slowHandshake(ctx, conn, 800*time.Millisecond)
		})
		c.Server("s1").Believe("")
		_, err := openWithin(t, cl, 3*time.Second)
		require.Equal(t, "NOT_LEADER", client.Reason(err))
		require.EqualValues(t, 1, dials.Load())
	})
}

func TestFailedHandshakesBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, dials := newTLSCluster(t).countingAgent(t, func(_ context.Context, _ int64, conn net.Conn) net.Conn {
			_ = conn.Close()
			return conn
		})
		_, err := openWithin(t, cl, 10*time.Second)
		require.ErrorContains(t, err, "no server completed the handshake")
		require.Less(t, dials.Load(), int64(20))
	})
}

func TestANodeNeedsNoHandshakeAfterAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTLSCluster(t)
		cl, dials := c.countingAgent(t, func(_ context.Context, _ int64, conn net.Conn) net.Conn { return conn })
		stream, err := openAsN1(t, cl)
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		require.EqualValues(t, 1, dials.Load(), "the lease comes first")
		requireAck(t, stream)
		time.Sleep(time.Minute)
		before := dials.Load()

		c.Lead("s3")
		stream, err = openAsN1(t, cl)
		require.NoError(t, err)
		requireAck(t, stream)
		require.Equal(t, before, dials.Load())
	})
}

package server_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
)

// behindBalancer returns a client that knows only a load balancer, which sends its connections to the backends in turn. The
// servers' own addresses drop its packets.
func (c tlsCluster) behindBalancer(t *testing.T, name string, backends ...fsm.ServerID) *client.Client {
	t.Helper()
	var turn atomic.Int64
	cl, err := client.New(client.Config{
		Addresses: []string{"balancer:1"}, Credentials: grpctls.New(c.ca.Store(name), nil),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			if address != "balancer:1" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return c.Dial(ctx, apitest.Address(backends[int(turn.Add(1)-1)%len(backends)]))
		},
	})
	require.NoError(t, err)
	t.Cleanup(cl.Close)
	return cl
}

// acknowledge makes every server's sessions acknowledge each heartbeat, and counts the sessions.
func acknowledge(c *apitest.Cluster) *atomic.Int64 {
	var sessions atomic.Int64
	serve := func(_ context.Context, stream session.LeaderStream, _ session.Hello) error {
		sessions.Add(1)
		for {
			m, err := stream.Recv()
			if err == nil {
				err = stream.Send(session.FromLeader{Ack: &session.Ack{Seq: m.Heartbeat.Seq}})
			}
			if err != nil {
				return err
			}
		}
	}
	for _, id := range []fsm.ServerID{"s1", "s2", "s3"} {
		c.Server(id).SetHooks(apitest.Hooks{Serve: serve})
	}
	return &sessions
}

func openAsN1(t *testing.T, cl *client.Client) (session.NodeStream, error) {
	t.Helper()
	stream, err := cl.NodeDialer().Open(within(t, time.Second), session.Hello{Cluster: apitest.ClusterID, Node: "n1", Incarnation: 1})
	if err == nil {
		t.Cleanup(stream.Close)
	}
	return stream, err
}

func requireAck(t *testing.T, stream session.NodeStream) {
	t.Helper()
	require.NoError(t, stream.Send(session.FromNode{Heartbeat: &session.Heartbeat{Seq: 7}}))
	m, err := stream.Recv()
	require.NoError(t, err)
	require.EqualValues(t, 7, m.Ack.Seq)
}

// The balancer always chooses s2, as one that hashes the client's address would, so reconnecting cannot help.
func TestAFollowerRelaysForClientsThatCannotReachTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTLSCluster(t)
		acknowledge(c.Cluster)
		agent := c.behindBalancer(t, "n1.agent", "s2")
		stream, err := openAsN1(t, agent)
		require.NoError(t, err)
		time.Sleep(time.Minute)
		requireAck(t, stream)

		c.Lead("s3")
		_, err = stream.Recv()
		require.Error(t, err, "the session ends with the term")
		stream, err = openAsN1(t, agent)
		require.NoError(t, err)
		requireAck(t, stream)

		_, err = weirv1.NewNodeTasksClient(agent).PollTasks(t.Context(), &weirv1.PollTasksRequest{Node: "n1", Incarnation: 1})
		require.Equal(t, "NODE_EXPIRED", client.Reason(err), "only the leader knows that n1 has not registered")

		var direct, relayed bytes.Buffer
		require.NoError(t, c.behindBalancer(t, "ann.operator", "s3").Backup(t.Context(), &direct, nil))
		require.NoError(t, c.behindBalancer(t, "ann.operator", "s2").Backup(t.Context(), &relayed, nil))
		require.NotEmpty(t, direct.Bytes())
		require.Equal(t, direct.Bytes(), relayed.Bytes())

		_, err = openAsN1(t, c.behindBalancer(t, "n2.agent", "s2"))
		require.Equal(t, "PERMISSION_DENIED", client.Reason(err))
	})
}

// The clients reach only s3, which reaches the leader only through s2.
func TestAuthorizationHoldsThroughTwoRelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := identitytest.New(t)
		c := tlsCluster{apitest.New(t, 3, func(config *server.Config) {
			config.Credentials = grpctls.New(ca.Store(string(config.ID)+".server"), nil)
			config.PeerCredentials = config.Credentials
			dial := config.PeerDial
			config.PeerDial = func(ctx context.Context, address string) (net.Conn, error) {
				if config.ID == "s3" && address == apitest.Address("s1") {
					return nil, errors.New("no route")
				}
				return dial(ctx, address)
			}
		}), ca}
		acknowledge(c.Cluster)
		time.Sleep(5 * time.Second)
		stream, err := openAsN1(t, c.behindBalancer(t, "n1.agent", "s3"))
		require.NoError(t, err)
		requireAck(t, stream)
		_, err = openAsN1(t, c.behindBalancer(t, "n2.agent", "s3"))
		require.Equal(t, "PERMISSION_DENIED", client.Reason(err))

		c.Server("s2").Freeze() // only the leader learns of the revocation
		c.Server("s3").Freeze()
		c.Log.MustApply(t, &fsm.RevokeNames{Names: []string{"n1.agent.weir"}})
		_, err = stream.Recv()
		require.Error(t, err)
		_, err = openAsN1(t, c.behindBalancer(t, "n1.agent", "s3"))
		require.Error(t, err)
	})
}

func TestAClientLeavesABackendThatCannotHelp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTLSCluster(t)
		acknowledge(c.Cluster)
		c.Server("s2").SetContact(false)
		stream, err := openAsN1(t, c.behindBalancer(t, "n1.agent", "s2", "s3"))
		require.NoError(t, err)
		requireAck(t, stream)
		_, err = c.behindBalancer(t, "ann.operator", "s2", "s3").Status(t.Context(), false, nil)
		require.NoError(t, err)
	})
}

func TestAFailedRelayNamesItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 3)
		c.Down("s1", true)
		_, err := openAsN1(t, c.Client("s2"))
		require.ErrorContains(t, err, "cannot forward to the leader s1 (s1:7000 cannot be reached: dial s1:7000: connection refused")
		_, err = c.Client("s1").Status(within(t, time.Second), false, nil)
		require.ErrorContains(t, err, "UNREACHABLE: server s1:7000 cannot be reached: dial s1:7000: connection refused")
	})
}

// slowReads delays what the server sends.
type slowReads struct{ net.Conn }

func (s slowReads) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	time.Sleep(300 * time.Millisecond)
	return n, err
}

// The leader has two names, and responds too slowly for the first attempt to finish before the second begins.
func TestTwoAttemptsAtTheLeaderOpenOneSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 3)
		sessions := acknowledge(c)
		cl, err := client.New(client.Config{
			Addresses: []string{"first:1", "second:1"},
			Dial: func(ctx context.Context, address string) (net.Conn, error) {
				if address != "first:1" && address != "second:1" {
					return nil, errors.New("no route")
				}
				conn, err := c.Dial(ctx, apitest.Address("s1"))
				return slowReads{conn}, err
			},
		})
		require.NoError(t, err)
		stream, err := openAsN1(t, cl)
		require.NoError(t, err)
		requireAck(t, stream)
		require.EqualValues(t, 1, sessions.Load())
		cl.Close()
		time.Sleep(time.Second) // for the delayed reads
	})
}

package bubble

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
)

func TestGracefulLeaderShutdownExpiresNoHealthyNode(t *testing.T) {
	shutdowns := 10 * testflag.Runs(1)
	inBubble(t, testflag.Seed(), 3, nil, func(c *testbed) {
		c.createFeed("feed")
		healthy, frozen := c.nodes[:2], c.nodes[2]
		expired, frozenExpired := 0, 0
		for range shutdowns {
			leader := c.attached()
			before := map[*worker]fsm.Incarnation{}
			for _, w := range c.nodes {
				before[w] = w.node.Status().Incarnation
			}
			watch := c.watchHealth(leader)
			// To a server, a frozen agent is an open connection that never responds.
			c.Net.Partition(frozen.host, "s1", "s2", "s3")
			time.Sleep(time.Duration(c.rand.Int64N(int64(500 * time.Millisecond))))

			leader.Shutdown()
			c.eventually("the leader has stopped", leader.Exited)
			require.NoError(c.t, watch.Close())
			leader.Restart()
			time.Sleep(c.timing.Lease)
			c.Net.Heal()
			c.attached()
			for _, w := range healthy {
				if w.node.Status().Incarnation != before[w] {
					expired++
				}
			}
			if frozen.node.Status().Incarnation != before[frozen] {
				frozenExpired++
			}
		}
		c.t.Logf("seed %d: %d graceful leader shutdowns, each with an open health watch and a frozen agent: "+
			"%d of %d healthy nodes expired, %d frozen agents expired",
			c.seed, shutdowns, expired, shutdowns*len(healthy), frozenExpired)
		require.Zero(c.t, expired)
		require.Positive(c.t, frozenExpired, "the test must be able to observe an expiry")
		c.AwaitEqualStates()
	})
}

// watchHealth opens a health watch that lasts until the returned connection is closed.
func (c *testbed) watchHealth(h *cluster.Server) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///"+h.Address(),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(c.Net.Dialer("balancer")))
	require.NoError(c.t, err)
	watch, err := healthv1.NewHealthClient(conn).Watch(c.t.Context(), &healthv1.HealthCheckRequest{Service: server.HealthLeader})
	require.NoError(c.t, err)
	_, err = watch.Recv()
	require.NoError(c.t, err)
	return conn
}

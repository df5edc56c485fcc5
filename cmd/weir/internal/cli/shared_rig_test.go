package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
	"github.com/weir-project/weir/internal/plane"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/shards"
)

// sharedCluster is a cluster as several teams use it: three servers with TLS, HTTP and history. Its rig is that of an administrator.
type sharedCluster struct {
	*rig
	*cluster.Cluster

	ca               identitytest.CA
	leader, follower *cluster.Server
	http             map[string]*bufconn.Listener
	skewMS           map[string]*atomic.Int64
	lowDisks         atomic.Bool // of the followers, since a leader would hand over
	logMu            sync.Mutex
	log              bytes.Buffer

	serverCertificate func(name string) *identity.Store
}

const diskSize = 100 << 30

func newSharedCluster(t *testing.T) *sharedCluster {
	c := &sharedCluster{ca: identitytest.New(t), http: map[string]*bufconn.Listener{}, skewMS: map[string]*atomic.Int64{}}
	c.serverCertificate = c.ca.Store
	c.Cluster = cluster.Start(t, cluster.Config{
		HistoryDir: t.TempDir(), Logger: hclog.New(&hclog.LoggerOptions{Output: &c.log, Mutex: &c.logMu}),
		ConfigurePlane: func(s *cluster.Server, config *plane.Config) {
			skewMS := new(atomic.Int64)
			c.http[s.ID], c.skewMS[s.ID] = bufconn.Listen(1<<16), skewMS
			config.TLS, config.HTTP.Listener = c.serverCertificate(s.ID+".server"), c.http[s.ID]
			config.Raft.Faults.DiskSpace = func() (free, total int64) {
				if c.lowDisks.Load() && s != c.leader {
					return 1 << 20, diskSize
				}
				return diskSize, diskSize
			}
			config.Wall = func() int64 { return time.Now().UnixMilli() + skewMS.Load() }
		},
	})
	c.leader, c.follower = c.AwaitLeader(), c.Servers[0]
	if c.follower == c.leader {
		c.follower = c.Servers[1]
	}
	c.Await("the highest level is in force", func() bool { return c.leader.View().Meta().Level == fsm.HighestLevel })
	c.rig = c.rigOf(t, "admin.operator")
	return c
}

func (c *sharedCluster) dialFollower(ctx context.Context, _ string) (net.Conn, error) {
	return c.Net.Dialer("cli")(ctx, c.follower.Address())
}

// rigOf runs commands with a certificate. They reach only a follower, which has to pass their caller on.
func (c *sharedCluster) rigOf(t *testing.T, certificate string) *rig {
	return &rig{
		t: t, timeout: "1m", propose: c.leader.Node().Propose, view: c.leader.View, dial: c.dialFollower,
		credentials: grpctls.New(c.ca.Store(certificate), nil),
	}
}

func (c *sharedCluster) conn(certificate *identity.Store, to *cluster.Server, options ...grpc.DialOption) *grpc.ClientConn {
	cc, err := grpc.NewClient("passthrough:///"+to.Address(),
		append(options, grpc.WithContextDialer(c.Net.Dialer("app")), grpc.WithTransportCredentials(grpctls.New(certificate, nil)))...)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = cc.Close() })
	return cc
}

// browser returns a function that calls the HTTP API as the console does. It reads a stream for half a second.
func (c *sharedCluster) browser(certificate *identity.Store, to *cluster.Server) func(path, body string) (int, string) {
	transport := &http.Transport{
		TLSClientConfig: certificate.MetricsClient(),
		DialContext:     func(ctx context.Context, _, _ string) (net.Conn, error) { return c.http[to.ID].DialContext(ctx) },
	}
	c.t.Cleanup(transport.CloseIdleConnections)
	return func(path, body string) (int, string) {
		time.Sleep(2 * time.Millisecond) // the rate limit
		resp, err := (&http.Client{Transport: transport, Timeout: time.Second / 2}).Post("https://server.weir"+path, "application/json", strings.NewReader(body))
		require.NoError(c.t, err)
		defer func() { _ = resp.Body.Close() }()
		text, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(text)
	}
}

// startGroup creates a group, and waits until its two shards run on its workers w1 and w2.
func (c *sharedCluster) startGroup(group string) {
	c.must("group create " + group + " --shards 2")
	var workers sync.WaitGroup
	for _, name := range []string{"w1", "w2"} {
		config := shards.Config{
			Group: group, Name: name, Servers: c.Addresses(), Dial: c.Net.Dialer(group + name), Clock: clock.NewBubble(), Resizable: true,
			TLS: client.TLSFiles(c.ca.Files(group+".worker", time.Hour)), Logger: hclog.NewNullLogger(), Process: new(shards.Process),
			LockDir: shards.NoLockDir,
		}
		workers.Go(func() {
			_ = shards.Run(c.t.Context(), config, func(ctx context.Context, _ *shards.Shard) error {
				<-ctx.Done()
				return nil
			})
		})
	}
	c.t.Cleanup(workers.Wait)
	c.Await("each worker runs a shard", func() bool {
		view, busy := c.view(), 0
		for n := range view.Workers(group) {
			busy += min(1, int(view.Load(n.Incarnation).Placements))
		}
		return busy == 2 && view.OperatorCount() == 0
	})
}

func (c *sharedCluster) auditLog() (lines string) {
	c.logMu.Lock()
	defer c.logMu.Unlock()
	for line := range strings.Lines(c.log.String()) {
		if strings.Contains(line, ".audit: ") {
			lines += line
		}
	}
	return lines
}

func registration(group, name string) *weirv1.RegisterRequest {
	return &weirv1.RegisterRequest{
		Header: &weirv1.RequestHeader{RequestId: rand.Text()}, Node: group + "/" + name, Group: group, LeaseMs: 30_000, ClockClass: 1, Protocol: 1,
	}
}

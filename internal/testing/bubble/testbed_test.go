package bubble

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/raftnode"
)

const (
	waitLimit  = time.Minute
	pollPeriod = 5 * time.Millisecond
)

// testbed is a cluster of three servers, with nodes that replicate from a simulated source to a simulated sink.
type testbed struct {
	*cluster.Cluster
	t      *testing.T
	seed   uint64
	rand   *rand.Rand // used only by the test's goroutine
	began  time.Time
	nodes  []*worker
	world  *world
	timing fence.Timing
	agents *fence.Timing // nil: same timing as the servers
	slewed bool          // node clocks may drift by 10%
	locked bool          // nodes hold a lock, by which the next incarnation proves that they exited
	admin  *client.Client
	// servers replaces the number of servers, unless it is zero.
	servers int
	// configure may change a replica's configuration before each start.
	configure func(*raftnode.Config)
	audit     *audit // of every entry on every server; nil: none
	supervise func() // if set, called while the test waits
	// historyDir, if set, makes the servers record history, each in its own subdirectory.
	historyDir string
}

// inBubble runs a test on a ready testbed under fake time. tune may change the testbed before it starts.
func inBubble(t *testing.T, seed uint64, nodes int, tune func(*testbed), f func(c *testbed)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &testbed{
			t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 0x636c)), began: time.Now(), world: newWorld(), timing: fence.DefaultTiming(),
		}
		if tune != nil {
			tune(c)
		}
		c.Cluster = cluster.Start(t, cluster.Config{
			Servers: c.servers, Seed: seed, Timing: c.timing, HistoryDir: c.historyDir, Logger: logger("server"), Configure: c.configureReplica,
		})
		defer c.stopNodes()
		c.admin = c.Client("admin")
		for i := range nodes {
			c.work(fmt.Sprintf("n%d", i+1))
		}
		c.attached()
		for _, w := range c.nodes {
			w.began = w.node.Status().Incarnation
		}
		f(c)
	})
}

func (c *testbed) configureReplica(s *cluster.Server, config *raftnode.Config) {
	if c.audit != nil {
		config.Faults.Apply = func(uint64) {
			if node := s.Node(); node != nil {
				c.audit.check(s.ID, node)
			}
		}
	}
	if c.configure != nil {
		c.configure(config)
	}
}

// stopNodes stops the nodes, after logging their status if the test has failed.
func (c *testbed) stopNodes() {
	c.t.Helper()
	c.Net.Heal()
	for _, w := range c.nodes {
		if s := w.node.Status(); c.t.Failed() {
			c.t.Logf("%s: %v gate %v session %+v dispatchers %d", w.host, s.Incarnation, s.Lease.State, s.Session, len(s.Dispatchers))
		}
		w.cancel()
	}
	for _, w := range c.nodes {
		w.wait()
	}
}

// now is the time since the bubble began, for messages.
func (c *testbed) now() time.Duration { return time.Since(c.began) }

// loneClient returns a client that its caller closes. Unlike Client, any goroutine may call it.
func (c *testbed) loneClient(host string, first ...*cluster.Server) *client.Client {
	c.t.Helper()
	cl, err := client.New(client.Config{Addresses: c.Addresses(first...), By: host, Dial: c.Net.Dialer(host)})
	require.NoError(c.t, err)
	return cl
}

// eventually waits until the condition holds.
func (c *testbed) eventually(what string, condition func() bool) {
	c.t.Helper()
	c.within(waitLimit, what, condition)
}

func (c *testbed) within(limit time.Duration, what string, condition func() bool) {
	c.t.Helper()
	c.AwaitWithin(limit, what, func() bool {
		if c.supervise != nil {
			c.supervise()
		}
		return condition()
	})
}

// attached waits until every running node has a session and a valid lease, and every server has caught up.
func (c *testbed) attached() *cluster.Server {
	c.t.Helper()
	var leader *cluster.Server
	c.eventually("every node has a session with the leader", func() bool {
		leader = c.Leader()
		if leader == nil || len(c.Running()) != len(c.Servers) {
			return false
		}
		for _, h := range c.Servers {
			if h.Node().Leadership().Leader != fsm.ServerID(leader.ID) {
				return false
			}
		}
		for _, w := range c.alive() {
			if s := w.node.Status(); s.Lease.State != fence.Open || !c.hasSession(leader, s.Incarnation) {
				return false
			}
		}
		return true
	})
	return leader
}

// hasSession reports whether the leader has renewed the incarnation's lease in its term.
func (c *testbed) hasSession(leader *cluster.Server, inc fsm.Incarnation) bool {
	for _, l := range leader.Plane().Leader.Leases() {
		if l.Incarnation == inc {
			return l.Heard && l.Named
		}
	}
	return false
}

func logger(name string) hclog.Logger {
	if *logFlag == "" {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Name: name, Level: hclog.LevelFromString(*logFlag)})
}

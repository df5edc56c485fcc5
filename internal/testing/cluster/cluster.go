package cluster

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/plane"
	"github.com/weir-project/weir/raftnode"
)

// ID is the cluster id of every test cluster.
const ID = "test"

const (
	awaitLimit = time.Minute
	pollPeriod = 5 * time.Millisecond
)

// Config describes a cluster. The zero value is three servers with the default timing.
type Config struct {
	// Servers is the number of servers.
	Servers int
	// Seed determines the network's latencies.
	Seed uint64
	// Timing is the servers' lease timing.
	Timing fence.Timing
	// HistoryDir makes the servers record history, each in the subdirectory that has its id.
	HistoryDir string
	// Logger receives the servers' logs. By default they are discarded.
	Logger hclog.Logger
	// Configure may change a replica's configuration before each start of its server, for example to add a hook to Faults. The
	// hooks Send and Answered connect the replica to the network, and must stay.
	Configure func(*Server, *raftnode.Config)
	// ConfigurePlane is Configure for the rest of a server, for example to give its API a certificate or an HTTP listener.
	ConfigurePlane func(*Server, *plane.Config)
}

// Cluster is a set of servers and the network that connects them to each other and to their clients. Its methods can fail the
// test, so call them from the test's goroutine.
type Cluster struct {
	Net     *Network
	Servers []*Server

	t       testing.TB
	config  Config
	began   time.Time
	clients []*client.Client
}

// Start starts a cluster, and returns once it has a leader. It must be called inside a synctest bubble. The cluster stops when the
// test ends.
func Start(t testing.TB, config Config) *Cluster {
	t.Helper()
	config.Timing = cmp.Or(config.Timing, fence.DefaultTiming())
	if config.Logger == nil {
		config.Logger = hclog.NewNullLogger()
	}
	c := &Cluster{Net: newNetwork(config.Seed), t: t, config: config, began: time.Now()}
	for i := range cmp.Or(config.Servers, 3) {
		c.Servers = append(c.Servers, newServer(c, fmt.Sprintf("s%d", i+1)))
	}
	t.Cleanup(c.stop)
	for _, s := range c.Servers {
		s.start()
	}
	c.Await("the leader has bootstrapped the cluster and knows every server's address", c.bootstrapped)
	return c
}

func (c *Cluster) bootstrapped() bool {
	leader := c.Leader()
	if leader == nil {
		return false
	}
	view, known := leader.View(), 0
	for range view.Servers() {
		known++
	}
	meta := view.Meta()
	return meta.Generation != 0 && meta.Level == fsm.HighestLevel && meta.Term == leader.Node().Leadership().Term && known == len(c.Servers)
}

func (c *Cluster) stop() {
	c.t.Helper()
	c.Net.Heal()
	for _, cl := range c.clients {
		cl.Close()
	}
	for _, s := range c.Servers {
		s.Crash()
	}
	for _, s := range c.Servers {
		s.reap()
	}
}

// Addresses returns the API addresses of all servers, preceded by those of the servers that a client should try first.
func (c *Cluster) Addresses(first ...*Server) []string {
	var addresses []string
	for _, s := range first {
		addresses = append(addresses, s.Address())
	}
	for _, s := range c.Servers {
		addresses = append(addresses, s.Address())
	}
	return addresses
}

// Client returns a client on the given host, which is also its name in the log. It is closed when the test ends.
func (c *Cluster) Client(host string, first ...*Server) *client.Client {
	c.t.Helper()
	cl, err := client.New(client.Config{Addresses: c.Addresses(first...), By: host, Dial: c.Net.Dialer(host)})
	require.NoError(c.t, err)
	c.clients = append(c.clients, cl)
	return cl
}

// Running returns the servers that have neither crashed nor exited.
func (c *Cluster) Running() []*Server {
	var running []*Server
	for _, s := range c.Servers {
		if s.Running() {
			running = append(running, s)
		}
	}
	return running
}

// Leader returns the server that leads in the highest term, or nil. Just after a partition, that can be a leader which has not yet
// noticed that it has lost its quorum.
func (c *Cluster) Leader() *Server {
	var leader *Server
	var newest uint64
	for _, s := range c.Running() {
		if l := s.Node().Leadership(); l.Leading && l.Term > newest {
			leader, newest = s, l.Term
		}
	}
	return leader
}

// AwaitLeader waits until there is a [Cluster.Leader], and returns it.
func (c *Cluster) AwaitLeader() *Server {
	c.t.Helper()
	var leader *Server
	c.Await("a leader is elected", func() bool {
		leader = c.Leader()
		return leader != nil
	})
	return leader
}

// Await waits for up to a minute until the condition holds. Otherwise it fails the test with "timed out ... waiting until WHAT".
func (c *Cluster) Await(what string, condition func() bool) {
	c.t.Helper()
	c.AwaitWithin(awaitLimit, what, condition)
}

// AwaitWithin is [Cluster.Await] with another limit.
func (c *Cluster) AwaitWithin(limit time.Duration, what string, condition func() bool) {
	c.t.Helper()
	for end := time.Now().Add(limit); !condition(); time.Sleep(pollPeriod) {
		if !time.Now().Before(end) {
			c.t.Fatalf("at %v: timed out after %v waiting until %s\n%v", time.Since(c.began), limit, what, c)
		}
	}
}

// AwaitEqualStates waits until all servers have applied the same entry. It fails the test if their states differ at that entry, or
// violate an invariant. Every server must be running.
func (c *Cluster) AwaitEqualStates() {
	c.t.Helper()
	require.Len(c.t, c.Running(), len(c.Servers), "running servers\n%v", c)
	c.Await("all servers have the same state at the same index", func() bool {
		first := c.Servers[0].Node()
		index, equal := first.AppliedIndex(), 0
		want, known := first.HashAt(index)
		for _, s := range c.Servers {
			if got, ok := s.Node().HashAt(index); known && ok {
				require.Equal(c.t, want, got, "state of %s at index %d, seed %d", s.ID, index, c.config.Seed)
				equal++
			}
		}
		return equal == len(c.Servers)
	})
	for _, s := range c.Servers {
		require.NoError(c.t, s.View().CheckInvariants(), "%s, seed %d", s.ID, c.config.Seed)
	}
}

// maxDescribed keeps the description of a large cluster readable.
const maxDescribed = 200

// String describes the servers and the leader's state, for failure messages.
func (c *Cluster) String() string {
	lines := []string{fmt.Sprintf("seed %d", c.config.Seed)}
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, s := range c.Servers {
		if !s.Running() {
			add("%s is down", s.ID)
			continue
		}
		l := s.Node().Leadership()
		add("%s: term %d leading %t leader %s applied %d", s.ID, l.Term, l.Leading, l.Leader, s.Node().AppliedIndex())
	}
	if leader := c.Leader(); leader != nil {
		view := leader.View()
		for feed := range view.Changefeeds() {
			add("%s: %v watermark %v %s", feed.Name, feed.Status, feed.Watermark, feed.Detail)
			for b := range view.Barriers(feed.ID) {
				add("%v: %v %q permission %d of %d", b.Key, b.Status, b.Spec.Statement, b.Permission, b.Writer)
			}
		}
		for row := range view.Dispatchers() {
			add("%+v", row)
		}
	}
	if omitted := len(lines) - maxDescribed; omitted > 0 {
		lines = lines[:maxDescribed]
		add("and %d more lines", omitted)
	}
	return strings.Join(lines, "\n")
}

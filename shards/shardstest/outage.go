package shardstest

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// BeginOutage makes the cluster unreachable for all workers and routers, and waits until every lease has lapsed. Handlers then keep
// running only with Config.Failsafe. [Cluster.Client] stays connected.
func (c *Cluster) BeginOutage() {
	c.t.Helper()
	c.network.setPartitioned(true)
	longest := fence.MinLease
	for node := range c.log.View().Nodes() {
		longest = max(longest, leaseOf(node))
	}
	c.must(clock.Sleep(c.t.Context(), clock.SystemTimers{}, longest))
}

// EndOutage waits until each worker of [Cluster.Start] holds a lease again, unless the test has stopped it or cut its lease.
func (c *Cluster) EndOutage() {
	c.t.Helper()
	c.network.setPartitioned(false)
	for _, w := range c.workers {
		c.await(w.Node()+" to renew its lease", func(view *fsm.View) bool {
			node, _ := view.Node(w.node)
			lease, known := c.leader.Lease(node.Incarnation)
			return w.isAway() || known && lease.GateOpen && lease.HeardAge < leaseOf(node)/2
		})
	}
}

func leaseOf(n fsm.Node) time.Duration { return time.Duration(n.LeaseMS) * time.Millisecond }

// link holds connections that a test can break.
type link struct {
	mu          sync.Mutex
	partitioned bool
	conns       []net.Conn
}

func (l *link) isPartitioned() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.partitioned
}

func (l *link) setPartitioned(partitioned bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.partitioned = partitioned
	if partitioned {
		for _, conn := range l.conns {
			_ = conn.Close()
		}
		l.conns = nil
	}
}

// admit takes the result of a dial.
func (l *link) admit(conn net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.partitioned {
		return nil, errors.Join(errors.New("the test has partitioned this worker"), conn.Close())
	}
	l.conns = append(l.conns, conn)
	return conn, nil
}

package bubble

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/cluster"
)

// worker simulates one process of a node.
type worker struct {
	c      *testbed
	name   string
	host   string // unique per process, so that a dead one stays unreachable after a restart
	node   *dispatcher.Node
	api    *client.Client
	clock  *clock.Skewed
	dead   atomic.Bool // killed: nothing of it reaches a sink any more
	aborts atomic.Int32
	cancel context.CancelFunc
	result chan error
	ended  bool            // waited for
	left   bool            // sent to stop
	began  fsm.Incarnation // the first one of a node that was there from the beginning
}

// work starts a node.
func (c *testbed) work(name string) {
	c.t.Helper()
	w := &worker{
		c: c, name: name, host: fmt.Sprintf("%s.%d", name, len(c.nodes)+1), clock: clock.NewSkewed(c.nodeClock()), result: make(chan error, 1),
	}
	w.api = c.loneClient(w.host)
	node, err := dispatcher.New(dispatcher.Config{
		Node: fsm.NodeName(name), Cluster: cluster.ID, Address: name, Dialer: w.api.NodeDialer(), Reason: client.Reason,
		Sources: func(string) (dispatcher.Source, error) { return source{c.world}, nil },
		Sinks:   func(string) (dispatcher.Sink, error) { return sink{c.world, w}, nil },
		Clock:   w.clock, Timers: clock.SystemTimers{}, Timing: c.nodeTiming(), Logger: logger(name),
		Wall: func() int64 { return clock.Wall().UnixMilli() }, Abort: func(string) { w.aborts.Add(1) },
		WaitForName: waitLimit, Lock: c.lockOf(name),
	})
	require.NoError(c.t, err)
	w.node = node
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	go func() { w.result <- node.Run(ctx) }()
	c.nodes = append(c.nodes, w)
}

// lockOf returns the lock that successive processes of a node hold.
func (c *testbed) lockOf(name string) dispatcher.LockIdentity {
	if !c.locked {
		return dispatcher.LockIdentity{}
	}
	return dispatcher.LockIdentity{BootID: "bubble", Device: 1, Inode: uint64(name[len(name)-1])}
}

// kill simulates SIGKILL: the node has no further effects.
func (w *worker) kill() {
	w.dead.Store(true)
	w.c.Net.Crash(w.host)
	w.cancel()
}

// leave shuts a node down gracefully.
func (w *worker) leave() {
	w.left = true
	w.cancel()
}

// alive are the nodes that run.
func (c *testbed) alive() []*worker {
	var out []*worker
	for _, w := range c.nodes {
		if !w.left && !w.dead.Load() {
			out = append(out, w)
		}
	}
	return out
}

// named returns a node's latest process.
func (c *testbed) named(name string) *worker {
	c.t.Helper()
	for _, w := range slices.Backward(c.nodes) {
		if w.name == name {
			return w
		}
	}
	c.t.Fatalf("there is no node %s", name)
	return nil
}

// wait waits for a cancelled or killed node to stop. It may have failed to deregister if it was killed or faults were
// active.
func (w *worker) wait() {
	w.c.t.Helper()
	if w.ended {
		return
	}
	w.ended = true
	err := <-w.result
	w.api.Close()
	if !w.dead.Load() && !w.left {
		require.NoError(w.c.t, err, "%s ended, seed %d", w.name, w.c.seed)
	}
}

package shardstest

import (
	"cmp"
	"context"
	"net"
	"strconv"
	"sync/atomic"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
)

// Worker is one call of [shards.Run], with a connection that the test can cut.
type Worker struct {
	cluster *Cluster
	group   string
	node    fsm.NodeName
	cancel  context.CancelFunc
	done    chan struct{}
	err     error // the result of Run, once done is closed

	link    link
	stopped atomic.Bool // the test has called Stop, and so has seen the result
}

// Start runs a worker with the settings of [Cluster.Config], and waits until it has joined its group. The default names are w1, w2 and
// so on. The worker is stopped when the test ends.
func (c *Cluster) Start(config shards.Config, handler shards.Handler) *Worker {
	c.t.Helper()
	config = c.Config(config)
	config.Name = cmp.Or(config.Name, "w"+strconv.Itoa(len(c.workers)+1))
	ctx, cancel := context.WithCancel(context.Background())
	w := &Worker{cluster: c, group: config.Group, node: fsm.WorkerName(config.Group, config.Name), cancel: cancel, done: make(chan struct{})}
	config.Dial = w.dial
	c.workers[w.node] = w
	previous, _ := c.log.View().Node(w.node)
	go func() {
		defer close(w.done)
		w.err = shards.Run(ctx, config, handler)
	}()
	c.t.Cleanup(w.cleanUp)
	w.awaitLease(previous.Incarnation)
	return w
}

// Node returns the worker's name in the cluster, GROUP/NAME.
func (w *Worker) Node() string { return string(w.node) }

// Stop shuts the worker down gracefully, and returns the result of [shards.Run]. Any goroutine may call it.
func (w *Worker) Stop() error {
	w.stopped.Store(true)
	w.cancel()
	<-w.done
	return w.err
}

// CutLease partitions the worker from the cluster, and waits until its lease has expired. Its checks then fail, and its shards are
// reassigned even if its handlers have not returned. A handler that the test blocks meanwhile thus behaves like a paused process.
//
// With Config.Failsafe, its handlers run until successors have claimed their shards. The group then needs another worker.
func (w *Worker) CutLease() {
	w.cluster.t.Helper()
	w.link.setPartitioned(true)
	w.cluster.await("the lease of "+w.Node()+" to expire", func(view *fsm.View) bool {
		node, _ := view.Node(w.node)
		return node.Status != fsm.NodeStatusLive && node.Status != fsm.NodeStatusFenced
	})
}

// Reconnect ends the partition of [Worker.CutLease], and waits until the worker has joined its group again.
func (w *Worker) Reconnect() {
	w.cluster.t.Helper()
	w.link.setPartitioned(false)
	w.awaitLease(0)
}

// awaitLease waits until a tick has renewed the lease of a later incarnation than the given one.
func (w *Worker) awaitLease(after fsm.Incarnation) {
	w.cluster.t.Helper()
	w.cluster.await(w.Node()+" to join", func(view *fsm.View) bool {
		select {
		case <-w.done:
			w.cluster.t.Fatalf("shardstest: %s has stopped: %v", w.node, w.Stop())
		default:
		}
		node, _ := view.Node(w.node)
		return node.Incarnation > after && node.Status == fsm.NodeStatusLive && node.LastTick > node.RegisteredAt
	})
}

func (w *Worker) cleanUp() {
	w.link.setPartitioned(false) // the goodbye would otherwise wait for its timeout
	w.cluster.network.setPartitioned(false)
	// A service whose store is still broken would keep saving for as long as it has its lease.
	defer clock.AfterFunc(waitLimit, func() { w.link.setPartitioned(true) })()
	seen := w.stopped.Load()
	if err := w.Stop(); err != nil && !seen {
		w.cluster.t.Errorf("shardstest: %s: %v", w.node, err)
	}
}

func (w *Worker) isAway() bool { return w.stopped.Load() || w.link.isPartitioned() }

func (w *Worker) dial(ctx context.Context, address string) (net.Conn, error) {
	return w.link.admit(w.cluster.dialAsWorker(ctx, address))
}

package dispatcher

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/internal/base/labels"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// Node is a worker process that replicates rows. It registers with the cluster, keeps a session with the leader, and runs the
// dispatchers assigned to it. When an incarnation ends, it registers a new one.
type Node struct {
	cfg     Config
	runtime *noderuntime.Node

	starts       chan struct{} // semaphore for Limits.ConcurrentStarts
	triggerStart chan struct{} // one more slot, for triggers only
	starting     startCounts
	readAhead    atomic.Int64 // bytes that the dispatchers have read and not yet written

	mu       sync.Mutex
	counters Counters          // only those of sink calls and rows; the runtime has the others
	rows     map[string]uint64 // by changefeed
	slack    WriteSlack
}

// New validates cfg and returns a node. Call Run to start it.
func New(cfg Config) (*Node, error) {
	declared, err := labels.FromMap(cfg.Labels)
	if err != nil {
		return nil, fmt.Errorf("configure node %s: %w", cfg.Node, err)
	}
	n := &Node{cfg: cfg.withDefaults(), rows: map[string]uint64{}}
	n.runtime, err = noderuntime.New(n.cfg.runtimeConfig(declared, n.newWorkload))
	if err != nil {
		return nil, err
	}
	if err := n.cfg.validate(); err != nil {
		return nil, err
	}
	n.starts = make(chan struct{}, n.cfg.Limits.ConcurrentStarts)
	n.triggerStart = make(chan struct{}, 1)
	return n, nil
}

// Run runs the node until ctx is done, and then shuts down gracefully: it stops all dispatchers within Limits.StopDeadline
// and sends their positions in a Goodbye, so that they can be reassigned without waiting for the lease.
//
// Run returns nil if the Goodbye was accepted or the incarnation had already ended. It returns an error if the cluster
// rejects the node permanently, a sink does not return in time, or the Goodbye fails. The dispatchers are then reassigned
// when the lease expires.
func (n *Node) Run(ctx context.Context) error { return n.runtime.Run(ctx) }

func (n *Node) count(add func(c *Counters)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	add(&n.counters)
}

// countWrite counts the rows of an accepted write. Of these, the node's total lacks only the streamed ones, whose number was
// unknown when the call began.
func (n *Node) countWrite(changefeed string, rows, streamed uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.counters.Rows += streamed
	n.rows[changefeed] += rows
}

// elapsed returns the time since the origin of the node's clock.
func (n *Node) elapsed() time.Duration { return n.runtime.Elapsed() }

// signal does a non-blocking send on a channel of capacity one.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

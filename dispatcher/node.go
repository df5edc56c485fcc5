package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/labels"
)

// Node is the runtime of a worker process. It registers with the cluster, keeps a session with the leader, and runs the
// dispatchers assigned to it. When an incarnation ends, it registers a new one.
type Node struct {
	cfg    Config
	labels fsm.Labels // Config.Labels
	log    hclog.Logger
	ranges *ranges
	starts chan struct{} // semaphore for Limits.ConcurrentStarts
	work   sync.WaitGroup

	readAhead atomic.Int64 // bytes that the dispatchers have read and not yet written

	mu         sync.Mutex
	current    *incarnation   // nil before the first registration
	generation fsm.Generation // the highest seen anywhere
	counters   Counters
	gates      GateCounters
	slack      WriteSlack
}

// New validates cfg and returns a node. Call Run to start it.
func New(cfg Config) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	declared, err := labels.FromMap(cfg.Labels)
	if err != nil {
		return nil, fmt.Errorf("configure node %s: %w", cfg.Node, err)
	}
	return &Node{
		cfg: cfg, labels: declared, log: cfg.Logger.Named("node").With("node", string(cfg.Node)), ranges: newRanges(),
		starts: make(chan struct{}, cfg.Limits.ConcurrentStarts),
	}, nil
}

// Run runs the node until ctx is done, and then shuts down gracefully: it stops all dispatchers within Limits.StopDeadline
// and sends their positions in a Goodbye, so that they can be reassigned without waiting for the lease.
//
// Run returns nil if the Goodbye was accepted or the incarnation had already ended. It returns an error if the cluster
// rejects the node permanently, a sink does not return in time, or the Goodbye fails. The dispatchers are then reassigned
// when the lease expires.
func (n *Node) Run(ctx context.Context) error {
	short := 0 // consecutive incarnations whose gate never opened
	for first := true; ; first = false {
		reg, err := n.register(ctx, first, short)
		if ctx.Err() != nil {
			return n.await(nil)
		}
		if err != nil {
			return errors.Join(err, n.await(nil))
		}
		l, err := newIncarnation(n, reg)
		if err != nil {
			return errors.Join(fmt.Errorf("start incarnation %v: %w", reg.Incarnation, err), n.await(nil))
		}
		n.mu.Lock()
		n.current = l
		n.mu.Unlock()
		graceful := l.run(ctx)
		if graceful {
			return n.sendGoodbye(ctx, l)
		}
		if ctx.Err() != nil {
			return n.await(nil)
		}
		short++
		if l.gate.State().Opening > 0 {
			short = 0
		}
		n.log.Warn("incarnation ended; dropping all dispatchers and registering again",
			"incarnation", reg.Incarnation.String(), "reason", l.gate.State().Reason.String())
	}
}

// register retries until it gets an incarnation, ctx is done, or the error is permanent.
func (n *Node) register(ctx context.Context, first bool, attempt int) (session.Registered, error) {
	began := n.elapsed()
	for {
		if attempt > 0 {
			wait := backoff(string(n.cfg.Node), attempt, n.cfg.Limits.BackoffMin, n.cfg.Limits.BackoffMax)
			if err := clock.Sleep(ctx, n.cfg.Timers, wait); err != nil {
				return session.Registered{}, err
			}
		}
		attempt++
		call, cancel := context.WithTimeout(ctx, n.cfg.Limits.RegisterTimeout)
		reg, err := n.cfg.Dialer.Register(call, n.registration())
		cancel()
		if err == nil {
			n.observeGeneration(reg.Incarnation.Generation())
			return reg, nil
		}
		if ctx.Err() != nil {
			return session.Registered{}, context.Cause(ctx)
		}
		if n.permanent(err, first && n.elapsed()-began >= n.waitForName(err)) {
			return session.Registered{}, fmt.Errorf("register node %s: %w", n.cfg.Node, err)
		}
		n.log.Warn("registration failed; retrying", "attempt", attempt, "error", err)
	}
}

// waitForName extends Config.WaitForName, which is chosen for the default lease, if err shows that the name's holder has a
// longer one. That holder may be this node before a restart that changed its lease.
func (n *Node) waitForName(err error) time.Duration {
	rejection, ok := errors.AsType[interface {
		error
		Number(fact string) uint64
	}](err)
	if !ok || n.cfg.WaitForName == 0 {
		return n.cfg.WaitForName
	}
	lease := time.Duration(min(rejection.Number("lease_ms"), fsm.MaxLeaseMS)) * time.Millisecond
	return n.cfg.WaitForName + fence.Wait(max(0, lease-fence.DefaultTiming().Lease), clock.Monotonic, clock.Monotonic)
}

// registration builds the request. It sets Successor only if no earlier incarnation holds a range in this process, because a
// writer that is still closing may still write.
func (n *Node) registration() session.Registration {
	r := session.Registration{
		Cluster: n.cfg.Cluster, Node: n.cfg.Node, Address: n.cfg.Address,
		LeaseMS: uint32(n.cfg.Timing.Lease.Milliseconds()), ClockClass: uint8(clock.ClassOf(n.cfg.Clock)),
		Protocol: session.Protocol, HighestGeneration: n.highestGeneration(),
		BootID: n.cfg.Lock.BootID, LockDevice: n.cfg.Lock.Device, LockInode: n.cfg.Lock.Inode,
		Labels: n.labels, Weight: n.cfg.Weight,
	}
	r.Successor = n.cfg.Lock.Proves() && n.ranges.len() == 0
	return r
}

// Reason codes of the state machine and the session that the node handles.
const (
	codeStaleIncarnation = "STALE_INCARNATION"
	codeNodeExpired      = "NODE_EXPIRED"
	codeNodeFenced       = "NODE_FENCED"
	codeNodeLive         = "NODE_LIVE"
	codeWrongCluster     = "WRONG_CLUSTER"
	codeMalformed        = "MALFORMED"
)

func (n *Node) reason(err error) string {
	if err == nil {
		return ""
	}
	return n.cfg.Reason(err)
}

// permanent reports whether retrying a registration is pointless. NODE_LIVE is permanent only after Config.WaitForName, when
// it shows that another process is renewing the lease.
func (n *Node) permanent(err error, waited bool) bool {
	switch n.reason(err) {
	case codeWrongCluster, codeMalformed:
		return true
	case codeNodeLive:
		return waited
	default:
		return false
	}
}

// sendGoodbye completes a graceful shutdown. It sends the Goodbye only if every worker has exited.
func (n *Node) sendGoodbye(ctx context.Context, l *incarnation) error {
	held, left := l.finalPositions()
	if left > 0 {
		return n.await(fmt.Errorf("stop node %s: the sinks of %d dispatchers have not returned within %v, so no goodbye is "+
			"sent; they are reassigned when the lease of incarnation %v expires", n.cfg.Node, left, n.cfg.Limits.StopDeadline, l.id))
	}
	call, cancel := context.WithTimeout(context.WithoutCancel(ctx), n.cfg.Limits.GoodbyeTimeout)
	defer cancel()
	err := n.cfg.Dialer.Goodbye(call, fsm.Goodbye{Node: n.cfg.Node, Incarnation: l.id, Stopped: held})
	switch code := n.reason(err); {
	case err == nil:
	case code == codeStaleIncarnation || code == codeNodeExpired:
		n.log.Info("the incarnation ended before its goodbye; its dispatchers are already released", "reason", code)
		err = nil
	default:
		err = fmt.Errorf("send goodbye for node %s: %w; its dispatchers are reassigned when the lease of incarnation %v expires",
			n.cfg.Node, err, l.id)
	}
	return n.await(err)
}

// await waits up to Limits.StopDeadline for the workers of all incarnations to exit.
func (n *Node) await(err error) error {
	done := make(chan struct{})
	go func() {
		n.work.Wait()
		close(done)
	}()
	timer := n.cfg.Timers.NewTimer(n.cfg.Limits.StopDeadline)
	defer timer.Stop()
	select {
	case <-done:
		return err
	case <-timer.C():
		return errors.Join(err, fmt.Errorf("stop node %s: %d sinks have not returned; exit the process to stop them",
			n.cfg.Node, n.ranges.len()))
	}
}

// observeGeneration tracks the highest generation seen.
func (n *Node) observeGeneration(g fsm.Generation) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.generation = max(n.generation, g)
}

func (n *Node) highestGeneration() fsm.Generation {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.generation
}

func (n *Node) count(add func(c *Counters)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	add(&n.counters)
}

// abort logs a hung sink and calls Config.Abort, if set.
func (n *Node) abort(reason string) {
	n.log.Error("a sink call is hung", "reason", reason)
	if n.cfg.Abort != nil {
		n.cfg.Abort(reason)
	}
}

// elapsed is the time since the origin of the node's clock, for pacing.
func (n *Node) elapsed() time.Duration { return n.cfg.Clock.Now().Boot }

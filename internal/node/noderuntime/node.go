package noderuntime

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/dialer"
)

// Node is the runtime of a worker process. It registers with the cluster and runs the resulting incarnation. When the cluster
// ends that incarnation, the node registers a new one, without waiting for the runners of the old one.
type Node struct {
	cfg    Config
	log    hclog.Logger
	ranges *ranges
	work   sync.WaitGroup // the runners of all incarnations, and the goroutines that watch them close
	left   chan struct{}  // see Left

	mu         sync.Mutex
	current    *Incarnation   // nil before the first registration
	generation fsm.Generation // see ObserveGeneration
	counters   Counters
	gates      GateCounters
}

// New validates cfg and returns a node. Call Run, once, to start it.
func New(cfg Config) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	log := cfg.Logger.Named("node").With("node", string(cfg.Node))
	return &Node{cfg: cfg, log: log, ranges: newRanges(), left: make(chan struct{})}, nil
}

// Run runs the node until ctx is done, and then shuts down gracefully: it stops all placements within Limits.StopDeadline
// and sends their positions in a Goodbye, so that they can be reassigned without waiting for the lease.
//
// Run returns nil if the Goodbye was accepted or the incarnation had already ended. It returns an error if the cluster
// rejects the node permanently, a runner does not return in time, or the Goodbye fails. The dispatchers are then reassigned
// when the lease expires.
func (n *Node) Run(ctx context.Context) error {
	short := 0 // consecutive incarnations whose gate never opened; each one lengthens the wait before the next registration
	var previous *Incarnation
	for {
		reg, err := n.register(ctx, previous, short)
		if ctx.Err() != nil {
			return n.await(nil)
		}
		if err != nil {
			return errors.Join(err, n.await(nil))
		}
		inc, err := newIncarnation(n, reg)
		if err != nil {
			return errors.Join(fmt.Errorf("start incarnation %v: %w", reg.Incarnation, err), n.await(nil))
		}
		if previous != nil {
			inc.pace.inherit(previous.pace)
		}
		previous = inc
		n.mu.Lock()
		n.current = inc
		n.mu.Unlock()
		graceful := inc.run(ctx)
		if graceful {
			return n.sendGoodbye(ctx, inc)
		}
		if ctx.Err() != nil {
			return n.await(nil)
		}
		if inc.Failsafe > 0 {
			n.work.Go(func() { n.reportStopped(ctx, inc) })
		}
		short++
		if inc.Gate.State().Opening > 0 {
			short = 0
		}
		n.log.Warn("the registration has ended; dropping all work and registering again",
			"incarnation", reg.Incarnation.String(), "reason", inc.Gate.State().Reason.String())
	}
}

// crowdedBackoff times a node's patience is the longest delay between its registrations. That is half a minute in the largest fleet, in
// which a leader on two CPUs registers all 10,000 nodes.
const crowdedBackoff = 6

// register retries until it gets an incarnation, ctx is done, or the error is permanent. attempt is the number of failures with
// which the backoff begins, and previous is nil at the first registration.
//
// Much of a large fleet can expire together. If all those nodes repeated their requests each second, the leader would respond to none in time.
func (n *Node) register(ctx context.Context, previous *Incarnation, attempt int) (session.Registered, error) {
	began, limits := n.Elapsed(), &n.cfg.Limits
	var patience time.Duration
	if previous != nil {
		patience = previous.patience()
	}
	for {
		if attempt > 0 {
			wait := Backoff(string(n.cfg.Node), attempt, max(limits.BackoffMin, patience), max(limits.BackoffMax, crowdedBackoff*patience))
			if err := clock.Sleep(ctx, n.cfg.Timers, wait); err != nil {
				return session.Registered{}, err
			}
		}
		attempt++
		call, cancel := context.WithTimeout(dialer.WithPatience(ctx, patience), max(limits.RegisterTimeout, patience))
		reg, err := n.cfg.Dialer.Register(call, n.registration())
		cancel()
		if err == nil {
			n.ObserveGeneration(reg.Incarnation.Generation())
			return reg, nil
		}
		if ctx.Err() != nil {
			return session.Registered{}, context.Cause(ctx)
		}
		if n.permanent(err, previous == nil && n.nameIsTaken(err, n.Elapsed()-began)) {
			return session.Registered{}, fmt.Errorf("register node %s: %w", n.cfg.Node, err)
		}
		n.log.Warn("registration failed; retrying", "attempt", attempt, "error", err)
	}
}

// numberedError is a rejection with facts.
type numberedError interface {
	error
	Number(fact string) uint64
}

// nameIsTaken reports whether a NODE_LIVE rejection comes from another running process. Time alone does not show that, because
// elections prolong a dead node's lease. The leader therefore says when the holder is silent; servers up to 0.3.0 never do.
func (n *Node) nameIsTaken(err error, waited time.Duration) bool {
	if rejection, ok := errors.AsType[numberedError](err); ok && n.cfg.WaitForName > 0 && rejection.Number("holder_silent") != 0 {
		return false
	}
	return waited >= n.waitForName(err)
}

// waitForName returns how long to wait for the name after the rejection err. Config.WaitForName is chosen for the default lease,
// but the name's holder may have a longer one, for example this node before a restart that changed its lease. The rejection then
// states that lease, and the wait grows by the difference.
func (n *Node) waitForName(err error) time.Duration {
	rejection, ok := errors.AsType[numberedError](err)
	if !ok || n.cfg.WaitForName == 0 {
		return n.cfg.WaitForName
	}
	lease := time.Duration(min(rejection.Number("lease_ms"), fsm.MaxLeaseMS)) * time.Millisecond
	return n.cfg.WaitForName + fence.Wait(max(0, lease-fence.DefaultTiming().Lease), clock.Monotonic, clock.Monotonic)
}

// registration builds the request. Successor tells the cluster that it may reassign the work of the name's previous incarnation
// at once. That is false while this process still holds a key range, because the runner of that range may still have an effect.
func (n *Node) registration() session.Registration {
	r := session.Registration{
		Cluster: n.cfg.Cluster, Node: n.cfg.Node, Address: n.cfg.Address,
		LeaseMS: uint32(n.cfg.Timing.Lease.Milliseconds()), ClockClass: uint8(clock.ClassOf(n.cfg.Clock)),
		Protocol: session.Protocol, HighestGeneration: n.highestGeneration(),
		BootID: n.cfg.Lock.BootID, LockDevice: n.cfg.Lock.Device, LockInode: n.cfg.Lock.Inode,
		Labels: n.cfg.Labels, Weight: n.cfg.Weight, Group: n.cfg.Group, WarmUpMS: uint32(n.cfg.WarmUp.Milliseconds()),
		Resizable: n.cfg.Resizable, Receipts: n.cfg.Receipts, FailsafeMS: uint32(n.cfg.Failsafe.Milliseconds()), Barriers: n.cfg.Barriers,
		Checkpoints: n.cfg.Checkpoints, CheckpointEveryMS: uint64(n.cfg.CheckpointEvery.Milliseconds()),
	}
	r.Successor = n.cfg.Lock.Proves() && n.ranges.len() == 0
	return r
}

// The reason codes of rejections to which the node reacts.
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

// permanent reports whether retrying a registration is pointless. NODE_LIVE is normal for one lease after a crash. It is
// permanent only if another process is renewing the lease.
func (n *Node) permanent(err error, nameIsTaken bool) bool {
	switch n.reason(err) {
	case codeWrongCluster, codeMalformed:
		return true
	case codeNodeLive:
		return nameIsTaken
	default:
		return false
	}
}

// sendGoodbye completes a graceful shutdown. A Goodbye releases all placements at once, so it is sent only if every runner has
// returned.
func (n *Node) sendGoodbye(ctx context.Context, inc *Incarnation) error {
	held, left := inc.finalPositions()
	if left > 0 {
		return n.await(fmt.Errorf("stop node %s: the %ss of %d dispatchers have not returned within %v, so no goodbye is sent; "+
			"they are reassigned when the lease of incarnation %v expires",
			n.cfg.Node, n.cfg.Callee, left, n.cfg.Limits.StopDeadline, inc.ID))
	}
	call, cancel := context.WithTimeout(context.WithoutCancel(ctx), n.cfg.Limits.GoodbyeTimeout)
	defer cancel()
	err := n.cfg.Dialer.Goodbye(call, fsm.Goodbye{Node: n.cfg.Node, Incarnation: inc.ID, Stopped: held})
	switch code := n.reason(err); {
	case err == nil:
	case code == codeStaleIncarnation || code == codeNodeExpired:
		n.log.Info("the registration ended before its goodbye; its work is already released", "reason", code)
		err = nil
	default:
		err = fmt.Errorf("send goodbye for node %s: %w; its dispatchers are reassigned when the lease of incarnation %v expires",
			n.cfg.Node, err, inc.ID)
	}
	return n.await(err)
}

// Left returns a channel that is closed when Run has nothing more to tell the cluster, and only waits for hung runners.
func (n *Node) Left() <-chan struct{} { return n.left }

// await is the last step of Run. It waits up to Limits.StopDeadline for the runners of all incarnations. It returns err, joined with
// an error of its own if some have not returned.
func (n *Node) await(err error) error {
	close(n.left)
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
		return errors.Join(err, fmt.Errorf("stop node %s: %d %ss have not returned; exit the process to stop them",
			n.cfg.Node, n.ranges.len(), n.cfg.Callee))
	}
}

// ObserveGeneration records the generation of an incarnation or a fencing token that the process has seen. Registrations and
// heartbeats carry the highest one, from which a cluster can tell that it has been superseded by a restore.
func (n *Node) ObserveGeneration(g fsm.Generation) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.generation = max(n.generation, g)
}

func (n *Node) highestGeneration() fsm.Generation {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.generation
}

// Abort logs that a runner is hung, and calls Config.Abort if it is set.
func (n *Node) Abort(reason string) {
	n.log.Error("a "+n.cfg.Callee+" call is hung", "reason", reason)
	if n.cfg.Abort != nil {
		n.cfg.Abort(reason)
	}
}

// Now reads the clock that measures the lease.
func (n *Node) Now() clock.Reading { return n.cfg.Clock.Now() }

package noderuntime

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime/placement"
)

// Incarnation is one registration of a node, with its own lease, session and placements.
//
// The cluster reassigns the placements of an incarnation that has ended, so the node must stop them, even if a runner is hung.
// An incarnation ends in one of two ways.
//
// It is fenced when the leader rejects it, or when an ack shows that the local clock was paused:
//
//  1. The gate closes for good, which stops all side effects without the cooperation of any runner.
//  2. dropAll cancels the runners, and the session closes. Nothing is reported, because the cluster ends the placements itself.
//  3. The node registers again at once. Each old runner keeps its key range locked until it returns, and guardClose aborts the
//     process if one takes too long.
//
// It shuts down gracefully when the context of Node.Run is done:
//
//  1. stopAll asks the runners to stop, and waits for them. The session keeps renewing the lease, so they can finish what they
//     have begun.
//  2. The gate is fenced and the session closes, as above.
//  3. If every runner has returned, the node sends a Goodbye. Otherwise the cluster has to wait for the lease to expire.
type Incarnation struct {
	// The exported fields never change.
	ID      fsm.Incarnation
	Cluster string
	// Timing holds the lease that the cluster has granted, and the heartbeat and tick periods in use.
	Timing fence.Timing
	Gate   *fence.Gate
	Log    hclog.Logger
	// Failsafe is the limit that the cluster has granted. The runtime leaves it to the workload to use it.
	Failsafe time.Duration
	// Barriers means that the cluster lets a worker take part in its group's barriers, and Checkpoints in its checkpoints.
	Barriers, Checkpoints bool

	node      *Node
	workload  Workload
	extension Extension
	handover  handover
	pace      *pace
	ackedAt   atomic.Int64  // Node.Elapsed at the latest new ack
	lagsAwait atomic.Uint64 // the heartbeat whose ack sendMoreLags waits for, or 0
	ackTerm   uint64        // the term of the latest ack; owned by the session's receive goroutine

	fenced  chan struct{} // signalled when the gate is fenced
	due     chan struct{} // signalled for an immediate heartbeat: when the gate opens, if heartbeats are infrequent, and by sendMoreLags
	urgent  chan struct{} // signalled when there is progress that should not wait for the next periodic heartbeat
	wake    chan struct{} // signalled when there may be something to send
	settled chan struct{} // signalled when reports were acknowledged, or a placement was abandoned
	drained chan struct{} // closed when the last runner returns after stopAll or dropAll
	ended   chan struct{} // closed by dropAll

	mu            sync.Mutex
	dropped       bool // set by dropAll; no more orders are accepted
	stopping      bool // set by stopAll; no more placements start
	holdReports   bool // placement reports are held back, because the Goodbye is expected to replace them
	lostData      bool // a placement has ended with FinalReport.LostData
	table         *placement.Table
	active        map[session.Pair]*Placement // the placements whose runner has not returned
	abandoned     map[session.Pair]bool       // those of them that a graceful shutdown does not wait for
	working       map[session.Pair]bool       // those of them that have called Works
	unreported    map[session.Pair]int        // the placements with new progress, and how many heartbeats have left each one out
	listRequested bool                        // the leader has requested the list of placements
	session       SessionStatus
}

func newIncarnation(n *Node, reg session.Registered) (*Incarnation, error) {
	timing := grantedTiming(n.cfg.Timing, reg)
	timing.Heartbeat = max(timing.Heartbeat, n.cfg.MinHeartbeat)
	if err := timing.Validate(); err != nil { // the node's and the servers' settings may each be valid, yet incompatible
		return nil, fmt.Errorf("the lease is incompatible with the cluster's heartbeat and tick periods: %w", err)
	}
	inc := &Incarnation{
		ID: reg.Incarnation, Cluster: cmp.Or(reg.Cluster, n.cfg.Cluster), Timing: timing, Failsafe: time.Duration(reg.FailsafeMS) * time.Millisecond,
		Barriers: reg.Barriers, Checkpoints: reg.Checkpoints,
		Log: n.log.With("incarnation", reg.Incarnation.String()), node: n, due: make(chan struct{}, 1),
		fenced: make(chan struct{}, 1), wake: make(chan struct{}, 1), drained: make(chan struct{}), ended: make(chan struct{}),
		table: placement.NewTable(), active: make(map[session.Pair]*Placement), unreported: make(map[session.Pair]int),
		urgent: make(chan struct{}, 1), settled: make(chan struct{}, 1), abandoned: make(map[session.Pair]bool),
		working: make(map[session.Pair]bool),
		pace:    &pace{period: timing.Heartbeat, longest: n.cfg.MaxHeartbeat, changed: make(chan struct{}, 1)},
	}
	gate, err := fence.NewGate(fence.GateConfig{
		Lease:  fence.LeaseConfig{Incarnation: uint64(reg.Incarnation), Lease: timing.Lease, Class: clock.ClassOf(n.cfg.Clock)},
		Clock:  n.cfg.Clock,
		Timers: n.cfg.Timers,
		OnEdge: inc.onGateEdge,
	})
	if err != nil {
		return nil, err
	}
	inc.Gate = gate
	inc.Gate.SawTerm(reg.Term)
	inc.workload = n.cfg.NewWorkload(inc)
	inc.extension = noExtension{heartbeatPeriod: timing.Heartbeat}
	if extension, ok := inc.workload.(Extension); ok {
		inc.extension = extension
	}
	return inc, nil
}

// grantedTiming returns the requested timing with the lease and the periods of the cluster's response.
func grantedTiming(requested fence.Timing, reg session.Registered) fence.Timing {
	timing := requested
	timing.Lease = time.Duration(reg.LeaseMS) * time.Millisecond
	timing.Heartbeat = time.Duration(reg.HeartbeatMS) * time.Millisecond
	// The servers' heartbeat period suits the default lease. A node with a much shorter lease keeps its own, shorter period.
	if timing.Heartbeat <= 0 || timing.Lease < requested.TimeoutLease() && requested.Heartbeat < timing.Heartbeat {
		timing.Heartbeat = requested.Heartbeat
	}
	if reg.TickMS > 0 {
		timing.Tick = time.Duration(reg.TickMS) * time.Millisecond
	}
	return timing
}

// onGateEdge is called with the gate's lock held.
func (inc *Incarnation) onGateEdge(e fence.Edge) {
	inc.node.countGateEdge(e)
	if inc.node.cfg.OnGateEdge != nil {
		inc.node.cfg.OnGateEdge(e)
	}
	if e.Kind == fence.EdgeFenced {
		signal(inc.fenced)
	}
	// The leader learns from the next heartbeat that the node can work, and should not have to wait a long period for it.
	if e.Kind == fence.EdgeOpened && inc.node.cfg.MinHeartbeat > 0 {
		signal(inc.due)
	}
}

// run blocks until the gate is fenced, or until ctx is done and the graceful shutdown has finished, in which case it returns
// true. On return the gate is fenced, orders are rejected and the session is closed.
func (inc *Incarnation) run(ctx context.Context) (graceful bool) {
	detached := context.WithoutCancel(ctx) // a graceful shutdown still needs the gate and the session
	gateCtx, stopGate := context.WithCancel(detached)
	sessionCtx, stopSession := context.WithCancel(detached)
	var wg sync.WaitGroup
	wg.Go(func() { _ = inc.Gate.Run(gateCtx) })
	wg.Go(func() { inc.sessionLoop(sessionCtx) })

	select {
	case <-inc.fenced:
	case <-ctx.Done():
		graceful = inc.stopAll()
	}
	if graceful {
		inc.Gate.Fence(fence.ReasonShutdown)
	}
	inc.dropAll()
	stopSession()
	stopGate()
	wg.Wait()
	if graceful {
		inc.awaitDrained(inc.node.cfg.Limits.StopGrace)
	}
	return graceful
}

// awaitDrained gives the runners that dropAll has just cancelled a last chance to return before the Goodbye.
func (inc *Incarnation) awaitDrained(timeout time.Duration) {
	timer := inc.node.cfg.Timers.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-inc.drained:
	case <-timer.C():
	}
}

// stopAll asks every runner to stop, and waits up to Limits.StopDeadline for them, or longer for a [Prolonger]. It returns false if
// the incarnation is fenced meanwhile.
//
// The final reports are held back at first, because the Goodbye releases all placements in one log entry. If one runner is
// slow to return, the reports of the others are sent after all, so that their successors need not wait for it.
func (inc *Incarnation) stopAll() bool {
	inc.mu.Lock()
	inc.stopping, inc.holdReports = true, true
	active := inc.sortedActive()
	if len(active) == 0 {
		inc.closeDrained()
	}
	inc.mu.Unlock()
	inc.Log.Info("shutting down gracefully", "dispatchers", len(active))
	for _, p := range active {
		p.stop()
	}
	deadline := inc.node.cfg.Timers.NewTimer(inc.node.cfg.Limits.StopDeadline)
	defer deadline.Stop()
	hold := inc.node.cfg.Timers.NewTimer(inc.node.cfg.Limits.StopGrace * 3 / 2) // the grace period, and time to clean up after it
	defer hold.Stop()
	for {
		select {
		case <-inc.drained:
			inc.reportLostData()
			return true
		case <-deadline.C():
			overtime := inc.overtime()
			if overtime == 0 {
				return true
			}
			deadline.Reset(overtime)
		case <-inc.settled:
			if inc.onlyAbandonedLeft() {
				return true
			}
		case <-inc.fenced:
			return false
		case <-hold.C():
			inc.mu.Lock()
			inc.holdReports = false
			inc.mu.Unlock()
			inc.Wake()
		}
	}
}

// overtime returns the longest that a [Prolonger] asks for.
func (inc *Incarnation) overtime() (longest time.Duration) {
	inc.mu.Lock()
	defer inc.mu.Unlock()
	for runner := range inc.Runners() {
		if p, ok := runner.(Prolonger); ok {
			longest = max(longest, p.Overtime())
		}
	}
	return longest
}

// reportLostData waits, for up to Limits.GoodbyeTimeout, until the leader has acknowledged the final reports, if one of them is of lost data.
func (inc *Incarnation) reportLostData() {
	timer := inc.node.cfg.Timers.NewTimer(inc.node.cfg.Limits.GoodbyeTimeout)
	defer timer.Stop()
	for {
		inc.mu.Lock()
		pending := inc.lostData && inc.table.HasReports()
		inc.holdReports = inc.holdReports && !pending
		inc.mu.Unlock()
		if !pending {
			return
		}
		inc.Wake()
		select {
		case <-inc.settled:
		case <-timer.C():
			return
		}
	}
}

// onlyAbandonedLeft reports whether the leader has acknowledged the end of every placement but the abandoned ones.
func (inc *Incarnation) onlyAbandonedLeft() bool {
	inc.mu.Lock()
	defer inc.mu.Unlock()
	return len(inc.abandoned) > 0 && inc.table.Len() == len(inc.abandoned)
}

// closeDrained requires inc.mu.
func (inc *Incarnation) closeDrained() {
	select {
	case <-inc.drained:
	default:
		close(inc.drained)
	}
}

// dropAll cancels all runners without waiting for them, and prevents new ones.
func (inc *Incarnation) dropAll() {
	inc.mu.Lock()
	inc.dropped = true
	close(inc.ended)
	active := inc.sortedActive()
	if len(active) == 0 {
		inc.closeDrained()
	}
	inc.mu.Unlock()
	for _, p := range active {
		p.Drop()
	}
	if len(active) > 0 {
		inc.node.work.Go(inc.guardClose)
	}
}

// guardClose aborts the process if a runner could still have an effect Limits.CloseBound after the incarnation has ended.
func (inc *Incarnation) guardClose() {
	timer := inc.node.cfg.Timers.NewTimer(inc.node.cfg.Limits.CloseBound)
	defer timer.Stop()
	select {
	case <-inc.drained:
		return
	case <-timer.C():
	}
	inc.mu.Lock()
	active := inc.sortedActive()
	inc.mu.Unlock()
	for _, p := range active {
		if message, overdue := p.runner.Overdue("the end of incarnation " + inc.ID.String()); overdue {
			inc.node.Abort(message)
			return
		}
	}
}

// finalPositions returns the positions for the Goodbye, and the number of runners that have not returned.
func (inc *Incarnation) finalPositions() (held []fsm.PlacementPosition, left int) {
	inc.mu.Lock()
	defer inc.mu.Unlock()
	return inc.table.Positions(), len(inc.active)
}

// sortedActive requires inc.mu.
func (inc *Incarnation) sortedActive() []*Placement {
	return slices.SortedFunc(maps.Values(inc.active), func(x, y *Placement) int { return placement.ComparePairs(x.Pair, y.Pair) })
}

// Lock takes the incarnation's lock, for an [Extension]. Orders and heartbeats wait while it is held.
func (inc *Incarnation) Lock() { inc.mu.Lock() }

// Unlock releases the incarnation's lock.
func (inc *Incarnation) Unlock() { inc.mu.Unlock() }

// Table returns the placement table. The caller must hold the incarnation's lock, and must only read the table.
func (inc *Incarnation) Table() *placement.Table { return inc.table }

// Runners yields the runners that have not returned, in no particular order. The caller must hold the incarnation's lock.
func (inc *Incarnation) Runners() iter.Seq[Runner] {
	return func(yield func(Runner) bool) {
		for _, p := range inc.active {
			if !yield(p.runner) {
				return
			}
		}
	}
}

// Wake makes the session look for messages to send. It does not block.
func (inc *Incarnation) Wake() { signal(inc.wake) }

// Ended returns a channel that is closed when the incarnation has ended. The session then closes, so a runner should no longer
// wait for the leader.
func (inc *Incarnation) Ended() <-chan struct{} { return inc.ended }

// signal does a non-blocking send on a channel of capacity one.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

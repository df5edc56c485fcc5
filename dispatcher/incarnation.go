package dispatcher

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/internal/placement"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// incarnation holds the state of one registration of a node: its gate, placement table and workers. It ends permanently when
// the gate is fenced, and the remaining workers then close asynchronously.
type incarnation struct {
	node            *Node
	id              fsm.Incarnation
	cluster         string
	lease           time.Duration
	heartbeatPeriod time.Duration
	timing          fence.Timing // with the granted lease and the cluster's periods
	gate            *fence.Gate
	log             hclog.Logger
	ackTerm         uint64 // term of the latest ack; owned by the receive goroutine

	fenced  chan struct{} // signalled when the gate is fenced
	wake    chan struct{} // signalled when there is a report or list to send
	drained chan struct{} // closed when the last worker exits after stopAll or dropAll
	ended   chan struct{} // closed by dropAll; no more reports are sent

	mu            sync.Mutex
	dropped       bool // set by dropAll: no orders are accepted and no workers added
	stopping      bool // graceful shutdown: no orders are accepted
	holdReports   bool // graceful shutdown: the Goodbye is expected to replace the placement reports
	placements    *placement.Table
	barriers      *barrierTracker
	workers       map[session.Pair]*worker
	unreported    map[session.Pair]int // heartbeats for which each dispatcher's progress has been deferred
	listRequested bool                 // the leader has requested the placement list
	session       SessionStatus
}

func newIncarnation(n *Node, reg session.Registered) (*incarnation, error) {
	l := &incarnation{
		node: n, id: reg.Incarnation, cluster: cmp.Or(reg.Cluster, n.cfg.Cluster),
		lease:           time.Duration(reg.LeaseMS) * time.Millisecond,
		heartbeatPeriod: time.Duration(reg.HeartbeatMS) * time.Millisecond,
		log:             n.log.With("incarnation", reg.Incarnation.String()),
		fenced:          make(chan struct{}, 1), wake: make(chan struct{}, 1), drained: make(chan struct{}),
		ended: make(chan struct{}), placements: placement.NewTable(), barriers: newBarrierTracker(),
		workers: make(map[session.Pair]*worker), unreported: make(map[session.Pair]int),
	}
	// The servers' period suits the default lease. A node with a much shorter lease has its own, shorter period.
	if l.heartbeatPeriod <= 0 || l.lease < n.cfg.Timing.TimeoutLease() && n.cfg.Timing.Heartbeat < l.heartbeatPeriod {
		l.heartbeatPeriod = n.cfg.Timing.Heartbeat
	}
	l.timing = n.cfg.Timing
	l.timing.Lease, l.timing.Heartbeat = l.lease, l.heartbeatPeriod
	if reg.TickMS > 0 {
		l.timing.Tick = time.Duration(reg.TickMS) * time.Millisecond
	}
	if err := l.timing.Validate(); err != nil { // the node's and the servers' settings may each be valid, yet incompatible
		return nil, fmt.Errorf("the lease is incompatible with the cluster's heartbeat and tick periods: %w", err)
	}
	gate, err := fence.NewGate(fence.GateConfig{
		Lease:  fence.LeaseConfig{Incarnation: uint64(reg.Incarnation), Lease: l.lease, Class: clock.ClassOf(n.cfg.Clock)},
		Clock:  n.cfg.Clock,
		Timers: n.cfg.Timers,
		OnEdge: l.onGateEdge,
	})
	if err != nil {
		return nil, err
	}
	l.gate = gate
	l.gate.SawTerm(reg.Term)
	return l, nil
}

// onGateEdge is called with the gate's lock held.
func (l *incarnation) onGateEdge(e fence.Edge) {
	l.node.countGateEdge(e)
	if l.node.cfg.Ledger != nil {
		l.node.cfg.Ledger.Gate(e)
	}
	if e.Kind == fence.EdgeFenced {
		signal(l.fenced)
	}
}

// run blocks until the gate is fenced, or until ctx is done and the graceful shutdown has finished, in which case it returns
// true. On return the gate is fenced, orders are rejected and the session is closed.
func (l *incarnation) run(ctx context.Context) (graceful bool) {
	detached := context.WithoutCancel(ctx) // a graceful shutdown still needs the gate and the session
	gateCtx, stopGate := context.WithCancel(detached)
	sessionCtx, stopSession := context.WithCancel(detached)
	var wg sync.WaitGroup
	wg.Go(func() { _ = l.gate.Run(gateCtx) })
	wg.Go(func() { l.sessionLoop(sessionCtx) })

	select {
	case <-l.fenced:
	case <-ctx.Done():
		graceful = l.stopAll()
	}
	if graceful {
		l.gate.Fence(fence.ReasonShutdown)
	}
	l.dropAll()
	stopSession()
	stopGate()
	wg.Wait()
	if graceful {
		l.awaitDrained(l.node.cfg.Limits.StopGrace)
	}
	return graceful
}

// awaitDrained waits briefly for the dropped workers to exit.
func (l *incarnation) awaitDrained(timeout time.Duration) {
	timer := l.node.cfg.Timers.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-l.drained:
	case <-timer.C():
	}
}

// fence ends the incarnation. The first reason wins.
func (l *incarnation) fence(r fence.Reason) { l.gate.Fence(r) }

// stopAll stops every dispatcher and waits up to Limits.StopDeadline. It returns false if the incarnation is fenced
// meanwhile.
//
// The Goodbye releases all placements in one entry, so they are not reported one by one: below feature level 4, the state machine
// counts the report of an unordered stop as a failure. If a sink is slow to return, the other dispatchers are reported after all,
// so that they need not wait for it.
func (l *incarnation) stopAll() bool {
	l.mu.Lock()
	l.stopping, l.holdReports = true, true
	workers := l.sortedWorkers()
	if len(workers) == 0 {
		l.closeDrained()
	}
	l.mu.Unlock()
	l.log.Info("shutting down gracefully", "dispatchers", len(workers))
	for _, w := range workers {
		w.stop()
	}
	deadline := l.node.cfg.Timers.NewTimer(l.node.cfg.Limits.StopDeadline)
	defer deadline.Stop()
	hold := l.node.cfg.Timers.NewTimer(l.node.cfg.Limits.StopGrace * 3 / 2) // most calls return as soon as they are cancelled
	defer hold.Stop()
	for {
		select {
		case <-l.drained:
			return true
		case <-deadline.C():
			return true
		case <-l.fenced:
			return false
		case <-hold.C():
			l.mu.Lock()
			l.holdReports = false
			l.mu.Unlock()
			signal(l.wake)
		}
	}
}

func (l *incarnation) closeDrained() {
	select {
	case <-l.drained:
	default:
		close(l.drained)
	}
}

// dropAll cancels all workers without waiting for them, and prevents new ones.
func (l *incarnation) dropAll() {
	l.mu.Lock()
	l.dropped = true
	close(l.ended)
	workers := l.sortedWorkers()
	if len(workers) == 0 {
		l.closeDrained()
	}
	l.mu.Unlock()
	for _, w := range workers {
		w.drop()
	}
	if len(workers) > 0 {
		l.node.work.Go(l.guardClose)
	}
}

// guardClose aborts the process if a writer is still open Limits.CloseBound after the incarnation ended.
func (l *incarnation) guardClose() {
	timer := l.node.cfg.Timers.NewTimer(l.node.cfg.Limits.CloseBound)
	defer timer.Stop()
	select {
	case <-l.drained:
		return
	case <-timer.C():
	}
	l.mu.Lock()
	workers := l.sortedWorkers()
	l.mu.Unlock()
	for _, w := range workers {
		if w.writerOpen() {
			l.node.abort(w.overdue("the end of incarnation " + l.id.String()))
			return
		}
	}
}

// finalPositions returns the positions for the Goodbye request, and the number of workers that have not exited.
func (l *incarnation) finalPositions() (held []fsm.PlacementPosition, left int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.placements.Positions(), len(l.workers)
}

// sortedWorkers requires l.mu.
func (l *incarnation) sortedWorkers() []*worker {
	out := make([]*worker, 0, len(l.workers))
	for _, w := range l.workers {
		out = append(out, w)
	}
	slices.SortFunc(out, func(x, y *worker) int { return placement.ComparePairs(x.pair, y.pair) })
	return out
}

// applyOrders applies a message of orders, unless it is stale or the incarnation is ending.
func (l *incarnation) applyOrders(o session.Orders) {
	l.gate.SawTerm(o.Term)
	var stops []*worker
	l.mu.Lock()
	accepted := !l.dropped && !l.stopping && l.gate.State().State != fence.Fenced &&
		l.placements.Admit(placement.Version{Term: o.Term, Index: o.Index})
	if accepted {
		for i := range o.Orders {
			if w := l.applyOrder(&o.Orders[i]); w != nil {
				stops = append(stops, w)
			}
		}
		now := l.node.elapsed()
		for i := range o.Barriers {
			l.barriers.applyOrder(&o.Barriers[i], l.placements, now)
		}
		if !o.More {
			l.placements.Applied = placement.Version{Term: o.Term, Index: o.Index}
		}
	}
	l.mu.Unlock()
	for _, w := range stops {
		w.stop()
	}
	if !accepted {
		l.node.count(func(c *Counters) { c.OrdersRefused++ })
		l.log.Debug("orders rejected", "term", o.Term, "index", o.Index, "orders", len(o.Orders))
	}
	signal(l.wake)
}

// applyOrder returns the worker that the caller must stop, if any. l.mu must be held.
func (l *incarnation) applyOrder(o *fsm.Order) *worker {
	p := session.Pair{Dispatcher: o.Dispatcher, Epoch: o.Epoch}
	l.node.observeGeneration(o.Epoch.Generation())
	switch o.Kind {
	case fsm.OrderStart:
		l.start(p, o)
	case fsm.OrderStop:
		if l.placements.Stop(p) {
			return l.workers[p]
		}
	}
	return nil
}

// start launches a worker, unless the placement is already known. l.mu must be held, so that no worker is added after
// dropAll.
func (l *incarnation) start(p session.Pair, o *fsm.Order) {
	if !l.placements.Start(p, &o.Work) {
		return
	}
	table := sinkTableOf(&o.Work)
	if holder, free := l.node.ranges.acquire(table, o.Work.Span, p); !free {
		l.placements.End(p, startFailed(p, ReasonClosing, "range "+o.Work.Span.String()+" of "+table.table.String()+
			" is still held on node "+string(l.node.cfg.Node)+" by dispatcher "+holderName(holder)+
			", whose sink has not returned; place it on another node, or retry after it has closed"))
		return
	}
	w := newWorker(l, p, *o)
	l.workers[p] = w
	l.node.work.Go(w.run)
}

// workerStarted queues the "running" report.
func (l *incarnation) workerStarted(w *worker) {
	l.mu.Lock()
	if !l.dropped && l.workers[w.pair] == w {
		l.placements.Running(w.pair)
	}
	l.mu.Unlock()
	signal(l.wake)
}

// workerExited removes a worker and queues its final report. The worker must no longer be able to reach the sink.
func (l *incarnation) workerExited(w *worker, r fsm.PlacementReport) {
	l.node.ranges.release(w.table(), w.order.Work.Span, w.pair)
	l.mu.Lock()
	delete(l.workers, w.pair)
	delete(l.unreported, w.pair)
	l.barriers.forget(w.pair)
	if l.stopping && r.Reason == "" {
		r.Reason, r.Detail = fsm.EndedByGoodbye, cmp.Or(r.Detail, "planned stop")
	}
	l.placements.End(w.pair, r)
	if (l.stopping || l.dropped) && len(l.workers) == 0 {
		l.closeDrained()
	}
	l.mu.Unlock()
	signal(l.wake)
}

// markProgress schedules a dispatcher's progress for the next heartbeat.
func (l *incarnation) markProgress(p session.Pair) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.unreported[p]; !known && l.workers[p] != nil {
		l.unreported[p] = 0
	}
}

// maxProgress limits the progress entries per heartbeat. maxIdleProgress limits those that only advance a position, so that
// the leader's work does not grow with the number of idle dispatchers. Watermarks do not depend on these entries.
const (
	maxProgress     = 256
	maxIdleProgress = 8
)

// onlyPositionDiffers ignores the age of the state too, which the leader extrapolates.
func onlyPositionDiffers(sent, now session.Progress) bool {
	sent.Position, sent.StateAgeMS = now.Position, max(sent.StateAgeMS, now.StateAgeMS)
	return sent == now
}

// progress selects the entries for the next heartbeat, highest lag first. To prevent starvation, each heartbeat that
// deferred an entry counts as one more second of lag. l.mu must be held.
func (l *incarnation) progress() []session.Progress {
	type ranked struct {
		session.Progress
		rank int64
		idle bool
	}
	all, now := make([]ranked, 0, len(l.unreported)), l.node.elapsed()
	for p, w := range l.workers {
		s := l.progressOf(w, now)
		waited, moved := l.unreported[p]
		if !moved && s.LagMS == w.sent.LagMS && s.Copying == w.sent.Copying && s.StallReason == w.sent.StallReason {
			continue
		}
		l.unreported[p] = waited
		all = append(all, ranked{s, s.LagMS + int64(waited)*time.Second.Milliseconds(), onlyPositionDiffers(w.sent, s)})
	}
	slices.SortFunc(all, func(x, y ranked) int {
		return cmp.Or(cmp.Compare(y.rank, x.rank), cmp.Compare(x.Dispatcher, y.Dispatcher))
	})
	out, idle := make([]session.Progress, 0, min(len(all), maxProgress)), 0
	for i := 0; i < len(all) && len(out) < maxProgress; i++ {
		if all[i].idle {
			idle++
			if idle > maxIdleProgress {
				continue
			}
		}
		out = append(out, all[i].Progress)
		p := session.Pair{Dispatcher: all[i].Dispatcher, Epoch: all[i].Epoch}
		l.workers[p].sent = all[i].Progress
		delete(l.unreported, p)
	}
	for p := range l.unreported {
		l.unreported[p]++
	}
	return out
}

// progressOf requires l.mu.
func (l *incarnation) progressOf(w *worker, now time.Duration) session.Progress {
	s, p := w.status(), w.activity.report(now)
	p.Dispatcher, p.Epoch, p.Position, p.Rows, p.Idle = s.Dispatcher, s.Epoch, s.Position, s.Rows, s.Idle
	p.SplitKey = w.splits.key()
	w.activity.reportGaps(now, &s, &p)
	if bw := l.barriers.waits[w.pair]; bw != nil && bw.rejection != 0 {
		p.StallReason, p.StallDetail, p.StateAgeMS = bw.rejection.String(), rejectionText(bw), w.activity.waitTime(now).Milliseconds()
	}
	return p
}

func holderName(p session.Pair) string {
	return strconv.FormatUint(uint64(p.Dispatcher), 10) + " under epoch " + p.Epoch.String()
}

// signal does a non-blocking send on a channel of capacity one.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

package leader

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
)

// admit returns the reason to reject a session, or nil. A fenced incarnation is admitted, because its "stopped" reports are
// still useful.
func (r *leaderTerm) admit(hello session.Hello) *session.Close {
	view := r.fresh()
	meta := view.Meta()
	var c session.Close
	switch {
	case meta.Term != r.term:
		c = notLeader(r.cfg.LeaderAddress())
	case hello.Cluster != meta.Cluster:
		c = wrongCluster(hello.Cluster, meta.Cluster)
	case hello.Protocol != session.Protocol:
		c = unknownProtocol(hello.Protocol)
	case hello.Incarnation.Generation() > meta.Generation:
		c = generationTooOld(hello.Incarnation.Generation(), meta.Generation)
	case hello.Incarnation > meta.LastIncarnation:
		c = staleServer("incarnation", hello.Incarnation, meta.LastIncarnation)
	default:
		node, known := view.Node(hello.Node)
		if known && node.Incarnation == hello.Incarnation && !ended(node.Status) {
			return nil
		}
		c = staleIncarnation(hello, node, known)
	}
	return &c
}

// serve runs a session that addSession has registered.
func (r *leaderTerm) serve(ctx context.Context, k *nodeSession) error {
	ctx, cancel := context.WithCancel(ctx)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer cancel()
	defer close(k.done)
	workers.Go(func() { r.reportLoop(ctx, k) })
	// These goroutines may block until the caller aborts the stream, so serve cannot wait for them to exit.
	read, wrote := make(chan error, 1), make(chan error, 1)
	go func() { read <- r.read(k) }()
	go func() { wrote <- k.write() }()
	select {
	case err := <-read:
		return err
	case err := <-wrote:
		return err
	case <-k.closing:
	case <-ctx.Done():
		if errors.Is(context.Cause(ctx), session.ErrTermEnded) {
			k.close(notLeader(r.cfg.LeaderAddress()))
		} else {
			k.close(serverStopping())
		}
	}
	cancel() // stop proposing reports while the Close is being sent
	t := r.cfg.Timers.NewTimer(closeWithin)
	defer t.Stop()
	select {
	case err := <-wrote:
		return err
	case <-t.C():
		return fmt.Errorf("close session of node %s: timed out sending the close message", k.hello.Node)
	}
}

// read handles the node's messages until the stream fails or the session ends.
func (r *leaderTerm) read(k *nodeSession) error {
	for {
		msg, err := k.stream.Recv()
		if err != nil {
			return fmt.Errorf("session of node %s: %w", k.hello.Node, err)
		}
		select {
		case <-k.closing:
			return nil
		case <-k.done:
			return nil
		default:
			r.handle(k, msg)
		}
	}
}

func (r *leaderTerm) handle(k *nodeSession, msg session.FromNode) {
	switch {
	case msg.Heartbeat != nil:
		r.heartbeat(k, msg.Heartbeat)
	case msg.Report != nil:
		k.enqueueReports(r.storable(msg.Report, k.inc))
	case msg.Barrier != nil:
		k.enqueueBarriers(*msg.Barrier)
	case msg.List != nil:
		r.handleList(k, msg.List.Pairs)
	}
}

// heartbeat handles a heartbeat. It must not block, because the node's lease depends on it.
func (r *leaderTerm) heartbeat(k *nodeSession, hb *session.Heartbeat) {
	at := r.cfg.Clock.Now()
	view := r.recent()
	if r.closeIfServerStale(k, view, hb) {
		return
	}
	node, ok := view.NodeOf(k.inc)
	if !ok || ended(node.Status) {
		r.kick() // reconcile closes the session
		return
	}
	k.peer.isWorker.Store(node.Group != "")
	k.peer.lease.Store(int64(leaseOf(node)))
	setEqual := hb.SetHash == view.Load(k.inc).SetHash
	empty := node.Draining && hb.Dispatchers == 0 && view.DrainLeft(node) == 0 && r.ordersApplied(k, hb)
	// Record the progress before the heartbeat, which makes the node count as reachable. Health could otherwise be evaluated in
	// between, and find a reachable node that has reported no stall.
	k.peer.recordProgress(view, hb.Progress, at)
	r.health.countTroubles(hb.Progress)
	r.cursors.add(view, k.inc, hb.Progress)
	if hb.Leaving && node.Group != "" {
		r.followHandover(k.peer, view, &node, at)
	}
	if hb.Traffic != nil && node.Group != "" {
		k.peer.traffic.Store(hb.Traffic)
		r.outliers.follow(node.Group)
	}
	k.peer.watchers.Store(hb.Watchers)
	r.noteReturn(k.peer, &node, hb, at)
	if isMoreTrusted := k.peer.recordHeartbeat(hb, at, setEqual, empty); isMoreTrusted && node.Group != "" {
		r.suggestPlan()
	}
	if empty && node.DrainedAt == 0 {
		signal(r.drainDue)
	}
	if node.Status == fsm.NodeStatusLive {
		heard := r.tracker.RecordHeartbeat(fence.Heartbeat{
			Incarnation: uint64(k.inc), Seq: hb.Seq, Open: hb.GateOpen, Done: hb.OrdersIndex, Due: k.due(), Lease: leaseOf(node),
		}, at)
		if heard == fence.HeartbeatSilenced {
			r.counters.silenced.Add(1)
		}
	}
	r.checkSet(k, view, setEqual, at)
}

// ordersApplied reports whether the heartbeat confirms every order sent on this session.
func (r *leaderTerm) ordersApplied(k *nodeSession, hb *session.Heartbeat) bool {
	index := hb.OrdersIndex
	if hb.OrdersTerm != r.term {
		index = 0
	}
	return k.ordersApplied(index)
}

// closeIfServerStale closes the session if the node has seen a generation, epoch or order that this server has not issued. The
// given view may merely be a little old, so a suspicion is confirmed against the latest one.
func (r *leaderTerm) closeIfServerStale(k *nodeSession, view *fsm.View, hb *session.Heartbeat) bool {
	generation, epoch := hb.HighestGeneration, fsm.Epoch(0)
	for i := range hb.Progress {
		epoch = max(epoch, hb.Progress[i].Epoch)
	}
	meta := view.Meta()
	if generation <= meta.Generation && epoch <= meta.LastEpoch && !hasLaterOrders(hb, meta) {
		return false
	}
	meta = r.fresh().Meta()
	switch {
	case generation > meta.Generation:
		k.close(generationTooOld(generation, meta.Generation))
	case epoch > meta.LastEpoch:
		k.close(staleServer("epoch", epoch, meta.LastEpoch))
	case hasLaterOrders(hb, meta):
		k.close(staleOrders(hb, meta))
	default:
		return false
	}
	return true
}

package leader

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// The placements of a silent node may be reassigned only when its lease has certainly ended. For each incarnation, the leader
// measures the time since its last renewal. When that exceeds the lease, allowing for the drift of both clocks, the leader
// proposes ExpireNode. From then on only a tick can renew the lease. The command names the incarnation's last tick, so it is
// rejected if another one has come first.
//
// Expiring a node later is always safe, and the leader does so if it could not hear the node (grace.go). It does not matter how
// many nodes are due: none of them may work any longer, so waiting would protect nothing. failsafe.go has the exception.

// expiryLoop expires incarnations whose lease must have ended even under worst-case clock drift.
func (r *leaderTerm) expiryLoop(ctx context.Context) error {
	return r.every(ctx, r.cfg.Timing.Tick, r.expire)
}

func (r *leaderTerm) expire(ctx context.Context) error {
	view := r.fresh()
	if !r.owns(view) {
		return nil
	}
	now := r.cfg.Clock.Now()
	r.listen(now) // after a pause, this loop may be the first to run
	if r.leasesLast.covers(view, now) || !r.expiryScans.begin(r.cfg.Clock, view, maxExpiryRest) {
		return nil
	}
	nodes := leased(view)
	r.noteLeases(nodes)
	due := r.tracker.Due(now, nodes)
	r.listening.noteDue(due)
	due = r.spareFailsafeWorkers(view, due, now)
	r.leasesLast = r.leaseHorizon(view, nodes, now)
	r.expiryScans.end(r.cfg.Clock, view)
	due = slices.DeleteFunc(due, func(e fence.Expirable) bool { return r.graceLeft(now, e.Incarnation, e.ExpectTick, e.Fenced) > 0 })
	for batch := range slices.Chunk(due, perProposal) {
		r.proposeExpiries(ctx, view, batch)
	}
	return nil
}

// leaseHorizon is a time before which no lease can end, unless another node registers. A large fleet is not scanned until then.
type leaseHorizon struct {
	from   clock.Reading
	lasts  time.Duration
	newest fsm.Incarnation
}

func (h leaseHorizon) covers(view *fsm.View, now clock.Reading) bool {
	return h.lasts > 0 && h.newest == view.Meta().LastIncarnation && clock.MaxElapsed(h.from, now) < h.lasts
}

func (r *leaderTerm) leaseHorizon(view *fsm.View, nodes []fence.Node, now clock.Reading) leaseHorizon {
	if len(nodes) < manyNodes {
		return leaseHorizon{}
	}
	h := leaseHorizon{from: now, lasts: fence.MaxLease, newest: view.Meta().LastIncarnation}
	for _, n := range nodes {
		h.lasts = min(h.lasts, n.Lease-r.tracker.Silence(n, now))
	}
	return h
}

// leased returns the incarnations that can hold a lease.
func leased(view *fsm.View) []fence.Node {
	nodes := make([]fence.Node, 0, view.ActiveNodeCount())
	for n := range view.Nodes() {
		if !ended(n.Status) {
			nodes = append(nodes, leaseHolder(n))
		}
	}
	return nodes
}

func leaseHolder(n fsm.Node) fence.Node {
	return fence.Node{
		Incarnation: uint64(n.Incarnation), LastTick: n.LastTick, Lease: leaseOf(n),
		Class: clock.Class(n.ClockClass), Fenced: n.Status == fsm.NodeStatusFenced,
	}
}

func leaseOf(n fsm.Node) time.Duration { return time.Duration(n.LeaseMS) * time.Millisecond }

// ended reports whether an incarnation can never hold a lease again.
func ended(s fsm.NodeStatus) bool { return s != fsm.NodeStatusLive && s != fsm.NodeStatusFenced }

func (r *leaderTerm) proposeExpiries(ctx context.Context, view *fsm.View, batch []fence.Expirable) {
	commands := make([]fsm.Command, 0, len(batch))
	silent, margins := make([]time.Duration, 0, len(batch)), make([]time.Duration, 0, len(batch))
	for _, e := range batch {
		n, ok := view.NodeOf(fsm.Incarnation(e.Incarnation))
		if !ok {
			continue
		}
		commands = append(commands, &fsm.ExpireNode{Node: n.Name, Incarnation: n.Incarnation, ExpectTick: e.ExpectTick})
		silent, margins = append(silent, e.Silent), append(margins, e.Silent-leaseOf(n))
	}
	if len(commands) == 0 {
		return
	}
	verdicts, err := r.propose(ctx, byLeader, commands...)
	if err != nil || len(verdicts) != len(commands) {
		r.log.Debug("expiry not applied; will retry", "error", err)
		return
	}
	for i, v := range verdicts {
		if !v.OK() {
			r.counters.expiriesRefused.Add(1)
			continue
		}
		r.counters.expired(margins[i])
		r.log.Info("node expired", "node", v.Facts.Node, "incarnation", v.Facts.Incarnation, "silent", silent[i], "index", v.Index)
	}
	r.kick()
	r.requestPlan() // with a short lease, the scheduler's period would be a large part of a failover
}

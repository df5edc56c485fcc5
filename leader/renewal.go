package leader

import (
	"context"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Once a tick has enrolled an incarnation (tick.go), the leader renews its lease as it serves a linearizable read: it has a
// quorum confirm its term after the heartbeat has arrived. That writes nothing, so an idle cluster spares its disks, and a
// stalled disk costs no node its lease. The renewals have a loop of their own so that they never wait behind a tick.

func (r *leaderTerm) renewalLoop(ctx context.Context) error {
	return r.every(ctx, r.cfg.Timing.Tick, r.renew)
}

// renew acknowledges the heartbeats that enrolled incarnations have sent so far.
func (r *leaderTerm) renew(ctx context.Context) error {
	now := r.cfg.Clock.Now() // before the capture, because acks carry the time between captures
	batch := r.tracker.CaptureEnrolled()
	incarnations := batch.Incarnations()
	if len(incarnations) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.commitTimeout())
	defer cancel()
	if err := r.cfg.Confirm(ctx, r.term); err != nil {
		r.quorumInDoubt.Store(true)
		r.log.Debug("no quorum has confirmed the term, so heartbeats are not acknowledged", "error", err)
		return nil
	}
	view := r.fresh()
	rejected := slices.DeleteFunc(incarnations, func(inc uint64) bool {
		n, known := view.NodeOf(fsm.Incarnation(inc))
		return known && n.Status == fsm.NodeStatusLive
	})
	r.counters.refusedNames.Add(uint64(len(rejected)))
	r.release(r.tracker.Release(batch, view.Meta().Term, rejected, now), view.Meta().Index, now)
	return nil
}

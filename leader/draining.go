package leader

import (
	"context"

	"github.com/weir-project/weir/fsm"
)

// drainLoop confirms a drain once the state has no placements on the node, and a later heartbeat shows that the node has no
// dispatchers and has applied all its orders.
func (r *leaderTerm) drainLoop(ctx context.Context) error {
	var scans scanLimiter
	return r.everyOrWhen(ctx, drainsEvery, r.drainDue, func(ctx context.Context) error {
		view := r.fresh()
		if !r.owns(view) || !scans.begin(r.cfg.Clock, view, maxPlanRest) {
			return nil
		}
		drained := r.drainedNodes(view)
		scans.end(r.cfg.Clock, view)
		for _, n := range drained {
			r.confirmDrain(ctx, n)
		}
		return nil
	})
}

func (r *leaderTerm) drainedNodes(view *fsm.View) (drained []fsm.Node) {
	for n := range view.Nodes() {
		if !n.Draining || n.DrainedAt != 0 || n.Status != fsm.NodeStatusLive || view.DrainLeft(n) > 0 {
			continue
		}
		if c := r.peer(n.Incarnation); c != nil {
			if empty, _ := c.drainState(); empty {
				drained = append(drained, n)
			}
		}
	}
	return drained
}

func (r *leaderTerm) confirmDrain(ctx context.Context, n fsm.Node) {
	verdicts, err := r.propose(ctx, byLeader, &fsm.ConfirmDrain{Node: n.Name, Incarnation: n.Incarnation})
	switch {
	case err != nil || len(verdicts) != 1:
		r.log.Debug("drain confirmation not applied; will retry", "node", n.Name, "error", err)
	case !verdicts[0].OK():
		r.log.Debug("drain confirmation rejected", "node", n.Name, "reason", verdicts[0].Reason)
	default:
		r.counters.drained.Add(1)
		r.log.Info("node drained", "node", n.Name, "incarnation", n.Incarnation, "index", verdicts[0].Index)
	}
}

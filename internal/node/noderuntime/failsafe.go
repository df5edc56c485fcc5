package noderuntime

import (
	"context"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
)

// InFailsafe reports whether the lease has lapsed less than the granted failsafe limit ago, and the incarnation has not ended.
func (inc *Incarnation) InFailsafe() bool {
	return inc.Gate.State().Reason == fence.ReasonLapsed && inc.Gate.Left(inc.node.Now())+inc.Failsafe > 0
}

// reportStopped says goodbye for an expired incarnation once its runners have returned. The cluster otherwise has to assume that they
// continue in failsafe mode, so a failure only prolongs a warning.
func (n *Node) reportStopped(ctx context.Context, inc *Incarnation) {
	select {
	case <-inc.drained:
	case <-ctx.Done():
		return
	}
	call, cancel := context.WithTimeout(ctx, n.cfg.Limits.GoodbyeTimeout)
	defer cancel()
	if err := n.cfg.Dialer.Goodbye(call, fsm.Goodbye{Node: n.cfg.Node, Incarnation: inc.ID}); err != nil {
		inc.Log.Debug("the goodbye of an expired incarnation was not accepted", "error", err)
	}
}

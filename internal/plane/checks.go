package plane

import (
	"cmp"
	"context"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader"
)

// taskChecker runs the leader's checks as tasks of the API server.
type taskChecker struct{ plane *Plane }

// CanCheck implements leader.Checker.
func (c taskChecker) CanCheck(inc fsm.Incarnation) bool {
	return c.plane.API.ChecksAccess(inc)
}

// Check implements leader.Checker.
func (c taskChecker) Check(ctx context.Context, node fsm.Node, feed fsm.Changefeed) (leader.CheckResult, error) {
	result, err := c.plane.API.CheckAccess(ctx, node, feed)
	out := leader.CheckResult{HasSinkFile: result.GetHasSinkFile()}
	if failure := result.GetFailure(); failure != nil {
		out.Failure = cmp.Or(failure.GetDetail(), failure.GetReason(), "the node gave no reason")
	}
	return out, err
}

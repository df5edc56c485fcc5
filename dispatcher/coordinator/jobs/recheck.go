package jobs

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/coordinator/planning"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// errOutdated makes a job plan its request again. The caller sees it only after maxPlans attempts.
var errOutdated = &apierror.Error{
	Kind:     apierror.NotReady,
	Text:     "other changefeeds changed while the request was checked",
	NextStep: "send it again",
}

// takeTurn must precede the proposal of a checked request. It returns errOutdated if other changefeeds have changed in a way
// that matters to the check. Otherwise the caller has the turn until it calls endTurn, after its proposal.
//
// Without turns, two requests could each be checked without the other, and together close a cycle of changefeeds or take more
// slots than a source has.
func (m *Manager) takeTurn(ctx context.Context, plan *planning.Plan) (endTurn func(), err error) {
	if plan.Check.GetPreflight() == nil || !fsm.HasSlot(plan.Check.GetSource()) {
		return func() {}, nil
	}
	select {
	case m.checkedTurn <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	endTurn = func() { <-m.checkedTurn }
	view, err := m.host.Read(ctx)
	if err == nil && planning.Outdated(plan.Check, otherChangefeeds(view, plan.Target.Changefeed)) {
		err = errOutdated
	}
	if err != nil {
		endTurn()
		return nil, err
	}
	return endTurn, nil
}

// checkSameEnds fails if the changefeed no longer has the source and the sink that its plan was made for.
func (m *Manager) checkSameEnds(ctx context.Context, plan *planning.Plan) error {
	view, err := m.host.LeaderView()
	if err != nil {
		return err
	}
	// If the changefeed is gone, the state machine rejects the command.
	now, err := planning.TargetOf(ctx, catalog{view}, plan.Given)
	if err == nil && (now.Source != plan.Target.Source || now.Sink != plan.Target.Sink) {
		return &apierror.Error{
			Kind:     apierror.NotReady,
			Text:     "the changefeed's source or sink changed while the request was planned",
			NextStep: "send it again",
		}
	}
	return nil
}

// overtaken reports whether a verdict rejects a start position that an agent chose, not the caller.
func overtaken(req commands.Request, v fsm.Verdict) bool {
	add, ok := req.(*weirv1.AddTablesRequest)
	return ok && v.Reason == fsm.StartTooOld && nodewire.IsZeroPosition(add.GetStart())
}

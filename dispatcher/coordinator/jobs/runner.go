package jobs

import (
	"context"
	"errors"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/coordinator/planning"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// agentRunner is the leader's planning.Runner. It gives the tasks of one plan to agents.
type agentRunner struct {
	manager *Manager
	// view is the state with which planning began.
	view *fsm.View

	// CreateSlot sets these: it locks the changefeed's name, and then reserves that name in the state.
	name     string
	unlock   func()
	reserved fsm.ChangefeedID
}

// Check implements planning.Runner.
func (r *agentRunner) Check(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error) {
	return r.manager.tasks.Run(ctx, task)
}

// CreateSlot implements planning.Runner. It first commits a reservation, which is a changefeed with the status creating. If this
// leader fails from then on, the next one finds the reservation and drops the slot.
func (r *agentRunner) CreateSlot(ctx context.Context, plan *planning.Plan, task *weirv1.Task) (*weirv1.TaskResult, error) {
	m := r.manager
	r.name = plan.Target.Changefeed
	r.unlock = m.lockSlot(r.name)
	// An attempt at an earlier leader may have left a reservation. If it cannot be cleaned up, the new one is rejected.
	_ = m.cleanUp(ctx, r.name)
	reservation, err := r.reserve(ctx, plan)
	if err != nil {
		return nil, err
	}
	r.reserved = reservation.Facts.ChangefeedID
	if _, err := m.host.Read(ctx); err != nil { // the task's precondition must see the reservation
		return nil, err
	}
	result, err := m.tasks.RunIf(ctx, task, hasStatus(r.reserved, fsm.ChangefeedIsCreating))
	if errors.Is(err, taskboard.ErrObsolete) {
		return nil, apierror.RejectedAt(fsm.ChangefeedRemoving, reservation.Facts, reservation.Index)
	}
	if err != nil {
		return nil, err
	}
	m.plugins.Store(r.reserved, result.GetPlugin())
	return result, checkStart(result)
}

func (r *agentRunner) reserve(ctx context.Context, plan *planning.Plan) (fsm.Verdict, error) {
	command, err := commands.Of(r.view, plan.Resolved)
	create, ok := command.(*fsm.CreateChangefeed)
	if !ok {
		return fsm.Verdict{}, err
	}
	endTurn, err := r.manager.takeTurn(ctx, plan)
	if err != nil {
		return fsm.Verdict{}, err
	}
	defer endTurn()
	// The reservation has no request id, because it is not the request's verdict.
	return r.manager.host.Propose(ctx, &weirv1.RequestHeader{By: plan.Given.GetHeader().GetBy()}, &fsm.ReserveChangefeed{Create: *create})
}

// release ends a reservation that was not committed, so that the caller finds the name free after a rejection. If that fails,
// the sweep takes over.
func (r *agentRunner) release(ctx context.Context) {
	if r.reserved != 0 {
		_ = r.manager.cleanUp(ctx, r.name)
	}
	if r.unlock != nil {
		r.unlock()
	}
}

// Publish implements planning.Runner.
func (r *agentRunner) Publish(ctx context.Context, plan *planning.Plan, task *weirv1.Task) (*weirv1.TaskResult, error) {
	m := r.manager
	command, err := commands.Of(r.view, plan.Resolved)
	if err != nil {
		return nil, err
	}
	view, err := m.host.LeaderView()
	if err != nil {
		return nil, err
	}
	// A start position that is too old is no obstacle, because the task returns a new one.
	if v := m.host.DryRun(view, m.host.DerivedProposal(plan.Given, command)); !v.OK() && !overtaken(plan.Given, v) {
		return nil, &apierror.RejectedError{Verdict: v}
	}
	result, err := m.tasks.Run(ctx, task)
	if err != nil {
		return nil, err
	}
	return result, checkStart(result)
}

// checkStart keeps an agent's invalid position from being reported as the caller's mistake.
func checkStart(result *weirv1.TaskResult) error {
	if _, err := nodewire.ToPosition(result.GetStart()); err != nil {
		return &apierror.Error{Kind: apierror.Internal, Err: err}
	}
	return nil
}

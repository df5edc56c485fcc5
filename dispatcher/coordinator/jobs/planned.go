package jobs

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/coordinator/planning"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/host"
)

// maxPlans bounds how often one job plans its request.
const maxPlans = 8

// runPlanned plans a request and commits its command. The state keeps changing while an agent works, so the request is planned
// again if another changefeed has outdated its check, or if the watermark has passed the start position that the agent chose.
func (m *Manager) runPlanned(ctx context.Context, view *fsm.View, req commands.Request) (verdict fsm.Verdict, err error) {
	for range maxPlans {
		view, err = m.awaitStop(ctx, view, req)
		if err != nil {
			return verdict, err
		}
		verdict, err = m.planAndCommit(ctx, view, req)
		e, rejected := errors.AsType[*apierror.RejectedError](err)
		switch {
		case errors.Is(err, errOutdated):
			view = nil
		case !rejected || !overtaken(req, e.Verdict):
			return verdict, err
		}
	}
	return verdict, err
}

// awaitStop returns the view to plan with, which is the current one if view is nil. A new sink is compared with the dispatchers'
// final positions. For a request that names one, awaitStop therefore waits briefly until a changefeed that was just paused has
// stopped. It does the same before a slot is replaced.
func (m *Manager) awaitStop(ctx context.Context, view *fsm.View, req commands.Request) (_ *fsm.View, err error) {
	var stopping string
	if update, _ := req.(*weirv1.UpdateChangefeedRequest); update.GetSink() != "" {
		stopping = update.GetName()
	}
	if resume, _ := req.(*weirv1.ResumeChangefeedRequest); resume.GetRecopy() {
		stopping = resume.GetName()
	}
	for waited := time.Duration(0); ; waited += host.PollPeriod {
		if view == nil {
			view, err = m.host.Read(ctx)
			if err != nil {
				return nil, err
			}
		}
		if stopping == "" || waited >= stopWait || m.tryUpdate(view, stopping).Reason != fsm.ChangefeedStopping {
			return view, nil
		}
		if err := m.host.Sleep(ctx, host.PollPeriod); err != nil {
			return nil, err
		}
		view = nil
	}
}

// planAndCommit is one attempt of runPlanned.
func (m *Manager) planAndCommit(ctx context.Context, view *fsm.View, req commands.Request) (fsm.Verdict, error) {
	if resume, _ := req.(*weirv1.ResumeChangefeedRequest); resume.GetRecopy() {
		return m.recopy(ctx, resume)
	}
	runner := &agentRunner{manager: m, view: view}
	defer runner.release(ctx)
	plan, err := m.resolve(ctx, runner, req)
	if err != nil {
		return fsm.Verdict{}, err
	}
	if err := plan.Prepare(ctx, runner); err != nil {
		return fsm.Verdict{}, err
	}
	command, err := commands.Of(view, plan.Resolved)
	if err != nil {
		return fsm.Verdict{}, err
	}
	if create, ok := command.(*fsm.CreateChangefeed); ok && runner.reserved != 0 {
		// The reservation has been checked against the other changefeeds, and they have been checked against it since.
		command = &fsm.CommitChangefeed{ID: runner.reserved, Create: *create}
	} else {
		endTurn, err := m.takeTurn(ctx, plan)
		if err != nil {
			return fsm.Verdict{}, err
		}
		defer endTurn()
		if err := m.checkSameEnds(ctx, plan); err != nil {
			return fsm.Verdict{}, err
		}
	}
	m.storeWarnings(ctx, req, plan.Warnings)
	return m.commit(ctx, req, command)
}

// resolve validates a request, and has an agent check and resolve a copy of it.
func (m *Manager) resolve(ctx context.Context, runner *agentRunner, req commands.Request) (*planning.Plan, error) {
	if _, split := req.(*weirv1.AdmitOperatorRequest); !split { // a split has no command until its keys are resolved
		if _, err := commands.Of(runner.view, req); err != nil {
			return nil, err
		}
	}
	target, err := m.targetToCheck(ctx, runner.view, req)
	if err != nil {
		return nil, err
	}
	plan, err := planning.Resolve(ctx, runner, proto.CloneOf(req), target)
	if err != nil {
		return nil, err
	}
	if size := proto.Size(plan.Resolved); size > m.maxCommand {
		return nil, &apierror.Error{Kind: apierror.TooLarge, Have: uint64(size), Want: uint64(m.maxCommand)}
	}
	return plan, nil
}

// resolvedCommand returns the command of a dry run, for which no slot is created and no table is published.
func (m *Manager) resolvedCommand(ctx context.Context, view *fsm.View, req commands.Request) (fsm.Command, error) {
	plan, err := m.resolve(ctx, &agentRunner{manager: m, view: view}, req)
	if err != nil {
		return nil, err
	}
	return commands.Of(view, plan.Resolved)
}

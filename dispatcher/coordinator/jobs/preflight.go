package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/coordinator/planning"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// CheckExisting returns the problems that an agent finds at a changefeed's source and sink.
func (m *Manager) CheckExisting(ctx context.Context, view *fsm.View, name string) ([]*weirv1.Problem, error) {
	feed, err := commands.ChangefeedNamed(view, name)
	if err != nil {
		return nil, err
	}
	target := targetOfFeed(view, feed)
	target.Preflight = m.preflightOf(view, name)
	_, problems, err := m.runCheck(ctx, planning.CheckTask(nil, target))
	return problems, err
}

// CheckNew returns the problems of the changefeed that a request would create: the state machine's rejection, if any, and
// what an agent finds.
func (m *Manager) CheckNew(ctx context.Context, view *fsm.View, req *weirv1.CreateChangefeedRequest) ([]*weirv1.Problem, error) {
	req = proto.CloneOf(req)
	req.Name = cmp.Or(req.GetName(), planning.Unnamed)
	if _, err := commands.Of(view, req); err != nil {
		return nil, err
	}
	target := planning.Target{Cluster: view.Meta().Cluster, Changefeed: req.GetName(), Preflight: m.preflightOf(view, req.GetName())}
	result, problems, err := m.runCheck(ctx, planning.CheckTask(req, target))
	if err != nil {
		return nil, err
	}
	req.Tables = result.GetTables()
	command, err := commands.Of(view, req)
	if err != nil {
		return nil, err
	}
	if v := m.host.DryRun(view, m.host.Proposal(nil, "", command)); !v.OK() {
		problems = slices.Insert(problems, 0, planning.VerdictProblem(v))
	}
	return problems, nil
}

// runCheck runs a check, and returns its problems whether they are warnings or errors. If there are errors, the result is
// nil.
func (m *Manager) runCheck(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, []*weirv1.Problem, error) {
	result, err := m.tasks.Run(ctx, task)
	if e, ok := errors.AsType[*apierror.TaskError](err); ok && len(e.Failure.GetProblems()) > 0 {
		return nil, e.Failure.GetProblems(), nil
	}
	return result, result.GetWarnings(), err
}

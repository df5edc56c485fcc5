package jobs

import (
	"context"
	"errors"

	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// immediateVerdict returns the verdict of a request that needs no work: its cached one, or a rejection of its id or its
// timestamp. It finds those with the dry run of a command that changes nothing.
func (m *Manager) immediateVerdict(view *fsm.View, req commands.Request) (fsm.Verdict, bool) {
	v := m.host.DryRun(view, m.host.DerivedProposal(req, &fsm.RecordVerdict{Reason: fsm.Accepted}))
	if v.Reason == fsm.RequestTooOld && req.GetHeader().GetRequestTimeMs() == 0 {
		return fsm.Verdict{}, false // the timestamp is this server's, and ProposeAll will wait for a valid one
	}
	v.Index = min(v.Index, view.Meta().Index)
	return v, v.Replayed || !v.OK()
}

// commit proposes a command under the request's id. It returns a *RejectedError only if the verdict was not stored, so that the
// request is still undecided; see fsm.Proposal.MayReplan.
func (m *Manager) commit(ctx context.Context, req commands.Request, command fsm.Command) (fsm.Verdict, error) {
	p := m.host.DerivedProposal(req, command)
	verdicts, err := m.host.ProposeAll(ctx, p)
	if err != nil {
		return fsm.Verdict{}, err
	}
	if p.MayReplan(verdicts[0]) {
		return verdicts[0], &apierror.RejectedError{Verdict: verdicts[0]}
	}
	return verdicts[0], nil
}

// recordOf returns the command that stores a definite rejection, and nil for any other error. The lack of an agent is not
// stored, so that the caller can plan the request itself and send it under the same id. Nor is a changed state, which stays changed.
func recordOf(err error) *fsm.RecordVerdict {
	if e, ok := errors.AsType[*apierror.TaskError](err); ok && e.Failure.GetReason() != taskreason.NoAgent {
		return e.Record()
	}
	if e, ok := errors.AsType[*apierror.RejectedError](err); ok && e.Verdict.Reason != fsm.StaleTerm && e.Verdict.Reason != fsm.StateChanged {
		return &fsm.RecordVerdict{Reason: e.Verdict.Reason, Facts: e.Verdict.Facts}
	}
	return nil
}

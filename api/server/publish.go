package server

import (
	"context"
	"errors"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/planning"
	"github.com/weir-project/weir/internal/position"
)

// needsAgent reports whether a request is decided by a job. That includes a request without planning if its source and sink
// are checked, or if its tables may have to be published: only the source knows whether the changefeed reads pgoutput.
func (s *Server) needsAgent(view *fsm.View, req mutation) bool {
	switch req.(type) {
	case *weirv1.CreateChangefeedRequest, *weirv1.UpdateChangefeedRequest, *weirv1.AddTablesRequest:
		if planning.Needed(req) {
			return true
		}
	default:
		return planning.Needed(req)
	}
	if _, repeated := view.Request(fsm.RequestID(req.GetHeader().GetRequestId())); repeated {
		v, _ := s.immediateVerdict(view, req) // a job stores its verdict under another fingerprint than a plain proposal
		return v.Replayed
	}
	target, err := targetOf(view, req)
	if err != nil || view.Meta().Level < fsm.Level3 {
		return false
	}
	if _, creates := req.(*weirv1.CreateChangefeedRequest); creates {
		target.Exists = false // a retry must take the same path as its first attempt, which may just have created the changefeed
	}
	add, adds := req.(*weirv1.AddTablesRequest)
	return planning.UnvalidatedTask(req, target) != nil || (adds && planning.PrepareTask(target, add, add) != nil)
}

// prepareTables has an agent publish the tables that a command adds, and updates its start position. It changes nothing
// at the source for a command that would be rejected.
func (s *Server) prepareTables(ctx context.Context, view *fsm.View, req, resolved mutation, add *fsm.AddTables) error {
	given, _ := req.(*weirv1.AddTablesRequest)
	planned, _ := resolved.(*weirv1.AddTablesRequest)
	target, err := targetOf(view, req)
	task := planning.PrepareTask(target, given, planned)
	if err != nil || task == nil {
		return err
	}
	view, err = s.leaderView()
	if err != nil {
		return err
	}
	if v := s.dryRun(view, s.stampedAt(view, s.jobProposal(req, add))); !v.OK() && !overtaken(req, v) {
		return &RejectedError{Verdict: v}
	}
	result, err := s.runTask(ctx, task)
	if e, ok := errors.AsType[*taskError](err); ok && e.failure.GetReason() == planning.ReasonNoAgent && !planning.Needed(req) {
		return nil // such a request has never needed an agent
	}
	if err != nil || result.GetStart() == nil {
		return err
	}
	add.Start, err = position.Decode(result.GetStart())
	if err != nil {
		return &Error{Kind: Internal, Err: err}
	}
	return nil
}

package server

import (
	"context"
	"errors"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// mutate decides a request that changes something, and returns a rejection as an error. Most requests are complete: they are
// converted to a command and proposed. The others become jobs, which propose once an agent has done its part.
func (s *Server) mutate(ctx context.Context, req mutation) (fsm.Verdict, error) {
	if needsShardsTurn(ctx, req) {
		return s.mutateInTurn(ctx, req)
	}
	view, err := s.host.LocalView()
	if err != nil {
		return fsm.Verdict{}, err
	}
	return s.mutateAt(ctx, view, req)
}

func (s *Server) mutateAt(ctx context.Context, view *fsm.View, req mutation) (fsm.Verdict, error) {
	if commands.NeedsAgent(view, req) {
		return s.coordinator.Jobs().Decide(ctx, req)
	}
	if first, retry := commands.CachedVerdict(view, req); retry {
		return first, s.host.Rejection(first)
	}
	command, err := commandOf(ctx, view, req)
	if err != nil {
		return fsm.Verdict{}, err
	}
	return s.host.Propose(ctx, req.GetHeader(), command)
}

// commandOf converts a request. The conversion can reject it, for example for an unknown changefeed. If the caller's fingerprint
// identifies the request, the result is then a command that stores this rejection for retries.
func commandOf(ctx context.Context, view *fsm.View, req mutation) (fsm.Command, error) {
	command, err := commands.Of(view, req)
	if v, exceeds := exceedsTeamQuota(ctx, view, req, command); err == nil && exceeds {
		err = &apierror.RejectedError{Verdict: v}
	}
	if e, rejected := errors.AsType[*apierror.RejectedError](err); rejected {
		if _, applies := commands.CallerFingerprint(view, req.GetHeader(), req.GetHeader().GetRequestId()); applies {
			return &fsm.RecordVerdict{Reason: e.Verdict.Reason, Facts: e.Verdict.Facts}, nil
		}
	}
	return command, err
}

// verdictHeader returns the response header for a verdict.
func (s *Server) verdictHeader(v fsm.Verdict) *weirv1.ResponseHeader {
	h := &weirv1.ResponseHeader{Index: v.Index, Server: string(s.config.ID), Replayed: v.Replayed}
	if view, ok := s.host.AppliedView(); ok {
		m := view.Meta()
		h.Term, h.LogTimeMs = m.Term, view.RequestTimeMS()
	}
	return h
}

// mutateMerged decides a request whose command takes the values that the request leaves alone from the current state.
func (s *Server) mutateMerged(ctx context.Context, req mutation) (fsm.Verdict, error) {
	s.merging.Lock()
	defer s.merging.Unlock()
	view, err := s.replica.Read(ctx)
	if err != nil {
		return fsm.Verdict{}, err
	}
	command, err := commands.Of(view, req)
	if err != nil {
		return fsm.Verdict{}, err
	}
	p := s.host.DerivedProposal(req, command)
	p.Term = view.Meta().Term // in a later term, another leader may have changed what the view showed
	// The lock must be held until the outcome is known, even if the caller has gone.
	verdicts, err := s.host.ProposeAll(context.WithoutCancel(ctx), p)
	if err != nil {
		return fsm.Verdict{}, err
	}
	return verdicts[0], s.host.Rejection(verdicts[0])
}

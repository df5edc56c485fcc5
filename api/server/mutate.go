package server

import (
	"context"

	"github.com/weir-project/weir/api/internal/commands"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// mutate decides a request that changes something, and returns a rejection as an error. Most requests are complete: they are
// converted to a command and proposed. The others become jobs, which propose once an agent has done its part.
func (s *Server) mutate(ctx context.Context, req mutation) (fsm.Verdict, error) {
	view, err := s.host.LocalView()
	if err != nil {
		return fsm.Verdict{}, err
	}
	if commands.NeedsAgent(view, req) {
		return s.jobs.Decide(ctx, req)
	}
	command, err := commands.Of(view, req)
	if err != nil {
		return fsm.Verdict{}, err
	}
	return s.host.Propose(ctx, req.GetHeader(), command)
}

// verdictHeader returns the response header for a verdict.
func (s *Server) verdictHeader(v fsm.Verdict) *weirv1.ResponseHeader {
	h := &weirv1.ResponseHeader{Index: v.Index, Server: string(s.config.ID), Replayed: v.Replayed}
	if view, _, ok := s.replica.Local(); ok {
		m := view.Meta()
		h.Term, h.LogTimeMs = m.Term, view.RequestTimeMS()
	}
	return h
}

// proposeMerged proposes commands that were computed from a linearizable view, and returns the first one's verdict. The caller
// must have held s.merging since before that read.
func (s *Server) proposeMerged(ctx context.Context, view *fsm.View, proposals ...fsm.Proposal) (fsm.Verdict, error) {
	for i := range proposals {
		proposals[i].Term = view.Meta().Term // in a later term, another leader may have changed what the view showed
	}
	// The lock must be held until the outcome is known, even if the caller has gone.
	verdicts, err := s.host.ProposeAll(context.WithoutCancel(ctx), proposals...)
	if err != nil {
		return fsm.Verdict{}, err
	}
	return verdicts[0], s.host.Rejection(verdicts[0])
}

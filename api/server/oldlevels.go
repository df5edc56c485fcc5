package server

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// This file changes the policy of a cluster at feature level 1 (release 0.1.0) or 2.

// changePolicyBelowLevel3 proposes a policy change. The caller must hold s.merging.
//
// Level 1 has no command for a partial update. The leader merges the request into the policy of its view, and replaces the whole
// policy. No other change may commit between that read and the proposal, or it would be undone. The lock rules that out on this
// server, and the proposal's term on other leaders.
func (s *Server) changePolicyBelowLevel3(
	ctx context.Context, view *fsm.View, req *weirv1.SetPolicyRequest, command fsm.Command,
) (fsm.Verdict, error) {
	if commands.SetsSpanPolicy(command) {
		return fsm.Verdict{}, s.host.Rejection(view.RequireLevel(fsm.Level3))
	}
	h := req.GetHeader()
	if view.Meta().Level >= fsm.Level2 {
		return s.host.Propose(ctx, h, command)
	}
	proposals := []fsm.Proposal{s.host.Proposal(h, h.GetRequestId(), command)}
	if _, repeated := view.Request(fsm.RequestID(h.GetRequestId())); len(req.GetUpdateFields()) > 0 && !repeated {
		proposals = append(proposals, s.policyReceipt(req))
	}
	return s.proposeMerged(ctx, view, proposals...)
}

// policyReceipt returns a proposal that changes nothing, and whose request id is a hash of the request. The merged command of
// level 1 differs between attempts, and that level has no fingerprints. So only a cached receipt shows that a request with a known
// id is a retry.
func (s *Server) policyReceipt(req *weirv1.SetPolicyRequest) fsm.Proposal {
	settings, _ := commands.PolicySettings(req.GetPolicy(), req.GetUpdateFields()) // commands.Of has validated them
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %v", req.GetHeader().GetRequestId(), settings))
	return s.host.Proposal(req.GetHeader(), fmt.Sprintf("policy#%x", sum[:16]), &fsm.SetFeatureLevel{Level: fsm.Level1})
}

// level1PolicyVerdict returns the cached verdict of a request that has a receipt. The cluster may have been upgraded since.
func (s *Server) level1PolicyVerdict(view *fsm.View, req *weirv1.SetPolicyRequest) (v fsm.Verdict, retry bool) {
	first, known := view.Request(fsm.RequestID(req.GetHeader().GetRequestId()))
	_, same := view.Request(s.policyReceipt(req).Request)
	first.Verdict.Replayed = true
	return first.Verdict, known && same
}

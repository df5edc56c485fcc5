package server

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// SetShards implements weir.v1. Most calls come from a loop and find no difference, so only those that find one wait for a turn.
func (s *Server) SetShards(ctx context.Context, req *weirv1.SetShardsRequest) (*weirv1.SetShardsResponse, error) {
	plan, err := s.planShards(ctx, req)
	switch {
	case err != nil:
		return nil, err
	case plan.change == nil:
		return plan.response, nil
	case req.GetDryRun():
		return plan.response, s.host.Rejection(s.host.DryRun(plan.view, fsm.Proposal{Command: plan.change}))
	}
	endTurn, err := s.awaitShardsTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer endTurn()
	if plan, err = s.planShards(ctx, req); err != nil || plan.change == nil {
		return plan.response, err
	}
	p := s.host.DerivedProposal(req, plan.change)
	p.Term = plan.view.Meta().Term // in a later term, another leader may have changed the shards
	// The turn must last until the outcome is known, even if the caller has gone.
	verdicts, err := s.host.ProposeAll(context.WithoutCancel(ctx), p)
	if err != nil {
		return nil, err
	}
	if verdicts[0].Replayed {
		plan.response = &weirv1.SetShardsResponse{}
	}
	plan.response.Header = s.verdictHeader(verdicts[0])
	return plan.response, s.host.Rejection(verdicts[0])
}

// shardsPlan is what a SetShards request does in one view. change is nil if it does nothing.
type shardsPlan struct {
	view     *fsm.View
	change   *fsm.ChangeShards
	response *weirv1.SetShardsResponse
}

func (s *Server) planShards(ctx context.Context, req *weirv1.SetShardsRequest) (shardsPlan, error) {
	view, err := s.replica.Read(ctx)
	if err != nil {
		return shardsPlan{}, err
	}
	if first, retry := commands.CachedVerdict(view, req); retry {
		return shardsPlan{response: &weirv1.SetShardsResponse{Header: s.verdictHeader(first)}}, s.host.Rejection(first)
	}
	change, kept, err := commands.SetShards(view, req)
	if err != nil {
		return shardsPlan{}, err
	}
	plan := shardsPlan{view: view, response: &weirv1.SetShardsResponse{
		Header: s.verdictHeader(fsm.Verdict{Index: view.Meta().Index}), Added: change.Add, Dropped: change.Remove,
		KeptUnlisted: kept[:min(len(kept), fsm.MaxShardsPerCommand)], KeptUnlistedCount: uint64(len(kept)),
	}}
	if len(change.Add)+len(change.Remove) == 0 {
		return plan, nil
	}
	plan.change = change
	if v, exceeds := exceedsTeamQuota(ctx, view, req, change); exceeds {
		return shardsPlan{}, &apierror.RejectedError{Verdict: v}
	}
	return plan, checkWorkerShards(ctx, view, change)
}

// checkWorkerShards lets a worker grow its group only to the size with which it could have created it.
func checkWorkerShards(ctx context.Context, view *fsm.View, change *fsm.ChangeShards) error {
	if _, isWorker := workerOf(ctx); !isWorker {
		return nil
	}
	if need := claimedShards(view, change.Group) + len(change.Add); need > fsm.MaxShardsPerCommand {
		facts := fsm.Facts{Limit: fsm.LimitShardsByWorker, Have: uint64(need), Want: fsm.MaxShardsPerCommand}
		return &apierror.RejectedError{Verdict: fsm.Verdict{Reason: fsm.LimitReached, Facts: facts}}
	}
	return nil
}

package server

import (
	"cmp"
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
	case len(plan.parts) == 0:
		return plan.response, nil
	case req.GetDryRun():
		return plan.response, s.host.Rejection(s.host.DryRun(plan.view, fsm.Proposal{Command: plan.last()}))
	}
	endTurn, err := s.awaitShardsTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer endTurn()
	if plan, err = s.planShards(ctx, req); err != nil || len(plan.parts) == 0 {
		return plan.response, err
	}
	// Only the last part is recorded under the request's id. A retry before that finds the rest of the difference.
	for _, part := range plan.parts[:len(plan.parts)-1] {
		verdict, err := s.proposeShards(ctx, plan, s.host.Proposal(&weirv1.RequestHeader{By: req.GetHeader().GetBy()}, "", part))
		if err != nil || !verdict.OK() {
			return nil, cmp.Or(err, s.host.Rejection(verdict))
		}
	}
	verdict, err := s.proposeShards(ctx, plan, s.host.DerivedProposal(req, plan.last()))
	if err != nil {
		return nil, err
	}
	if verdict.Replayed {
		plan.response = &weirv1.SetShardsResponse{}
	}
	plan.response.Header = s.verdictHeader(verdict)
	return plan.response, s.host.Rejection(verdict)
}

func (s *Server) proposeShards(ctx context.Context, plan shardsPlan, p fsm.Proposal) (fsm.Verdict, error) {
	p.Term = plan.view.Meta().Term // in a later term, another leader may have changed the shards
	// The turn must last until the outcome is known, even if the caller has gone.
	verdicts, err := s.host.ProposeAll(context.WithoutCancel(ctx), p)
	if err != nil {
		return fsm.Verdict{}, err
	}
	return verdicts[0], nil
}

// shardsPlan is what a SetShards request does in one view. It has no parts if it does nothing.
type shardsPlan struct {
	view     *fsm.View
	parts    []*fsm.ChangeShards
	response *weirv1.SetShardsResponse
}

func (p shardsPlan) last() *fsm.ChangeShards { return p.parts[len(p.parts)-1] }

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
	plan.parts = commands.ShardParts(change)
	if v, exceeds := exceedsTeamQuota(ctx, view, req, change); exceeds {
		return shardsPlan{}, &apierror.RejectedError{Verdict: v}
	}
	return plan, checkWorkerShards(ctx, view, change)
}

// workerShare is the number of groups whose workers could together use up max_dispatchers.
const workerShare = 10

// checkWorkerShards lets a worker grow its group to a share of the cluster, or to the size with which it could have created it.
func checkWorkerShards(ctx context.Context, view *fsm.View, change *fsm.ChangeShards) error {
	if _, isWorker := workerOf(ctx); !isWorker {
		return nil
	}
	limit := max(view.Meta().Policy.MaxDispatchers/workerShare, fsm.MaxShardsPerCommand)
	if need := uint64(claimedShards(view, change.Group) + len(change.Add)); need > limit {
		facts := fsm.Facts{Limit: fsm.LimitShardsByWorker, Have: need, Want: limit}
		return &apierror.RejectedError{Verdict: fsm.Verdict{Reason: fsm.LimitReached, Facts: facts}}
	}
	return nil
}

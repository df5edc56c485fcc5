package server

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// GetPolicy implements weir.v1.
func (s *Server) GetPolicy(ctx context.Context, req *weirv1.GetPolicyRequest) (*weirv1.GetPolicyResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.GetPolicyResponse{Header: header, Policy: policyToProto(view.Meta().Policy)}, nil
}

// SetPolicy implements weir.v1.
func (s *Server) SetPolicy(ctx context.Context, req *weirv1.SetPolicyRequest) (*weirv1.SetPolicyResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.SetPolicyResponse{Header: s.verdictHeader(v)}, nil
}

func policyToProto(p fsm.Policy) *weirv1.Policy {
	return &weirv1.Policy{
		MaxDispatchers: p.MaxDispatchers, MaxPlacementsPerNode: p.MaxPlacementsPerNode, MaxOperators: p.MaxOperators,
		MaxNodes: p.MaxNodes, KeepRequests: p.KeepRequests, KeepRequestsMs: p.KeepRequestsMS, KeepOperators: p.KeepOperators,
		KeepHistory: p.KeepHistory, KeepHistoryEach: p.KeepHistoryEach, HealthyMs: p.HealthyMS, KeepBarriers: p.KeepBarriers,
		OperatorDeadlineMs: p.OperatorDeadlineMS, BarrierDeadlineMs: p.BarrierDeadlineMS, CancelStuck: p.CancelStuck,
		FenceStuck: p.FenceStuck, FenceStuckMs: p.FenceStuckMS, FailAfter: p.FailAfter, DrainAtOnce: p.DrainAtOnce,
		SplitRowsPerSecond: &p.Spans.SplitRate, MergeRowsPerSecond: &p.Spans.MergeRate, LoadWindowMs: &p.Spans.WindowMS,
		BalanceOff: &p.Scheduling.BalanceOff, SpreadChangefeeds: &p.Scheduling.SpreadChangefeeds,
		MovesPerMinute: &p.Scheduling.MovesPerMinute, PackRowsPerSecond: &p.Scheduling.PackRate,
	}
}

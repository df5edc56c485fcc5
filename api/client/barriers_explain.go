package client

import (
	"context"
	"iter"

	"github.com/weir-project/weir/api/weirv1"
)

// Barriers yields the matching barriers, page by page. Iteration stops after yielding an error.
func (c *Client) Barriers(ctx context.Context, filter *weirv1.ListBarriersRequest) iter.Seq2[*weirv1.Barrier, error] {
	return paginate(ctx, weirv1.NewBarriersClient(c).ListBarriers, filter, (*weirv1.ListBarriersResponse).GetBarriers)
}

// Barrier returns one barrier and the dispatchers that it is waiting for.
func (c *Client) Barrier(ctx context.Context, req *weirv1.GetBarrierRequest) (*weirv1.Barrier, error) {
	resp, err := weirv1.NewBarriersClient(c).GetBarrier(ctx, req)
	return resp.GetBarrier(), err
}

// DecideBarrier manually resolves a barrier whose write has an unknown outcome. The header is optional.
func (c *Client) DecideBarrier(ctx context.Context, req *weirv1.DecideBarrierRequest) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewBarriersClient(c).DecideBarrier(ctx, req)
	return resp.GetHeader(), err
}

// ExplainDispatcher explains a dispatcher's current placement.
func (c *Client) ExplainDispatcher(ctx context.Context, id uint64, read *weirv1.ReadOptions) (*weirv1.Explanation, error) {
	resp, err := weirv1.NewExplainClient(c).ExplainDispatcher(ctx, &weirv1.ExplainDispatcherRequest{Read: read, Dispatcher: id})
	return resp.GetExplanation(), err
}

// ExplainOperator explains an operator's current state or its result.
func (c *Client) ExplainOperator(ctx context.Context, id uint64, read *weirv1.ReadOptions) (*weirv1.Explanation, error) {
	resp, err := weirv1.NewExplainClient(c).ExplainOperator(ctx, &weirv1.ExplainOperatorRequest{Read: read, OpId: id})
	return resp.GetExplanation(), err
}

// ExplainBarrier explains a barrier's history and what it is waiting for.
func (c *Client) ExplainBarrier(ctx context.Context, req *weirv1.ExplainBarrierRequest) (*weirv1.Explanation, error) {
	resp, err := weirv1.NewExplainClient(c).ExplainBarrier(ctx, req)
	return resp.GetExplanation(), err
}

// ExplainRequest returns the cached verdict of a request.
func (c *Client) ExplainRequest(ctx context.Context, id string, read *weirv1.ReadOptions) (*weirv1.ExplainRequestResponse, error) {
	return weirv1.NewExplainClient(c).ExplainRequest(ctx, &weirv1.ExplainRequestRequest{Read: read, RequestId: id})
}

// DryRun returns the verdict that a request would get; nothing is changed.
func (c *Client) DryRun(ctx context.Context, req *weirv1.DryRunRequest) (*weirv1.DryRunResponse, error) {
	return weirv1.NewExplainClient(c).DryRun(ctx, req)
}

// StateAt summarizes the state after the log entry at index, or the current state if index is 0.
func (c *Client) StateAt(ctx context.Context, index uint64, read *weirv1.ReadOptions) (*weirv1.StateSummary, error) {
	resp, err := weirv1.NewExplainClient(c).GetStateAt(ctx, &weirv1.GetStateAtRequest{Read: read, Index: index})
	return resp.GetState(), err
}

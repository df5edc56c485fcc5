package client

import (
	"context"
	"iter"

	"github.com/weir-project/weir/api/weirv1"
)

// Dispatchers yields the matching dispatchers by id. Each page is a separate read. Iteration stops after yielding an error.
func (c *Client) Dispatchers(
	ctx context.Context, filter *weirv1.ListDispatchersRequest,
) iter.Seq2[*weirv1.Dispatcher, error] {
	return paginate(ctx, weirv1.NewDispatchersClient(c).ListDispatchers, filter, (*weirv1.ListDispatchersResponse).GetDispatchers)
}

// Dispatcher returns one dispatcher.
func (c *Client) Dispatcher(ctx context.Context, id uint64, read *weirv1.ReadOptions) (*weirv1.Dispatcher, error) {
	resp, err := weirv1.NewDispatchersClient(c).GetDispatcher(ctx, &weirv1.GetDispatcherRequest{Read: read, Dispatcher: id})
	return resp.GetDispatcher(), err
}

// History returns the retained placement history of a dispatcher, which may have been removed.
func (c *Client) History(ctx context.Context, id uint64, read *weirv1.ReadOptions) (*weirv1.GetHistoryResponse, error) {
	return weirv1.NewDispatchersClient(c).GetHistory(ctx, &weirv1.GetHistoryRequest{Read: read, Dispatcher: id})
}

package server

import (
	"context"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// maxLongPoll bounds wait_ms.
const maxLongPoll = 30 * time.Second

// longPoll returns a context that ends after wait_ms, or early enough for a response to meet the call's deadline.
func longPoll(ctx context.Context, waitMS uint32) (context.Context, context.CancelFunc) {
	limit := min(time.Duration(waitMS)*time.Millisecond, maxLongPoll)
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)*9/10) //nolint:forbidigo // context deadlines use the system clock
	}
	return context.WithTimeout(ctx, limit)
}

// WaitChangefeed implements weir.v1.
func (s *Server) WaitChangefeed(ctx context.Context, req *weirv1.WaitChangefeedRequest) (*weirv1.WaitChangefeedResponse, error) {
	view, _, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	waiting, cancel := longPoll(ctx, req.GetWaitMs())
	defer cancel()
	resp, view, err := s.coordinator.Wait(ctx, waiting, view, req)
	if err != nil {
		return nil, err
	}
	resp.Header = s.header(view)
	return resp, nil
}

package server

import (
	"context"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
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

// groupWait is a query that can wait for a change of a group.
type groupWait interface {
	query
	GetGroup() string
	GetWaitMs() uint32
}

// contactPeriod is how often a waiting call checks that this server still hears a leader. No log entry would say that it does not.
const contactPeriod = 100 * time.Millisecond

// awaitGroup returns the first state that satisfies done, or the last one within wait_ms. Each applied entry wakes it. A server that
// loses its leadership meanwhile continues as a follower, since its later states are still newer than the call.
func (s *Server) awaitGroup(
	ctx context.Context, req groupWait, done func(*fsm.View, *fsm.Group) bool,
) (view *fsm.View, header *weirv1.ResponseHeader, group fsm.Group, err error) {
	view, header, err = s.view(ctx, req)
	if err != nil {
		return nil, nil, group, err
	}
	waiting, cancel := longPoll(ctx, req.GetWaitMs())
	defer cancel()
	ticker := s.config.Timers.NewTicker(contactPeriod)
	defer ticker.Stop()
	for first, _ := view.Group(req.GetGroup()); ; {
		changed := s.replica.Changed() // before the view is taken, so that no entry is missed
		if view, header, err = s.refreshView(view, header); err != nil {
			return nil, nil, group, err
		}
		var exists bool
		if group, exists = view.GroupByID(first.ID); !exists {
			return nil, nil, group, apierror.UnknownGroup(view, req.GetGroup())
		}
		if done(view, &group) || waiting.Err() != nil {
			return view, header, group, nil
		}
		select {
		case <-s.host.Stopped():
			return nil, nil, group, &apierror.Error{Kind: apierror.ShuttingDown}
		case <-waiting.Done():
		case <-changed:
		case <-ticker.C():
		}
	}
}

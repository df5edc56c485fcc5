package server

import (
	"context"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// CreateChangefeed implements weir.v1.
func (s *Server) CreateChangefeed(
	ctx context.Context, req *weirv1.CreateChangefeedRequest,
) (*weirv1.CreateChangefeedResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	id := v.Facts.ChangefeedID
	return &weirv1.CreateChangefeedResponse{
		Header: s.verdictHeader(v), ChangefeedId: uint64(id), Warnings: s.coordinator.Jobs().Warnings(req), Plugin: s.coordinator.Jobs().Plugin(id),
	}, nil
}

// CheckChangefeed implements weir.v1.
func (s *Server) CheckChangefeed(ctx context.Context, req *weirv1.CheckChangefeedRequest) (*weirv1.CheckChangefeedResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	var problems []*weirv1.Problem
	switch {
	case req.GetCreate() != nil:
		problems, err = s.coordinator.Jobs().CheckNew(ctx, view, req.GetCreate())
	case req.GetName() != "":
		problems, err = s.coordinator.Jobs().CheckExisting(ctx, view, req.GetName())
	default:
		err = apierror.Malformed("name", "or create must be set")
	}
	if err != nil {
		return nil, err
	}
	return &weirv1.CheckChangefeedResponse{Header: header, Problems: problems}, nil
}

// UpdateChangefeed implements weir.v1.
func (s *Server) UpdateChangefeed(
	ctx context.Context, req *weirv1.UpdateChangefeedRequest,
) (*weirv1.UpdateChangefeedResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.UpdateChangefeedResponse{Header: s.verdictHeader(v), Warnings: s.coordinator.Jobs().Warnings(req)}, nil
}

// PauseChangefeed implements weir.v1.
func (s *Server) PauseChangefeed(
	ctx context.Context, req *weirv1.PauseChangefeedRequest,
) (*weirv1.PauseChangefeedResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.PauseChangefeedResponse{Header: s.verdictHeader(v), Stopping: v.Facts.Stopping()}, nil
}

// ResumeChangefeed implements weir.v1.
func (s *Server) ResumeChangefeed(
	ctx context.Context, req *weirv1.ResumeChangefeedRequest,
) (*weirv1.ResumeChangefeedResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ResumeChangefeedResponse{Header: s.verdictHeader(v), Run: v.Facts.Run, Warnings: s.coordinator.Jobs().Warnings(req)}, nil
}

// RemoveChangefeed implements weir.v1.
func (s *Server) RemoveChangefeed(
	ctx context.Context, req *weirv1.RemoveChangefeedRequest,
) (*weirv1.RemoveChangefeedResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.RemoveChangefeedResponse{Header: s.verdictHeader(v)}, nil
}

// ListChangefeeds implements weir.v1.
func (s *Server) ListChangefeeds(
	ctx context.Context, req *weirv1.ListChangefeedsRequest,
) (*weirv1.ListChangefeedsResponse, error) {
	filters := hashStrings("changefeeds")
	after, err := parseNumberPage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	if scope.Of(ctx).Limited() { // a team has no changefeeds
		return &weirv1.ListChangefeedsResponse{Header: header}, nil
	}
	resp, size := &weirv1.ListChangefeedsResponse{Header: header}, pageSize(req.GetPageSize())
	for feed := range view.Changefeeds() {
		if uint64(feed.ID) <= after {
			continue
		}
		if len(resp.GetChangefeeds()) == size {
			resp.NextPageToken = numberPage(filters, resp.GetChangefeeds()[size-1].GetId())
			break
		}
		row := s.changefeedToProto(ctx, view, feed)
		// With these lists, a page of changefeeds could exceed the message size. GetChangefeed returns them.
		if h := row.GetHealth(); h != nil {
			h.SkippedTables, h.Copies, h.SuspectNodes, h.Concerns = nil, nil, nil, nil
			if source := h.GetSource(); source != nil {
				source.Findings = nil
			}
		}
		resp.Changefeeds = append(resp.Changefeeds, row)
	}
	return resp, nil
}

// GetChangefeed implements weir.v1.
func (s *Server) GetChangefeed(
	ctx context.Context, req *weirv1.GetChangefeedRequest,
) (*weirv1.GetChangefeedResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	feed, err := commands.ChangefeedNamed(view, req.GetName())
	if err != nil {
		return nil, err
	}
	row := s.changefeedToProto(ctx, view, feed)
	for t := range view.Tables(feed.ID) {
		if !t.Trigger {
			row.Tables++
		}
		for range view.DispatchersOfTable(t.ID) {
			row.Dispatchers++
		}
	}
	for range view.AbsentDispatchers(feed.ID) {
		row.Absent++
	}
	for range view.Barriers(feed.ID) {
		row.Barriers++
	}
	row.Hold = render.WatermarkHold(view, feed)
	return &weirv1.GetChangefeedResponse{Header: header, Changefeed: row}, nil
}

// MigrateChangefeed implements weir.v1.
func (s *Server) MigrateChangefeed(ctx context.Context, req *weirv1.MigrateChangefeedRequest) (*weirv1.MigrateChangefeedResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.MigrateChangefeedResponse{Header: s.verdictHeader(v)}, nil
}

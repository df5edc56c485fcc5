package server

import (
	"context"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// AddTables implements weir.v1.
func (s *Server) AddTables(ctx context.Context, req *weirv1.AddTablesRequest) (*weirv1.AddTablesResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.AddTablesResponse{
		Header: s.verdictHeader(v), Start: nodewire.FromPosition(v.Facts.At), Warnings: s.coordinator.Jobs().Warnings(req),
	}, nil
}

// DropTables implements weir.v1.
func (s *Server) DropTables(ctx context.Context, req *weirv1.DropTablesRequest) (*weirv1.DropTablesResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.DropTablesResponse{Header: s.verdictHeader(v), Watermark: nodewire.FromPosition(v.Facts.At)}, nil
}

// ListTables implements weir.v1. A page ends early once it has counted more than Limits.Scan dispatchers.
func (s *Server) ListTables(ctx context.Context, req *weirv1.ListTablesRequest) (*weirv1.ListTablesResponse, error) {
	filters := hashStrings("tables", req.GetChangefeed())
	after, err := parseNumberPage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	feed, err := commands.ChangefeedNamed(view, req.GetChangefeed())
	if err != nil {
		return nil, err
	}
	resp, size, counted := &weirv1.ListTablesResponse{Header: header}, pageSize(req.GetPageSize()), 0
	statusOf := s.tableRenderer(ctx, view, feed)
	for t := range view.Tables(feed.ID) {
		if t.Trigger || uint64(t.ID) <= after {
			continue
		}
		if n := len(resp.GetTables()); n == size || counted > s.limits.Scan {
			resp.NextPageToken = numberPage(filters, uint64(resp.GetTables()[n-1].GetId()))
			break
		}
		dispatchers := uint32(0)
		for range view.DispatchersOfTable(t.ID) {
			dispatchers++
		}
		counted += int(dispatchers)
		row := render.Table(feed, t, dispatchers)
		row.Status = statusOf(t)
		resp.Tables = append(resp.Tables, row)
	}
	return resp, nil
}

// CopyTables implements weir.v1.
func (s *Server) CopyTables(ctx context.Context, req *weirv1.CopyTablesRequest) (*weirv1.CopyTablesResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.CopyTablesResponse{Header: s.verdictHeader(v)}, nil
}

package server

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
)

// ListLeftovers implements weir.v1.
func (s *Server) ListLeftovers(ctx context.Context, req *weirv1.ListLeftoversRequest) (*weirv1.ListLeftoversResponse, error) {
	view, err := s.host.LeaderView()
	if err != nil {
		return nil, err
	}
	result, _, header, err := s.inspect(ctx, req, &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_LIST_LEFTOVERS, Sink: req.GetSink(), Cluster: view.Meta().Cluster, Changefeed: req.GetChangefeed(),
	})
	if err != nil {
		return nil, err
	}
	return &weirv1.ListLeftoversResponse{Header: header, Leftovers: result.GetLeftovers()}, nil
}

// CleanSink implements weir.v1.
func (s *Server) CleanSink(ctx context.Context, req *weirv1.CleanSinkRequest) (*weirv1.CleanSinkResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.CleanSinkResponse{Header: s.verdictHeader(v)}, nil
}

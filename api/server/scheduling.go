package server

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
)

// ConfigureNode implements weir.v1.
func (s *Server) ConfigureNode(ctx context.Context, req *weirv1.ConfigureNodeRequest) (*weirv1.ConfigureNodeResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ConfigureNodeResponse{Header: s.verdictHeader(v)}, nil
}

// RemoveNode implements weir.v1.
func (s *Server) RemoveNode(ctx context.Context, req *weirv1.RemoveNodeRequest) (*weirv1.RemoveNodeResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.RemoveNodeResponse{Header: s.verdictHeader(v), Unpinned: v.Facts.Unpinned()}, nil
}

// SetPlacementRules implements weir.v1. The command replaces all rules, so it is merged from the request and the current ones.
func (s *Server) SetPlacementRules(ctx context.Context, req *weirv1.SetPlacementRulesRequest) (*weirv1.SetPlacementRulesResponse, error) {
	v, err := s.mutateMerged(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.SetPlacementRulesResponse{Header: s.verdictHeader(v)}, nil
}

// PinDispatcher implements weir.v1.
func (s *Server) PinDispatcher(ctx context.Context, req *weirv1.PinDispatcherRequest) (*weirv1.PinDispatcherResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.PinDispatcherResponse{Header: s.verdictHeader(v)}, nil
}

package server

import (
	"context"

	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// ListNodes implements weir.v1.
func (s *Server) ListNodes(ctx context.Context, req *weirv1.ListNodesRequest) (*weirv1.ListNodesResponse, error) {
	filters := hashStrings("nodes")
	after, first, err := parsePage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, size := &weirv1.ListNodesResponse{Header: header}, pageSize(req.GetPageSize())
	visible := scope.Of(ctx)
	for node := range view.Nodes() {
		if !first && string(node.Name) <= after || !listsNode(&node, req.GetGroup(), req.GetIncludeGroups()) {
			continue
		}
		if req.GetOmitEndedWorkers() && node.Group != "" && node.EndedAt != 0 || !visible.Has(node.Group) {
			continue
		}
		if n := len(resp.GetNodes()); n == size {
			resp.NextPageToken = pageToken{filters: filters, after: resp.GetNodes()[n-1].GetName()}.String()
			break
		}
		resp.Nodes = append(resp.Nodes, s.nodeToProto(view, node))
	}
	return resp, nil
}

// GetNode implements weir.v1.
func (s *Server) GetNode(ctx context.Context, req *weirv1.GetNodeRequest) (*weirv1.GetNodeResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	name := fsm.NodeName(req.GetName())
	node, ok := view.Node(name)
	if !ok {
		return nil, apierror.RejectedAt(fsm.UnknownNode, fsm.Facts{Node: name}, view.Meta().Index)
	}
	row := s.nodeToProto(view, node)
	row.Pending = uint32(view.PendingCount(node.Incarnation))
	return &weirv1.GetNodeResponse{Header: header, Node: row}, nil
}

// FenceNode implements weir.v1.
func (s *Server) FenceNode(ctx context.Context, req *weirv1.FenceNodeRequest) (*weirv1.FenceNodeResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.FenceNodeResponse{Header: s.verdictHeader(v), Incarnation: uint64(v.Facts.Incarnation)}, nil
}

// StartDrain implements weir.v1.
func (s *Server) StartDrain(ctx context.Context, req *weirv1.StartDrainRequest) (*weirv1.StartDrainResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.StartDrainResponse{Header: s.verdictHeader(v)}, nil
}

// ClearDrain implements weir.v1.
func (s *Server) ClearDrain(ctx context.Context, req *weirv1.ClearDrainRequest) (*weirv1.ClearDrainResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ClearDrainResponse{Header: s.verdictHeader(v)}, nil
}

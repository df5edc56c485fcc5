package server

import (
	"context"

	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/leader/grouphealth"
)

// CreateGroup implements weir.v1.
func (s *Server) CreateGroup(ctx context.Context, req *weirv1.CreateGroupRequest) (*weirv1.CreateGroupResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.CreateGroupResponse{Header: s.verdictHeader(v), Id: uint64(v.Facts.ChangefeedID)}, nil
}

// UpdateGroup implements weir.v1.
func (s *Server) UpdateGroup(ctx context.Context, req *weirv1.UpdateGroupRequest) (*weirv1.UpdateGroupResponse, error) {
	v, err := s.mutateMerged(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.UpdateGroupResponse{Header: s.verdictHeader(v)}, nil
}

// ChangeShards implements weir.v1.
func (s *Server) ChangeShards(ctx context.Context, req *weirv1.ChangeShardsRequest) (*weirv1.ChangeShardsResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ChangeShardsResponse{Header: s.verdictHeader(v), Added: v.Facts.Shards()}, nil
}

// ResizeGroup implements weir.v1.
func (s *Server) ResizeGroup(ctx context.Context, req *weirv1.ResizeGroupRequest) (*weirv1.ResizeGroupResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ResizeGroupResponse{Header: s.verdictHeader(v)}, nil
}

// Reshard implements weir.v1.
func (s *Server) Reshard(ctx context.Context, req *weirv1.ReshardRequest) (*weirv1.ReshardResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ReshardResponse{Header: s.verdictHeader(v), Operator: uint64(v.Facts.Operator)}, nil
}

// PauseGroup implements weir.v1.
func (s *Server) PauseGroup(ctx context.Context, req *weirv1.PauseGroupRequest) (*weirv1.PauseGroupResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.PauseGroupResponse{Header: s.verdictHeader(v)}, nil
}

// ResumeGroup implements weir.v1.
func (s *Server) ResumeGroup(ctx context.Context, req *weirv1.ResumeGroupRequest) (*weirv1.ResumeGroupResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ResumeGroupResponse{Header: s.verdictHeader(v), Unparked: v.Facts.Shards(), StillParked: v.Facts.StillParked()}, nil
}

// RemoveGroup implements weir.v1.
func (s *Server) RemoveGroup(ctx context.Context, req *weirv1.RemoveGroupRequest) (*weirv1.RemoveGroupResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.RemoveGroupResponse{Header: s.verdictHeader(v)}, nil
}

// GetGroup implements weir.v1.
func (s *Server) GetGroup(ctx context.Context, req *weirv1.GetGroupRequest) (*weirv1.GetGroupResponse, error) {
	view, header, done, err := s.viewInTurn(ctx, req)
	if err != nil {
		return nil, err
	}
	defer done()
	group, ok := view.Group(req.GetName())
	if !ok && req.GetSettingsOnly() { // a starting worker, to which its own earlier rejection is no news
		return nil, apierror.UnknownGroup(view, req.GetName())
	}
	if !ok {
		return nil, s.explainUnknownGroup(view, req.GetName())
	}
	if req.GetSettingsOnly() {
		s.noteCountMismatch(ctx, &group)
		return &weirv1.GetGroupResponse{Header: header, Group: countedGroup(view, group, &grouphealth.Health{})}, nil
	}
	evaluated, err := s.evaluations.await(ctx, view, group)
	if err != nil {
		return nil, err
	}
	return &weirv1.GetGroupResponse{Header: header, Group: s.renderGroup(evaluated)}, nil
}

// ListGroups implements weir.v1.
func (s *Server) ListGroups(ctx context.Context, req *weirv1.ListGroupsRequest) (*weirv1.ListGroupsResponse, error) {
	filters := hashStrings("groups")
	after, err := parseNumberPage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := &weirv1.ListGroupsResponse{Header: header}
	for group := range view.Groups() {
		if uint64(group.ID) <= after || !scope.Of(ctx).Has(group.Name) {
			continue
		}
		if len(resp.GetGroups()) == pageSize(req.GetPageSize()) {
			resp.NextPageToken = numberPage(filters, after)
			break
		}
		evaluated, err := s.evaluations.await(ctx, view, group)
		if err != nil {
			return nil, err
		}
		resp.Groups = append(resp.Groups, s.renderGroup(evaluated))
		after = uint64(group.ID)
	}
	return resp, nil
}

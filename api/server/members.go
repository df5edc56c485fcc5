package server

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// ListMembers implements weir.v1.
func (s *Server) ListMembers(ctx context.Context, req *weirv1.ListMembersRequest) (*weirv1.ListMembersResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	members, leader := s.replica.MemberStates(), s.host.Leadership().Leader
	for _, m := range members {
		row, _ := view.Server(fsm.ServerID(m.GetId()))
		m.Address, m.Leader = row.Address, m.GetId() == string(leader)
	}
	return &weirv1.ListMembersResponse{Header: header, Members: members}, nil
}

// Join implements weir.v1.
func (s *Server) Join(ctx context.Context, req *weirv1.JoinRequest) (*weirv1.JoinResponse, error) {
	view, err := s.host.LocalView()
	if err != nil {
		return nil, err
	}
	cluster := view.Meta().Cluster
	if want := req.GetCluster(); want != "" && want != cluster {
		return nil, &apierror.Error{
			Kind:     apierror.WrongCluster,
			Text:     fmt.Sprintf("this is cluster %s, not %s", cluster, want),
			NextStep: "check --join and --cluster",
		}
	}
	// A new server must not take this server's id. Apply checks that too, but the first server of a restored cluster has no
	// row until it has announced itself.
	if !req.GetMember() && req.GetServer() == string(s.config.ID) {
		return nil, s.host.Rejection(fsm.Verdict{Reason: fsm.ServerExists, Facts: fsm.Facts{Server: s.config.ID}})
	}
	v, err := s.host.Propose(ctx, req.GetHeader(), &fsm.JoinServer{
		Server: fsm.ServerID(req.GetServer()), Address: req.GetAddress(), RaftAddress: req.GetRaftAddress(),
		Directory: req.GetDirectory(), HighestLevel: req.GetHighestLevel(), Member: req.GetMember(),
	})
	if err != nil {
		return nil, err
	}
	return &weirv1.JoinResponse{Header: s.verdictHeader(v), Cluster: cluster, Lineage: s.replica.Lineage()}, nil
}

// RemoveServer implements weir.v1.
func (s *Server) RemoveServer(ctx context.Context, req *weirv1.RemoveServerRequest) (*weirv1.RemoveServerResponse, error) {
	s.removing.Lock()
	defer s.removing.Unlock()
	id := fsm.ServerID(req.GetId())
	if err := s.replica.CheckRemoval(ctx, id); err != nil {
		return nil, err
	}
	v, err := s.host.Propose(ctx, req.GetHeader(), &fsm.RemoveServer{Server: id})
	if err != nil {
		return nil, err
	}
	return &weirv1.RemoveServerResponse{Header: s.verdictHeader(v)}, nil
}

// TransferLeadership implements weir.v1.
func (s *Server) TransferLeadership(
	ctx context.Context, req *weirv1.TransferLeadershipRequest,
) (*weirv1.TransferLeadershipResponse, error) {
	leader, err := s.replica.TransferLeadership(ctx, fsm.ServerID(req.GetId()))
	if err != nil {
		return nil, err
	}
	return &weirv1.TransferLeadershipResponse{Header: s.localHeader(), Leader: string(leader)}, nil
}

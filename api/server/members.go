package server

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// Membership is an optional interface of a [Backend] that inspects and changes the Raft configuration.
type Membership interface {
	// MemberStates returns the servers by id. The caller fills in Address and Leader.
	MemberStates() []*weirv1.MemberState
	// CheckRemoval rejects a removal that would put quorum at risk.
	CheckRemoval(ctx context.Context, id fsm.ServerID) error
	// TransferLeadership returns the new leader. An empty id selects any caught-up voter.
	TransferLeadership(ctx context.Context, id fsm.ServerID) (fsm.ServerID, error)
	// Lineage identifies the restore that the cluster descends from.
	Lineage() string
}

// ListMembers implements weir.v1.
func (s *Server) ListMembers(ctx context.Context, req *weirv1.ListMembersRequest) (*weirv1.ListMembersResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	members, leader := s.membership().MemberStates(), s.host.Leadership().Leader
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
	return &weirv1.JoinResponse{Header: s.verdictHeader(v), Cluster: cluster, Lineage: s.membership().Lineage()}, nil
}

// RemoveServer implements weir.v1.
func (s *Server) RemoveServer(ctx context.Context, req *weirv1.RemoveServerRequest) (*weirv1.RemoveServerResponse, error) {
	s.removing.Lock()
	defer s.removing.Unlock()
	id := fsm.ServerID(req.GetId())
	if err := s.membership().CheckRemoval(ctx, id); err != nil {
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
	leader, err := s.membership().TransferLeadership(ctx, fsm.ServerID(req.GetId()))
	if err != nil {
		return nil, err
	}
	return &weirv1.TransferLeadershipResponse{Header: s.localHeader(), Leader: string(leader)}, nil
}

func (s *Server) membership() Membership {
	if m, ok := s.replica.(Membership); ok {
		return m
	}
	return fixedMembership{s.replica}
}

// fixedMembership serves a Backend that does not implement Membership.
type fixedMembership struct{ replica Backend }

func (f fixedMembership) MemberStates() []*weirv1.MemberState {
	var members []*weirv1.MemberState
	for _, m := range f.replica.Members() {
		members = append(members, &weirv1.MemberState{Id: string(m.ID), RaftAddress: m.Address, Voter: m.Voter})
	}
	return members
}

func (fixedMembership) CheckRemoval(context.Context, fsm.ServerID) error {
	return &apierror.Error{Kind: apierror.BadRequest, Text: "this server's membership is fixed"}
}

func (f fixedMembership) TransferLeadership(ctx context.Context, id fsm.ServerID) (fsm.ServerID, error) {
	return "", f.CheckRemoval(ctx, id)
}

func (fixedMembership) Lineage() string { return "" }

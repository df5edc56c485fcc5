package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// probeTimeout bounds each of a probe's two rounds of RPCs.
const probeTimeout = 300 * time.Millisecond

// GetStatus implements weir.v1.
func (s *Server) GetStatus(ctx context.Context, req *weirv1.GetStatusRequest) (*weirv1.GetStatusResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	m, lead := view.Meta(), s.host.Leadership()
	resp := &weirv1.GetStatusResponse{
		Header: header, Cluster: m.Cluster, Leader: string(lead.Leader), LeaderAddress: s.host.AddressOf(lead.Leader),
		Term: m.Term, Generation: uint64(m.Generation), Level: m.Level, Members: s.members(view),
	}
	if level, _ := s.supportedLevel(view); level > m.Level {
		resp.AvailableLevel = level
	}
	if _, worker := workerOf(ctx); worker { // it needs only the servers and the log time
		return resp, nil
	}
	visible := scope.Of(ctx)
	resp.CallerGroups = visible.Groups()
	switch {
	case req.GetSkipCounts():
	case visible.Limited():
		countTeamsWork(view, visible.Groups(), resp)
		resp.TeamQuotas = teamQuotas(view, identity.NewGroups(visible.Groups()...))
	default:
		countWork(view, resp)
		resp.TeamQuotas = teamQuotas(view, s.knownTeams()...)
	}
	if req.GetProbeMembers() {
		s.probe(ctx, resp)
	}
	return resp, nil
}

// members joins the Raft configuration with the servers' announcements. Servers outside the configuration are omitted.
func (s *Server) members(view *fsm.View) []*weirv1.Member {
	var out []*weirv1.Member
	for _, r := range s.replica.Members() {
		announced, _ := view.Server(r.ID)
		m := &weirv1.Member{
			Id: string(r.ID), Address: announced.Address, RaftAddress: r.Address, Voter: r.Voter,
			HighestLevel: announced.HighestLevel,
		}
		m.EntriesBehind, m.Lagging = s.replica.Lag(r.ID)
		out = append(out, m)
	}
	return out
}

// probe fetches each member's status, and then its state hash at the highest index that all reachable members have applied.
// The hashes must match at that index.
func (s *Server) probe(ctx context.Context, resp *weirv1.GetStatusResponse) {
	s.eachMember(ctx, resp.GetMembers(), s.probeStatus)
	for _, m := range resp.GetMembers() {
		if m.GetReachable() && (resp.GetCommonIndex() == 0 || m.GetAppliedIndex() < resp.GetCommonIndex()) {
			resp.CommonIndex = m.GetAppliedIndex()
		}
	}
	s.eachMember(ctx, resp.GetMembers(), func(ctx context.Context, m *weirv1.Member) error {
		if !m.GetReachable() {
			return nil
		}
		reply, err := s.memberHash(ctx, m, resp.GetCommonIndex())
		if err != nil {
			return err
		}
		m.Hash = reply.GetHash()
		return nil
	})
	resp.HashesEqual = hashesEqual(resp.GetMembers())
}

func (s *Server) probeStatus(ctx context.Context, m *weirv1.Member) error {
	reply, err := s.memberStatus(ctx, m)
	if err != nil {
		return err
	}
	m.Reachable, m.Role, m.AppliedIndex, m.InContact = true, reply.GetRole(), reply.GetAppliedIndex(), reply.GetInContact()
	m.Disk, m.Version, m.ContactAgeMs = reply.GetDisk(), reply.GetVersion(), reply.GetContactAgeMs()
	m.HttpAddress = reply.GetHttpAddress()
	return nil
}

func hashesEqual(members []*weirv1.Member) bool {
	var first *weirv1.Digest
	for _, m := range members {
		switch h := m.GetHash(); {
		case h == nil:
		case first == nil:
			first = h
		case h.GetA() != first.GetA() || h.GetB() != first.GetB():
			return false
		}
	}
	return first != nil
}

// eachMember calls request for all members concurrently, and records failures in Member.Error.
func (s *Server) eachMember(
	ctx context.Context, members []*weirv1.Member, request func(context.Context, *weirv1.Member) error,
) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, m := range members {
		wg.Go(func() {
			switch err := request(ctx, m); {
			case status.Code(err) == codes.DeadlineExceeded:
				m.Error = fmt.Sprintf("no response within %v, so it may be paused, overloaded or cut off", probeTimeout)
			case err != nil:
				m.Error = status.Convert(err).Message()
			}
		})
	}
	wg.Wait()
}

func (s *Server) memberStatus(ctx context.Context, m *weirv1.Member) (*weirv1.GetServerStatusResponse, error) {
	if m.GetId() == string(s.config.ID) {
		return s.GetServerStatus(ctx, &weirv1.GetServerStatusRequest{})
	}
	peer, err := s.peer(ctx, m)
	s.noteConnection(fsm.ServerID(m.GetId()), err)
	if err != nil {
		return nil, err
	}
	ctx = metadata.AppendToOutgoingContext(ctx, outcome.MetaProber, string(s.config.ID))
	sentMS := s.clocks.OwnMS()
	resp, err := peer.GetServerStatus(ctx, &weirv1.GetServerStatusRequest{})
	if err == nil {
		s.noteResponse(fsm.ServerID(m.GetId()), resp, sentMS)
	}
	return resp, err
}

func (s *Server) memberHash(ctx context.Context, m *weirv1.Member, index uint64) (*weirv1.HashAtResponse, error) {
	req := &weirv1.HashAtRequest{Index: index}
	if m.GetId() == string(s.config.ID) {
		return s.HashAt(ctx, req)
	}
	peer, err := s.peer(ctx, m)
	if err != nil {
		return nil, err
	}
	return peer.HashAt(ctx, req)
}

func (s *Server) peer(ctx context.Context, m *weirv1.Member) (weirv1.ClusterClient, error) {
	if m.GetAddress() == "" {
		return nil, &apierror.Error{Kind: apierror.NotReady, Text: "it has not announced its address yet"}
	}
	cc, err := s.peers.Get(m.GetAddress())
	if err != nil {
		return nil, err
	}
	if err := conns.Ready(ctx, cc); err != nil {
		return nil, err
	}
	return weirv1.NewClusterClient(cc), nil
}

// GetServerStatus implements weir.v1.
func (s *Server) GetServerStatus(
	ctx context.Context, _ *weirv1.GetServerStatusRequest,
) (*weirv1.GetServerStatusResponse, error) {
	s.noteProber(ctx)
	contact, age := s.replica.Contact()
	lead := s.host.Leadership()
	resp := &weirv1.GetServerStatusResponse{
		Header: s.localHeader(), AppliedIndex: s.replica.AppliedIndex(), InContact: contact,
		ContactAgeMs: uint64(max(age, 0).Milliseconds()), Version: s.config.Version, LeaderPath: s.offeredPath(),
		WallUnixMs: s.clocks.OwnMS(),
	}
	if view, _, ok := s.replica.Local(); ok {
		resp.Cluster = view.Meta().Cluster
		if caller, secure := ctx.Value(callerKey{}).(identity.Identity); !secure || caller.Role == identity.Server {
			resp.RejectedNodes = s.rejections.Export(view, clock.Wall())
		}
	}
	if listener := s.config.HTTP.Listener; listener != nil {
		resp.HttpAddress = listener.Addr().String()
	}
	resp.Disk = s.replica.Disk()
	switch {
	case lead.Leading:
		resp.Role = weirv1.Role_ROLE_LEADER
	case lead.Leader != "" && lead.Leader != s.config.ID:
		resp.Role = weirv1.Role_ROLE_FOLLOWER
	}
	return resp, nil
}

// HashAt implements weir.v1.
func (s *Server) HashAt(_ context.Context, req *weirv1.HashAtRequest) (*weirv1.HashAtResponse, error) {
	hash, ok := s.replica.HashAt(req.GetIndex())
	if !ok {
		return nil, &apierror.Error{Kind: apierror.HashNotKept, Have: s.replica.AppliedIndex(), Want: req.GetIndex()}
	}
	return &weirv1.HashAtResponse{Header: s.localHeader(), Hash: render.Digest(hash)}, nil
}

// localHeader returns the header of a response based on this server's local state.
func (s *Server) localHeader() *weirv1.ResponseHeader {
	view, age, ok := s.replica.Local()
	if !ok {
		return &weirv1.ResponseHeader{Server: string(s.config.ID), Stale: true}
	}
	h := s.header(view)
	h.Stale, h.AgeMs = true, uint64(max(age, 0).Milliseconds())
	return h
}

// AnnounceServer implements weir.v1.
func (s *Server) AnnounceServer(
	ctx context.Context, req *weirv1.AnnounceServerRequest,
) (*weirv1.AnnounceServerResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.AnnounceServerResponse{Header: s.verdictHeader(v)}, nil
}

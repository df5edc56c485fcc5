package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/api/internal/reach"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// linkPeriod is how often a server looks at its links to the other members.
const linkPeriod = 250 * time.Millisecond

// leaderRoute is a follower's way to the leader's API. It is zero on the leader, and on a server that knows none.
type leaderRoute struct {
	// next is the server to call: the leader, or the first of the servers in between.
	leader, next fsm.ServerID
	between      int
	// broken means that no way is known to work. next is then the leader.
	broken bool
	// fenced means that this server hears no leader over Raft, and knows this one only from its probes.
	fenced bool
}

// findLeader returns the route to the leader, and the servers on it.
func (s *Server) findLeader() (leaderRoute, []fsm.ServerID) {
	lead := s.host.Leadership()
	if lead.Leading || lead.Leader == s.config.ID {
		return leaderRoute{}, nil
	}
	contact, _ := s.replica.Contact()
	switch {
	case contact && lead.Leader == "":
		return leaderRoute{}, nil
	case !contact && s.clocks.OwnMS()-s.lastContactMS.Load() < reach.BrokenAfter.Milliseconds():
		return leaderRoute{}, nil // in an election, the probes still show the lost leader
	case !contact:
		lead.Leader = ""
	}
	path := s.links.Path(s.config.ID, lead.Leader, clock.Wall())
	if len(path) == 0 {
		return leaderRoute{leader: lead.Leader, next: lead.Leader, broken: contact}, nil
	}
	return leaderRoute{leader: path[len(path)-1], next: path[0], between: len(path) - 1, fenced: !contact}, path
}

func (s *Server) routeToLeader() leaderRoute {
	route, _ := s.findLeader()
	return route
}

// offeredPath returns GetServerStatusResponse.leader_path.
func (s *Server) offeredPath() []string {
	_, path := s.findLeader()
	if len(path) == 0 && !s.host.Leadership().Leading {
		return nil
	}
	offered := []string{string(s.config.ID)}
	for _, id := range path {
		offered = append(offered, string(id))
	}
	return offered
}

// noteResponse records a member's status as a probe, unless another server has taken over that member's address.
func (s *Server) noteResponse(id fsm.ServerID, resp *weirv1.GetServerStatusResponse, sentMS int64) {
	view, _, ok := s.replica.Local()
	if !ok || checkResponder(resp.GetHeader(), id) != nil || checkCluster(view, resp.GetCluster()) != nil {
		return
	}
	var path []fsm.ServerID
	for _, hop := range resp.GetLeaderPath() {
		path = append(path, fsm.ServerID(hop))
	}
	s.links.Responded(id, path, clock.Wall())
	s.rejections.Import(id, resp.GetRejectedNodes(), clock.Wall())
	s.clocks.Observe(string(id), sentMS, resp.GetWallUnixMs(), clock.Wall())
}

// noteConnection records whether a probe has failed to connect for one of the reasons that a wrong clock can cause.
func (s *Server) noteConnection(id fsm.ServerID, err error) {
	tlsErr, isTLS := errors.AsType[*identity.Error](err)
	bad := isTLS && slices.Contains([]string{identity.ReasonExpired, identity.ReasonNotYetValid, identity.ReasonRejected}, tlsErr.Reason)
	s.links.SetBadCertificate(id, bad)
	if bad {
		s.clocks.Extend(string(id), clock.Wall())
	}
}

// noteProber records that another member can call this server.
func (s *Server) noteProber(ctx context.Context) {
	caller, secure := ctx.Value(callerKey{}).(identity.Identity)
	for _, id := range metadata.ValueFromIncomingContext(ctx, outcome.MetaProber) {
		if !secure || caller.Require(id, identity.Server) == nil {
			s.links.Called(fsm.ServerID(id), clock.Wall())
		}
	}
}

// watchLinks keeps the routes current, and moves leadership if that is the only remedy.
func (s *Server) watchLinks(ctx context.Context) {
	handover := handover{server: s}
	ticker := s.config.Timers.NewTicker(linkPeriod)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
		}
		s.probeLinks(ctx)
		handover.step(ctx)
	}
}

func (s *Server) otherVoters() (ids []fsm.ServerID) {
	for _, m := range s.replica.Members() {
		if m.ID != s.config.ID && m.Voter {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (s *Server) probeLinks(ctx context.Context) {
	var peers []fsm.ServerID
	for _, m := range s.replica.Members() {
		if m.ID != s.config.ID && s.host.AddressOf(m.ID) != "" {
			peers = append(peers, m.ID)
		}
	}
	s.links.Track(peers, clock.Wall())
	contact, _ := s.replica.Contact()
	searching := !contact || s.routeToLeader().broken
	for _, id := range peers {
		if !s.links.BeginProbe(id, searching, clock.Wall()) {
			continue
		}
		s.host.Go(func() {
			defer s.links.EndProbe(id)
			ctx, cancel := context.WithTimeout(ctx, reach.BrokenAfter)
			defer cancel()
			_, _ = s.PeerStatus(ctx, id) // it records a response, and only the lack of one breaks a link
		})
	}
}

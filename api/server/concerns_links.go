package server

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/internal/reach"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

const (
	reasonAPIUnreachable = "SERVER_API_UNREACHABLE"
	reasonNodesRelayed   = "NODES_RELAYED"

	checkAddressStep = "Check that this address leads to the right machine, in DNS too, and that no firewall blocks its port."

	// relayedFor leaves a node the time to return to a leader that was only slow to accept its connection.
	relayedFor = 10 * time.Second
)

// detour describes the session of a node that reaches a follower's own address, but not the leader's.
type detour struct {
	node    fsm.NodeName
	via     string
	sinceMS int64
}

func (c *concernList) checkDetours() {
	s, count := c.server, 0
	var oldest *detour
	s.mu.Lock()
	for handle := range s.sessions {
		d := handle.detour.Load()
		if d == nil || c.nowMS-d.sinceMS < relayedFor.Milliseconds() {
			continue
		}
		count++
		if oldest == nil || d.sinceMS < oldest.sinceMS {
			oldest = d
		}
	}
	s.mu.Unlock()
	if oldest == nil {
		return
	}
	self, who := string(s.config.ID), oldest.node.Describe()
	if count > 1 {
		who += fmt.Sprintf(" and %d more", count-1)
	}
	c.add(&weirv1.Concern{
		Severity: actionRequired, Reason: reasonNodesRelayed, Subject: "server " + self, Server: self, SinceUnixMs: oldest.sinceMS,
		Summary:  advice.Sentence(who + " cannot reach the leader " + self),
		Cause:    fmt.Sprintf("Connections to %s fail. Work continues, relayed by server %s.", s.host.AddressOf(s.config.ID), oldest.via),
		NextStep: "Check the firewall, the routes and DNS between those machines and that address. The nodes then return by themselves.",
	})
}

// checkAPI lists a concern if a member takes part in Raft although API calls to it or from it fail, and reports whether it did.
func (c *concernList) checkAPI(m *weirv1.Member) bool {
	s, id, now := c.server, fsm.ServerID(m.GetId()), clock.Wall()
	appellants, callable := s.appellants(reach.Nobody), s.links.Callable(s.otherVoters(), now)
	predicate, address := "its API cannot be called", m.GetAddress()
	var callers string
	switch {
	case s.links.BadCertificate(id): // the address is right, and Raft only has an older connection
		return false
	case id == s.config.ID && !callable && len(appellants) > 0:
		callers = strings.Join(appellants, " and ")
	case !m.GetReachable() && s.links.Broken(id, now) && s.hearsOverRaft(id):
		callers = string(s.config.ID)
	case callable && slices.Contains(appellants, m.GetId()):
		callers, predicate, address = m.GetId(), "cannot call the leader's API", s.host.AddressOf(s.config.ID)
	default:
		return false
	}
	c.add(&weirv1.Concern{
		Severity: actionRequired, Reason: reasonAPIUnreachable, Subject: "server " + m.GetId(), Server: m.GetId(),
		Summary:  "Server " + m.GetId() + " is running, but " + predicate + ".",
		Cause:    fmt.Sprintf("Raft works, but calls from %s to %s fail.", callers, address),
		NextStep: checkAddressStep,
		Command:  "weir cluster status --stale",
	})
	return true
}

// appellants returns the followers that cannot call this leader, and have at least the given demand.
func (s *Server) appellants(least reach.Demand) (ids []string) {
	for _, m := range s.replica.Members() {
		if appeal, found := s.appealOf(m.ID); found && appeal.Demand >= least {
			ids = append(ids, string(m.ID))
		}
	}
	return ids
}

func (s *Server) hearsOverRaft(id fsm.ServerID) bool {
	if lead := s.host.Leadership(); !lead.Leading {
		contact, _ := s.replica.Contact()
		return contact && lead.Leader == id
	}
	return slices.ContainsFunc(s.replica.MemberStates(), func(m *weirv1.MemberState) bool {
		return m.GetId() == string(id) && m.GetCaughtUp()
	})
}

// blameUnreachableLeader corrects a concern about missing workers if they may be running, and only have no way to the leader.
func (s *Server) blameUnreachableLeader(x *weirv1.Concern) {
	if !s.routeToLeader().broken && len(s.appellants(reach.Clients)) == 0 {
		return
	}
	leader := s.host.Leadership().Leader
	cause := fmt.Sprintf("Workers may be running, but calls to the leader %s at %s fail.", leader, s.host.AddressOf(leader))
	x.Cause, x.Detail = strings.TrimSpace(x.GetCause()+" "+cause), x.GetDetail()+". "+cause
	x.NextStep, x.Command = "Check the firewall and DNS for that address, or move the leadership.", "weir cluster transfer"
}

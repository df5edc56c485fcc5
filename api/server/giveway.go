package server

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/api/internal/reach"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/host"
)

const (
	// appealFor is how long an appeal must last. A server that has just restarted or resumed needs a moment to renew its links.
	appealFor = time.Second
	// nodesMoveWithin lasts until workers with the default lease have left a silent leader.
	nodesMoveWithin = 5 * time.Second
	// A transfer pauses commits, so one that fails is not repeated at once.
	handoverRetry = 2 * time.Second
	// transferWait ends before a client's attempt does.
	transferWait = 1800 * time.Millisecond
)

// appealOf returns a follower's appeal to this server, if it leads.
func (s *Server) appealOf(id fsm.ServerID) (reach.Appeal, bool) {
	var appeal reach.Appeal
	note := s.replica.NoteOf(id)
	found := len(note) > 0 && json.Unmarshal(note, &appeal) == nil
	return appeal, found
}

// handover sends a follower's appeals, and acts on those that a leader receives.
type handover struct {
	server *Server

	since      map[fsm.ServerID]time.Time // when each current appeal began
	failedAt   time.Time
	callableAt time.Time // when a majority could last call this server
	followedAt time.Time // when it was last seen not to lead
}

func (h *handover) step(ctx context.Context) {
	s, now := h.server, clock.Wall()
	lead, otherVoters := s.host.Leadership(), s.otherVoters()
	own := reach.Standing{Demand: s.demands.Highest(now), Callable: s.links.Callable(otherVoters, now)}
	if own.Callable {
		h.callableAt = now
	}
	h.appeal(lead.Term, own)
	if !lead.Leading {
		h.since, h.followedAt = nil, now
		return
	}
	successors := h.successors(own, now)
	if now.Sub(h.failedAt) < handoverRetry {
		return
	}
	for _, id := range successors {
		if !slices.Contains(otherVoters, id) {
			continue
		}
		s.config.Logger.Warn("transferring leadership, because other servers cannot call this server's API",
			"to", id, "address", s.host.AddressOf(s.config.ID))
		_, err := s.replica.TransferLeadership(ctx, id)
		if err == nil {
			return
		}
		h.failedAt = clock.Wall()
		s.config.Logger.Warn("cannot transfer leadership", "error", err)
	}
}

func (h *handover) appeal(term uint64, own reach.Standing) {
	var note []byte
	if h.server.routeToLeader().broken {
		appeal := reach.Appeal{Standing: own}
		if id := h.server.wantedLeader.Load(); id != nil {
			appeal.TransferTo = *id
		}
		note, _ = json.Marshal(appeal) // its fields cannot fail
	}
	h.server.replica.SetNote(term, note)
}

// successors returns the servers to which this leader should hand over, beginning with an operator's choice.
func (h *handover) successors(own reach.Standing, now time.Time) (ids []fsm.ServerID) {
	s, since := h.server, map[fsm.ServerID]time.Time{}
	for _, m := range s.replica.Members() {
		appeal, found := s.appealOf(m.ID)
		if !found {
			continue
		}
		since[m.ID] = cmp.Or(h.since[m.ID], now)
		canCall := !s.links.Broken(m.ID, now)
		if appeal.TransferTo != "" {
			ids = slices.Insert(ids, 0, appeal.TransferTo)
		} else if now.Sub(since[m.ID]) >= appealFor && !h.awaitsNodes(appeal, now) && (canCall || !h.mayBeOutdated(own, appeal, now)) &&
			reach.GivesWay(own, appeal.Standing, canCall) {
			ids = append(ids, m.ID)
		}
	}
	h.since = since
	return ids
}

// awaitsNodes holds back a follower that nobody needs until the nodes have shown which server they reach, because it may have no link
// to that one. Waiting is pointless if they may turn to a server that cannot appeal.
func (h *handover) awaitsNodes(appeal reach.Appeal, now time.Time) bool {
	unheard := func(id fsm.ServerID) bool { return !h.server.hearsOverRaft(id) }
	return appeal.Demand == reach.Nobody && now.Sub(h.callableAt) < nodesMoveWithin && !slices.ContainsFunc(h.server.otherVoters(), unheard)
}

// mayBeOutdated reports whether the nodes that a follower counts may have moved to this server since it was elected. They need time to
// move, and the follower then remembers them for as long again. A transfer on their account would take the leader away from them, unless
// this server can relay for them.
func (h *handover) mayBeOutdated(own reach.Standing, appeal reach.Appeal, now time.Time) bool {
	return own.Demand == reach.Nodes && appeal.Demand == reach.Nodes && now.Sub(h.followedAt) < 2*nodesMoveWithin
}

// transferByAppeal serves a request for a transfer when neither the caller nor this server can call the leader.
func (s *Server) transferByAppeal(
	ctx context.Context, req *weirv1.TransferLeadershipRequest, route leaderRoute,
) (*weirv1.TransferLeadershipResponse, error) {
	id := cmp.Or(fsm.ServerID(req.GetId()), s.config.ID)
	if !slices.ContainsFunc(s.replica.Members(), func(m RaftMember) bool { return m.ID == id && m.Voter }) {
		return nil, &apierror.Error{
			Kind: apierror.TransferFailed, Text: fmt.Sprintf("server %s is not a voter", id),
			NextStep: "check the servers with: weir cluster status --stale",
		}
	}
	s.wantedLeader.Store(&id)
	defer s.wantedLeader.CompareAndSwap(&id, nil)
	ctx, cancel := context.WithTimeout(ctx, transferWait)
	defer cancel()
	for s.host.Leadership().Leader != id {
		if err := s.host.Sleep(ctx, host.PollPeriod); err != nil {
			return nil, s.cannotForward(route, fmt.Errorf("it has not handed over to %s either: %w", id, err))
		}
	}
	return &weirv1.TransferLeadershipResponse{Header: s.localHeader(), Leader: string(id)}, nil
}

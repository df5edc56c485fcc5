package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// Member is a server that is in the Raft configuration, or is joining or leaving it.
type Member struct {
	Peer
	Voter, Leaving bool
	// CaughtUp and Matched are the server's replication progress. Only the leader knows them.
	CaughtUp bool
	Matched  uint64

	// stored is the address in the Raft configuration; empty if the server is not in it.
	stored raft.ServerAddress
}

// Membership returns the servers by id.
func (n *Node) Membership() []Member {
	view, fault := n.machine.View()
	if fault != nil {
		return nil
	}
	var members []Member
	for _, s := range n.configuration() {
		members = append(members, Member{ID: fsm.ServerID(s.ID), Voter: s.Suffrage == raft.Voter, stored: s.Address})
	}
	for row := range view.Servers() {
		if (row.RaftAddress != "" || row.Leaving) && !slices.ContainsFunc(members, func(m Member) bool { return m.ID == row.ID }) {
			members = append(members, Member{ID: row.ID})
		}
	}
	_, leads := n.lead.leading()
	for i := range members {
		m := &members[i]
		row, _ := view.Server(m.ID)
		m.RaftAddress, m.Leaving = cmp.Or(row.RaftAddress, n.cfg.peerAddress(m.ID), dialable(string(m.stored))), row.Leaving
		m.CaughtUp, m.Matched = n.caughtUp(m.ID), n.progressOf(m.ID).matched
		if leads && m.ID == n.cfg.ID {
			m.CaughtUp, m.Matched = true, n.raft.LastIndex()
		}
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return members
}

// ErrQuorumAtRisk means that the cluster might not be able to commit after a removal.
var ErrQuorumAtRisk = errors.New("the removal would put quorum at risk")

// CheckRemoval returns an error that wraps [ErrQuorumAtRisk] unless the cluster keeps a caught-up majority without the
// server. It waits briefly, because a new leader has not heard from every follower yet.
func (n *Node) CheckRemoval(ctx context.Context, id fsm.ServerID) error {
	ctx, cancel := context.WithTimeout(ctx, baseElection)
	defer cancel()
	for {
		members := n.Membership()
		if _, leads := n.lead.leading(); !leads {
			return n.withHint(classError(ClassNotLeader, ""))
		}
		if slices.ContainsFunc(members, func(m Member) bool { return m.ID == id && m.Leaving }) {
			return nil // a retry
		}
		// Removals that are under way will complete too.
		err := checkRemoval(slices.DeleteFunc(members, func(m Member) bool { return m.Leaving }), id)
		if err == nil || clock.Sleep(ctx, n.cfg.Timers, retryDelay) != nil {
			return err
		}
	}
}

func checkRemoval(members []Member, id fsm.ServerID) error {
	if !slices.ContainsFunc(members, func(m Member) bool { return m.ID == id && m.Voter }) {
		return nil
	}
	remaining := 0
	var behind []fsm.ServerID
	for _, m := range members {
		if m.Voter && m.ID != id {
			remaining++
			if !m.CaughtUp {
				behind = append(behind, m.ID)
			}
		}
	}
	switch {
	case remaining == 0:
		return advice.Errorf("%w: %s is the last voter", ErrQuorumAtRisk, id).Next("join other servers first")
	case 2*len(behind) >= remaining:
		return advice.Errorf("%w: of the %d voters that would remain without %s, %v are down or lagging",
			ErrQuorumAtRisk, remaining, id, behind).
			Next("restart or remove those first")
	default:
		return nil
	}
}

// TransferLeadership makes a caught-up voter the leader and returns its id. An empty id selects any.
func (n *Node) TransferLeadership(ctx context.Context, id fsm.ServerID) (fsm.ServerID, error) {
	if _, leads := n.lead.leading(); !leads {
		return "", n.withHint(classError(ClassNotLeader, ""))
	}
	if id == n.cfg.ID {
		return id, nil
	}
	members := n.Membership()
	i := slices.IndexFunc(members, func(m Member) bool {
		return m.ID != n.cfg.ID && m.Voter && m.CaughtUp && !m.Leaving && (id == "" || id == m.ID)
	})
	switch {
	case i < 0 && id == "":
		return "", errors.New("no other voter is caught up")
	case i < 0:
		return "", fmt.Errorf("server %s is not a caught-up voter", id)
	}
	return members[i].ID, n.transferTo(ctx, members[i].ID, n.lead.stepDownTimeout())
}

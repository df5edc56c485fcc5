package server

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// PeerStatus calls GetServerStatus at another member.
func (s *Server) PeerStatus(ctx context.Context, id fsm.ServerID) (*weirv1.GetServerStatusResponse, error) {
	resp, err := s.memberStatus(ctx, &weirv1.Member{Id: string(id), Address: s.host.AddressOf(id)})
	if err != nil {
		return nil, err
	}
	return resp, checkResponder(resp.GetHeader(), id)
}

// PeerHash calls HashAt at another member.
func (s *Server) PeerHash(ctx context.Context, id fsm.ServerID, index uint64) (fsm.Digest, error) {
	resp, err := s.memberHash(ctx, &weirv1.Member{Id: string(id), Address: s.host.AddressOf(id)}, index)
	if err != nil {
		return fsm.Digest{}, err
	}
	return fsm.Digest{A: resp.GetHash().GetA(), B: resp.GetHash().GetB()}, checkResponder(resp.GetHeader(), id)
}

// checkResponder checks that a response comes from the server that was asked. A server may have taken over another's
// address, and its state hash would then count twice.
func checkResponder(h *weirv1.ResponseHeader, id fsm.ServerID) error {
	if h.GetServer() != string(id) {
		return fmt.Errorf("server %q responds at the address of server %s", h.GetServer(), id)
	}
	return nil
}

// checkState lists a concern if the state of a member differs from this server's, and reports whether it did.
func (c *concernList) checkState(id fsm.ServerID) bool {
	servers, disputed := c.server.replica.DifferingServers()
	index, differs := servers[id]
	if !differs {
		return false
	}
	x := &weirv1.Concern{
		Severity: actionRequired, Reason: outcome.ReasonStateDiffers, Subject: "server " + string(id), Server: string(id), Index: index,
		Summary: "Server " + string(id) + " has diverged.",
		Cause:   fmt.Sprintf("Its state at entry %d differs from that of the majority, so it stops.", index),
		NextStep: "Copy its data directory for a bug report, and test its memory. " +
			"Then start it again, which replaces its state with the leader's.",
		Command: "weir cluster status",
	}
	if disputed {
		x.Summary = "Server " + string(id) + " may have diverged."
		x.Cause = fmt.Sprintf("Its state at entry %d differs from that of server %s, and no majority shows which is correct.",
			index, c.server.config.ID)
		x.NextStep = "Start the servers that are down, so that a majority decides. Until then, no backups are made."
	}
	c.add(x)
	return true
}

package host

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/role"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

const termNotBegun = "this server has been elected but its term has not begun, which takes up to 60 s after a restore; retry"

// NotLeader returns a NotLeader error with a leader hint, or NoLeader if no other server is known to be the leader.
func (h *Host) NotLeader(lead role.Leadership) *apierror.Error {
	if lead.Leader == h.ID && !lead.Leading {
		return &apierror.Error{Kind: apierror.NoLeader, Text: termNotBegun}
	}
	if lead.Leader == "" || lead.Leader == h.ID {
		return &apierror.Error{Kind: apierror.NoLeader}
	}
	address := h.AddressOf(lead.Leader)
	text := fmt.Sprintf("this server is not the leader; the leader is %s", lead.Leader)
	if address != "" {
		text += " at " + address
	}
	return &apierror.Error{Kind: apierror.NotLeader, Text: text, Leader: lead.Leader, Address: address}
}

// OutOfContact is the error of a server that has no working leader.
func (h *Host) OutOfContact(lead role.Leadership) *apierror.Error {
	if lead.Leader == h.ID && !lead.Leading {
		return &apierror.Error{Kind: apierror.Fenced, Text: termNotBegun, Leader: lead.Leader}
	}
	return &apierror.Error{Kind: apierror.Fenced}
}

// AddressOf returns a server's announced API address, or "" if it has none.
func (h *Host) AddressOf(id fsm.ServerID) string {
	view, ok := h.AppliedView()
	if !ok {
		return ""
	}
	server, _ := view.Server(id)
	return server.Address
}

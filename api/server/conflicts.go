package server

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

const reasonOtherCluster = "SERVER_IN_OTHER_CLUSTER"

// checkDirectory lists a concern if a member's data directory is empty or belongs to another cluster, and reports whether it
// did. Such a member also looks unreachable or lagging. That concern must not be listed instead, because its advice to
// replace the server could destroy the only copy of a cluster's data.
func (c *concernList) checkDirectory(m *weirv1.Member) bool {
	if keepsUp := m.GetReachable() && m.GetInContact() && !m.GetLagging(); keepsUp && c.hasLeader() {
		return false
	}
	reason, detail := c.server.replica.DirectoryConflict(fsm.ServerID(m.GetId()))
	if reason == "" {
		return false
	}
	x := &weirv1.Concern{
		Severity: actionRequired, Reason: reason, Subject: "server " + m.GetId(), Server: m.GetId(), Detail: detail,
		Summary: "Server " + m.GetId() + " does not have its data directory.", Cause: advice.Sentence(detail),
		NextStep: "Mount its original data directory and start it again. If the data is lost, replace the server, or recover the " +
			"cluster if a majority has lost its data.",
		Command: "weir cluster status --stale",
	}
	if reason == reasonOtherCluster {
		x.Summary = "Server " + m.GetId() + " belongs to another cluster."
		x.Subject = "this cluster and server " + m.GetId()
		x.NextStep = "Delete no data directory: servers that started with empty ones have probably founded one of the two clusters. " +
			"Stop those servers, then mount their original directories, or recover the cluster from a server that kept its data."
	}
	c.add(x)
	return true
}

func (c *concernList) hasLeader() bool {
	ok, _ := c.server.replica.Contact()
	return ok
}

package raftnode

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
)

// The leader of thousands of nodes is slow at times: a garbage collection, or a wave of new sessions, keeps Raft's goroutines waiting for
// longer than its timeouts. An election would not help, because all those nodes would then reconnect to the successor at once, and depose
// it in turn. The timeouts that depose a leader therefore grow with the number of nodes, which every server knows from the state.
//
// The library lets its heartbeat and election timeouts change, but not its leader lease. That lease only makes a leader step down, and no
// read or renewal relies on it. The transport stretches it by reporting a heartbeat's success before the response has come.

const (
	// nodesPerStep is the number of nodes that raise the multiplier by one.
	nodesPerStep = 2000
	// maxStretch still ends an election early enough for most nodes to reconnect within the default lease of a worker.
	maxStretch = 4
)

// timing returns Config.Timing, stretched for the present number of nodes.
func (n *Node) timing() Timing {
	stretch := min(1+int(n.machine.activeNodes.Load())/nodesPerStep, maxStretch)
	if stretch == 1 {
		return n.cfg.Timing
	}
	return Timing{Multiplier: max(n.cfg.Timing.Multiplier, stretch)}
}

// contactTimeout returns Config.ContactTimeout, stretched by as much as the heartbeat timeout that it is derived from.
func (n *Node) contactTimeout() time.Duration {
	return n.cfg.ContactTimeout + 2*(n.timing().Heartbeat()-n.cfg.Timing.Heartbeat())
}

// stretchTimeouts sets the library's timeouts. A leader keeps the configured heartbeat timeout, because it uses that only for the period
// of its heartbeats, which must stay well below the unchanged lease.
func (n *Node) stretchTimeouts(c *raft.ReloadableConfig) {
	timing := n.timing()
	c.HeartbeatTimeout, c.ElectionTimeout = timing.Heartbeat(), timing.Election()
	if n.raft.State() == raft.Leader {
		c.HeartbeatTimeout = n.cfg.Timing.Heartbeat()
	}
}

// heartbeatInBackground sends a heartbeat of the library without waiting for the response, and reports whether it has. It does so
// only while the follower has responded within the stretched lease.
func (n *Node) heartbeatInBackground(peer raft.Server, q *raft.AppendEntriesRequest) bool {
	timing := n.timing()
	if timing == n.cfg.Timing || !isHeartbeat(q) || q.Term <= n.transport.silent.Load() {
		return false
	}
	// The library adds its own lease to the time of the last success.
	if p := n.progressOf(fsm.ServerID(peer.ID)); p.term != q.Term || n.since(p.responded) > timing.Lease()-n.cfg.Timing.Lease() {
		return false
	}
	if _, sending := n.transport.heartbeating.LoadOrStore(peer.ID, nil); sending {
		return true
	}
	request := *q // the library reuses its request
	n.transport.routines.Go(func() {
		defer n.transport.heartbeating.Delete(peer.ID)
		if !n.holdRedundant(fsm.ServerID(peer.ID), &request) {
			_ = n.transport.sendAppend(peer.ID, peer.Address, &request, &raft.AppendEntriesResponse{}) // a lasting failure ends the stretch
		}
	})
	return true
}

package raftnode

import (
	"errors"
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// checkNotRemovedOrRevoked rejects a server that was removed or whose certificate is revoked.
func (n *Node) checkNotRemovedOrRevoked(id fsm.ServerID) error {
	if n.currentRow(id).Removed {
		return fmt.Errorf("%s: server %s was removed from the cluster", fsm.ServerRemoved, id)
	}
	// The state machine never revokes a member. If a member appears to be revoked, this server's state is out of date, and it may
	// need that very member to catch up.
	if n.conns.tls == nil || n.inConfiguration(id) {
		return nil
	}
	view, fault := n.machine.View()
	if fault != nil {
		return nil //nolint:nilerr // the fault is this server's own and is stopping it; it says nothing about the peer
	}
	if v := view.CheckServerNotRevoked(id); !v.OK() {
		return errors.New(v.Code() + ": " + v.Sentence())
	}
	return nil
}

// closeRemovedOrRevoked closes the connections of servers that would no longer pass the handshake, which a connection performs only once.
func (n *Node) closeRemovedOrRevoked() {
	for conn, peer := range n.conns.peers() {
		if err := n.checkNotRemovedOrRevoked(peer); err != nil {
			n.peerLog.Info("closing a Raft connection", "server", peer, "error", err)
			_ = conn.Close()
		}
	}
}

// identify records which server has completed the handshake on a connection.
func (c *trackedConn) identify(peer fsm.ServerID) {
	c.from.mu.Lock()
	defer c.from.mu.Unlock()
	c.peer = peer
}

// peers returns the open connections that have completed the handshake, with the server at the other end.
func (s *stream) peers() map[*trackedConn]fsm.ServerID {
	s.mu.Lock()
	defer s.mu.Unlock()
	peers := make(map[*trackedConn]fsm.ServerID, len(s.open))
	for c := range s.open {
		if c.peer != "" {
			peers[c] = c.peer
		}
	}
	return peers
}

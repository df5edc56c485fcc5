package raftnode

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
)

// The Raft configuration in the log decides which servers are members. Config.Peers decides where they are dialed.

// storedMembers returns the latest Raft configuration.
func (n *Node) storedMembers() []Peer {
	future := n.raft.GetConfiguration() // returns a copy without blocking
	if future.Error() != nil {
		return nil
	}
	var peers []Peer
	for _, s := range future.Configuration().Servers {
		peers = append(peers, Peer{ID: fsm.ServerID(s.ID), RaftAddress: string(s.Address)})
	}
	return peers
}

// singleServer reports whether the cluster has no other server to transfer leadership to.
func (n *Node) singleServer() bool { return len(n.storedMembers()) == 1 }

// peerList formats peers canonically, for comparison and for messages.
func peerList(peers []Peer) string {
	items := make([]string, len(peers))
	for i, p := range peers {
		items[i] = string(p.ID) + "=" + strings.Replace(p.RaftAddress, "localhost:", "127.0.0.1:", 1)
	}
	slices.Sort(items)
	return strings.Join(items, ",")
}

// route returns the member stored under an address and the addresses to try for it. The stored address is the fallback,
// so that a mistake in Config.Peers does not disconnect a server that has not moved.
func (n *Node) route(stored string) (fsm.ServerID, []string) {
	for _, m := range n.storedMembers() {
		if m.RaftAddress != stored {
			continue
		}
		if configured := n.cfg.peerAddress(m.ID); configured != "" && configured != stored {
			return m.ID, []string{configured, stored}
		}
		return m.ID, []string{stored}
	}
	return "", []string{stored}
}

// self returns this server's handshake message.
func (n *Node) self() hello {
	h := n.known.self()
	h.Peers, h.Joined = peerList(n.Members()), n.raft.LastIndex() > 1
	return h
}

// meet decides whether to talk to another server. Each server writes its own peer list as entry 1 of term 1, so Raft
// would never detect or repair a difference: a server may join only with the same list as the others.
func (n *Node) meet(other hello, expect fsm.ServerID) error {
	self := n.self()
	if other.Peers == "" || other.Peers == self.Peers {
		return n.known.meet(other, expect)
	}
	mismatch := fmt.Errorf("the --peer lists differ; restart with the same list on every server: %s has %q, %s has %q",
		self.Server, self.Peers, other.Server, other.Peers)
	if !self.Joined || !other.Joined {
		return mismatch
	}
	if err := n.known.meet(other, expect); err != nil {
		return err
	}
	n.peerLog.Warn("accepted a server with a different peer list", "error", mismatch)
	return nil
}

// warnChangedPeers logs each difference between Config.Peers and the Raft configuration, and its effect.
func (n *Node) warnChangedPeers() {
	members := n.storedMembers()
	for _, m := range members {
		switch configured := n.cfg.peerAddress(m.ID); configured {
		case m.RaftAddress:
		case "":
			n.log.Warn("--peer omits a member, which remains a voter: --peer cannot change membership; add it to the list",
				"server", m.ID, "stored", m.RaftAddress)
		default:
			n.log.Warn("--peer changes a member's Raft address: the new address is tried first, then the stored one; use the same list on every server",
				"server", m.ID, "new", configured, "stored", m.RaftAddress)
		}
	}
	for _, p := range n.cfg.Peers {
		if !slices.ContainsFunc(members, func(m Peer) bool { return m.ID == p.ID }) {
			n.log.Warn("--peer lists a server that is not a member, which is ignored: --peer cannot change membership; remove it from the list",
				"server", p.ID, "members", peerList(members))
		}
	}
}

// correctBootstrap replaces the peer list of a server that has never received an entry, so that a mistake at the first
// start is fixed by a restart with the right list. Its term and vote are kept.
func (n *Node) correctBootstrap(logs raft.LogStore) error {
	_, last, err := logRange(logs, 0)
	if err != nil || last != 1 {
		return err
	}
	var l raft.Log
	if err := logs.GetLog(1, &l); err != nil {
		return fmt.Errorf("read log entry 1: %w", err)
	}
	data := raft.EncodeConfiguration(n.cfg.configuration())
	if l.Type != raft.LogConfiguration || bytes.Equal(l.Data, data) {
		return nil
	}
	n.log.Warn("--peer changed before this server joined a cluster: using the new list", "peers", peerList(n.cfg.Peers))
	l.Data = data
	return logs.StoreLog(&l)
}

// namedWire adds the server id to encoded addresses. The library records a vote under the candidate's encoded address,
// so a server that took over another's address could otherwise inherit its votes.
type namedWire struct{ wire }

// EncodePeer returns ADDRESS#ID.
func (namedWire) EncodePeer(id raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(string(address) + "#" + string(id))
}

// DecodePeer returns the address; earlier releases send no id.
func (namedWire) DecodePeer(b []byte) raft.ServerAddress {
	address, _, _ := bytes.Cut(b, []byte("#"))
	return raft.ServerAddress(address)
}

package raftnode

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// The Raft configuration in the log decides which servers are members. Its addresses are never updated: they only identify
// a server to the transport, and route finds where that server is now.

// storedAddress is a joiner's address in the Raft configuration: its real address, followed by its id. The library requires
// unique addresses, and the real one alone may not be: a member that has moved away from it is still stored under it.
func storedAddress(p Peer) raft.ServerAddress {
	return raft.ServerAddress(p.RaftAddress + "/" + string(p.ID))
}

func dialable(stored string) string {
	address, _, _ := strings.Cut(stored, "/")
	return address
}

// configuration returns the latest Raft configuration without blocking. The caller must not modify it.
func (n *Node) configuration() []raft.Server {
	return n.raft.GetConfiguration().Configuration().Servers
}

// storedMembers returns the servers of the latest Raft configuration.
func (n *Node) storedMembers() []Peer {
	var peers []Peer
	for _, s := range n.configuration() {
		peers = append(peers, Peer{ID: fsm.ServerID(s.ID), RaftAddress: dialable(string(s.Address))})
	}
	return peers
}

// singleServer reports whether the cluster has no other voter to transfer leadership to.
func (n *Node) singleServer() bool { return len(n.otherVoters()) == 0 }

// peerList formats peers canonically, for comparison and for messages.
func peerList(peers []Peer) string {
	items := make([]string, len(peers))
	for i, p := range peers {
		items[i] = string(p.ID) + "=" + strings.Replace(p.RaftAddress, "localhost:", "127.0.0.1:", 1)
	}
	slices.Sort(items)
	return strings.Join(items, ",")
}

// route returns the member stored under an address and the addresses to try for it: that of its latest handshake, that of
// Config.Peers, and the one it announced. The fallbacks keep a mistake in one of them from disconnecting a server.
func (n *Node) route(stored string) (fsm.ServerID, []string) {
	for _, s := range n.configuration() {
		if string(s.Address) != stored {
			continue
		}
		id := fsm.ServerID(s.ID)
		value, _ := n.advertised.Load(id)
		heard, _ := value.(string)
		var addresses []string
		for _, a := range []string{heard, n.cfg.peerAddress(id), cmp.Or(n.currentRow(id).RaftAddress, dialable(stored))} {
			if a != "" && !slices.Contains(addresses, a) {
				addresses = append(addresses, a)
			}
		}
		if len(addresses) > 0 {
			return id, addresses
		}
	}
	return "", []string{dialable(stored)}
}

// self returns this server's handshake message. Only founding members have a peer list to compare.
func (n *Node) self() hello {
	h := n.identity.self()
	h.Address, h.Joined = n.cfg.RaftAdvertise, n.raft.LastIndex() > 1
	if h.Lineage == "" && !n.identity.stored().Joiner {
		h.Peers = peerList(n.Members())
	}
	return h
}

// checkPeer validates a peer's handshake.
//
// It also compares the peer lists of founding members. Each of them writes its own --peer list as entry 1 of term 1. Raft assumes
// that entries with the same index and term are equal, so it would never detect or repair a difference. A founding member is
// therefore rejected if its list differs, unless both servers have received entries since, in which case the log decides
// membership.
func (n *Node) checkPeer(other hello, expect fsm.ServerID) error {
	self := n.self()
	n.noteConflict(other)
	if err := n.checkMember(self, other); err != nil {
		return err
	}
	var mismatch error
	if self.Peers != "" && other.Peers != "" && other.Peers != self.Peers {
		mismatch = advice.Errorf("the --peer lists differ").
			Next("use the same list on every server, or --join to add one: %s has %q, %s has %q",
				self.Server, self.Peers, other.Server, other.Peers)
		if !self.Joined || !other.Joined {
			return mismatch
		}
	}
	if err := n.identity.checkPeer(other, expect); err != nil {
		return err
	}
	if mismatch != nil {
		n.peerLog.Warn("accepted a server with a different peer list", "error", mismatch)
	}
	n.advertised.Store(other.Server, other.Address)
	return nil
}

// warnChangedPeers logs each difference between Config.Peers and the founding members, and its effect.
func (n *Node) warnChangedPeers() {
	if n.self().Peers == "" {
		return
	}
	for _, s := range n.configuration() {
		id, stored := fsm.ServerID(s.ID), string(s.Address)
		switch configured := n.cfg.peerAddress(id); {
		case stored != dialable(stored) || configured == cmp.Or(n.currentRow(id).RaftAddress, stored):
		case configured == "":
			n.log.Warn("--peer omits a member, which remains a voter; to remove it, run weir cluster remove", "server", id, "stored", stored)
		default:
			n.log.Warn("--peer changes a member's Raft address: the new address is tried first, then the stored one",
				"server", id, "new", configured, "stored", stored)
		}
	}
	members := n.storedMembers()
	for _, p := range n.cfg.Peers {
		if !slices.ContainsFunc(members, func(m Peer) bool { return m.ID == p.ID }) {
			n.log.Warn("--peer lists a server that is not a member, which is ignored; to add it, start it with --join",
				"server", p.ID, "members", peerList(members))
		}
	}
}

// correctBootstrap replaces the peer list of a server that has never received an entry, so that a mistake at the first
// start is fixed by a restart with the right list. Its term and vote are kept.
func (n *Node) correctBootstrap(logs raft.LogStore) error {
	_, last, err := logRange(logs, 0)
	if err != nil {
		return err
	}
	if err := n.checkJoin(last); err != nil || last != 1 || n.identity.stored().Joiner {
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

// DecodePeer returns the address.
func (namedWire) DecodePeer(b []byte) raft.ServerAddress {
	address, _, _ := bytes.Cut(b, []byte("#"))
	return raft.ServerAddress(address)
}

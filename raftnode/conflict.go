package raftnode

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
)

// Reason codes of members whose data directory does not fit this cluster.
const (
	// ReasonDirectoryLost means that a member has another data directory than the one that holds its votes.
	ReasonDirectoryLost = "DATA_DIR_LOST"
	// ReasonOtherCluster means that a member's data directory belongs to another cluster.
	ReasonOtherCluster = "SERVER_IN_OTHER_CLUSTER"
)

// directoryConflict is why a member's last handshake could not succeed.
type directoryConflict struct{ reason, detail string }

// DirectoryConflict returns a reason code and an explanation if the member's data directory, as of its last handshake, does not
// fit this cluster. Otherwise both are empty.
func (n *Node) DirectoryConflict(id fsm.ServerID) (reason, detail string) {
	value, _ := n.conflicts.Load(id)
	conflict, _ := value.(directoryConflict)
	return conflict.reason, conflict.detail
}

// noteConflict records or clears the conflict that a peer's handshake shows. If both the cluster and the directory differ, it
// records the cluster. Servers that lost their directories may have founded a new cluster, and they would otherwise report that
// the survivor, which has the real data, has lost its directory.
func (n *Node) noteConflict(other hello) {
	own := n.identity.self()
	switch {
	case !n.inConfiguration(other.Server):
	case own.Cluster != "" && other.Cluster != "" && own.Cluster != other.Cluster:
		n.conflicts.Store(other.Server, directoryConflict{
			ReasonOtherCluster, fmt.Sprintf("it has the data of cluster %s, but server %s is in cluster %s", other.Cluster, own.Server, own.Cluster),
		})
	case n.knowsOtherDirectory(other):
		n.conflicts.Store(other.Server, directoryConflict{
			ReasonDirectoryLost, "it was started with another data directory than the one that holds its log and votes",
		})
	default:
		n.conflicts.Delete(other.Server)
	}
}

// knowsOtherDirectory reports whether the state or an earlier handshake has another data directory for the peer.
func (n *Node) knowsOtherDirectory(peer hello) bool {
	known := []string{n.currentRow(peer.Server).Directory, n.identity.stored().Peers[peer.Server]}
	return slices.ContainsFunc(known, func(directory string) bool { return directory != "" && directory != peer.DirectoryID })
}

func (n *Node) inConfiguration(id fsm.ServerID) bool {
	return slices.ContainsFunc(n.configuration(), func(s raft.Server) bool { return s.ID == raft.ServerID(id) })
}

// rememberDirectories copies the members' directory ids from the state to the identity file, so that this server recognizes a
// peer that returns with an empty directory. Neither of the other sources is enough: two followers may never have exchanged a
// handshake, and a server that restarts without a leader cannot apply its log, so its state may lack the ids.
func (n *Node) rememberDirectories() {
	for _, s := range n.configuration() {
		id := fsm.ServerID(s.ID)
		if directory := n.currentRow(id).Directory; directory != "" && id != n.cfg.ID {
			if err := n.identity.remember(id, directory); err != nil {
				n.peerLog.Warn("cannot update the identity file", "error", err)
			}
		}
	}
}

// remember records a peer's directory id, unless it has one.
func (g *identityStore) remember(peer fsm.ServerID, directory string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, met := g.id.Peers[peer]; met {
		return nil
	}
	return g.update(func(id *identity) { id.Peers[peer] = directory })
}

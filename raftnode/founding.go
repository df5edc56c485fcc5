package raftnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A server with --peer and an empty data directory cannot tell a first start from a lost volume. If a majority of the servers
// lose their volumes together, Raft would let them elect each other and found a second, empty cluster. Such a server therefore
// exchanges no Raft messages until it has tried a handshake with every peer, and none that has the cluster's log objects.
//
// A peer that cannot be reached does not count as an objection, because a first start must work with a minority missing.

// mayFound reports whether this server has only its own bootstrap entry, and so could take part in founding a cluster.
func (n *Node) mayFound() bool {
	id := n.identity.stored()
	return !id.Joiner && id.Lineage == "" && n.raft.LastIndex() <= 1
}

// holdUntilNoObjection blocks Raft's traffic on a server that may found a cluster, until its peers allow that. It must be
// called before the stream starts.
func (n *Node) holdUntilNoObjection() (consult func()) {
	if !n.mayFound() {
		return func() {}
	}
	n.conns.released = make(chan struct{})
	return func() {
		var peers sync.WaitGroup
		for _, s := range n.configuration() {
			if s.ID != raft.ServerID(n.cfg.ID) {
				peers.Go(func() { n.awaitNoObjection(s) })
			}
		}
		peers.Wait()
		if n.latch.get() == nil {
			close(n.conns.released)
		}
	}
}

// awaitNoObjection returns once the peer has accepted this server, or has failed to answer without ever having objected. A
// survivor that objects and then fails still has the cluster's data.
func (n *Node) awaitNoObjection(peer raft.Server) {
	for objected := false; ; {
		conn, err := n.conns.dial(peer.Address, handshakeTimeout)
		if err == nil {
			_ = conn.Close() // the handshake was all that was needed
			return
		}
		if e, ok := errors.AsType[*handshakeRejectedError](err); ok && raft.ServerID(e.by.Server) == peer.ID && n.isSurvivor(e.by) {
			objected = true
			n.peerLog.Error("not founding a cluster, because a server that has a cluster's data rejects this one; "+
				"check that the data directory is mounted, and --peer", "server", peer.ID, "cluster", e.by.Cluster, "error", e)
		}
		if !objected || !n.conns.pause(announceLater) || n.latch.get() != nil {
			return
		}
	}
}

// isSurvivor reports whether a peer has the log of the cluster that this server is meant to be part of. A different --cluster
// states that it is meant to be part of another.
func (n *Node) isSurvivor(peer hello) bool {
	hasLog := peer.Joined || (peer.Version == helloV1 && peer.Cluster != "") // version 1 does not send Joined
	own := n.identity.self().Cluster
	return hasLog && (own == "" || own == peer.Cluster)
}

// provesLostDirectory reports whether a rejection shows that this server has lost its data directory. Two servers can each know
// the other with another directory, when a volume is mounted again after an emptied majority has run. The one that has a log
// then does not believe its peer.
func (n *Node) provesLostDirectory(e *handshakeRejectedError) bool {
	if !strings.HasPrefix(e.reason, lostDirectoryText(n.cfg.ID)) || !n.isSurvivor(e.by) {
		return false
	}
	return n.mayFound() || !n.knowsOtherDirectory(e.by)
}

func (n *Node) lostDirectoryFault(by hello) *FaultError {
	return &FaultError{
		Cause: FaultCluster,
		What: fmt.Sprintf("%s: server %s of cluster %s knows server %s with another data directory than %s, so its log and votes are missing",
			ReasonDirectoryLost, by.Server, by.Cluster, n.cfg.ID, n.cfg.DataDir),
		Advice: "if the directory's volume is not mounted or --data is wrong, correct that and start the server again; if the data is " +
			"lost and a majority still runs, " + repairRejoin + "; if a majority has lost its data, keep the directory of " +
			string(by.Server) + " and recover the cluster from it with: weir server restore --from",
	}
}

// errHeld is the failure of Raft's connections while a server waits for its peers' objections.
var errHeld = errors.New("this server has an empty data directory, and waits until no other server objects to founding a cluster")

// awaitRelease waits until Raft may use the stream's connections.
func (s *stream) awaitRelease(timeout time.Duration) error {
	if s.released == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	select {
	case <-s.released:
		return nil
	case <-s.done:
		return net.ErrClosed
	case <-ctx.Done():
		return errHeld
	}
}

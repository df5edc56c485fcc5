package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A server that starts with --peer and an empty data directory cannot tell whether the cluster is new or its own volume was lost.
// If a majority of the servers lose their volumes together, Raft would let them elect each other and found a second, empty
// cluster.
//
// Such a server therefore exchanges no Raft messages until every peer has accepted its handshake. A peer that is down does not count
// as accepting, because it may be the one that still has the cluster's log (a survivor). The handshakes also tell each founder the
// directory ids of all others, so from then on any one of them rejects a founder that returns with an empty directory.
//
// A founder that is late need not wait for all. Once a survivor accepts it, the cluster exists, and it only has to catch up.
//
// No peer can object if all directories are lost together, or if there are no peers. The cluster file covers that; see clusterfile.go.

// mayFound reports whether this server has only its own bootstrap entry, and so could take part in founding a cluster.
func (n *Node) mayFound() bool {
	id := n.identity.stored()
	return !id.Joiner && id.Lineage == "" && n.raft.LastIndex() <= 1
}

// holdUntilNoObjection blocks Raft's traffic if this server may found a cluster. It must be called before the stream starts. The
// caller then runs consult, which asks the peers and lifts the block once they have accepted it.
func (n *Node) holdUntilNoObjection() (consult func()) {
	if !n.mayFound() {
		return func() {}
	}
	n.conns.released = make(chan struct{})
	return func() {
		poll := foundingPoll{answers: map[raft.ServerID]foundingAnswer{}}
		for delay := announceSoon; ; delay = min(2*delay, announceLater/2) {
			n.askPeers(&poll)
			if n.latch.get() != nil {
				return
			}
			missing := poll.missing()
			if len(missing) == 0 {
				close(n.conns.released)
				return
			}
			if delay == announceLater/2 { // servers that start together are not worth a warning
				n.peerLog.Warn("not founding a cluster until every server in --peer has accepted this one; start them, "+
					"and if the cluster has run before, check that the data directory is mounted", "missing", missing)
			}
			if !n.conns.pause(delay) {
				return
			}
		}
	}
}

// foundingAnswer is a peer's latest response to the handshake of a server that has no data.
type foundingAnswer int

const (
	notAccepted foundingAnswer = iota
	acceptedByFounder
	acceptedBySurvivor
	rejectedBySurvivor
)

// foundingPoll has an answer for each peer. Silence does not change one: a survivor that has become unreachable still has its data.
type foundingPoll struct {
	mu      sync.Mutex
	answers map[raft.ServerID]foundingAnswer
}

// missing returns the peers whose acceptance this server still needs.
func (p *foundingPoll) missing() (peers []raft.ServerID) {
	clusterExists := slices.Contains(slices.Collect(maps.Values(p.answers)), acceptedBySurvivor)
	for _, id := range slices.Sorted(maps.Keys(p.answers)) {
		if answer := p.answers[id]; answer == rejectedBySurvivor || (answer == notAccepted && !clusterExists) {
			peers = append(peers, id)
		}
	}
	return peers
}

// askPeers tries one handshake with each peer.
func (n *Node) askPeers(poll *foundingPoll) {
	var peers sync.WaitGroup
	for _, s := range n.configuration() {
		if s.ID == raft.ServerID(n.cfg.ID) {
			continue
		}
		peers.Go(func() {
			answer := n.askPeer(s)
			poll.mu.Lock()
			defer poll.mu.Unlock()
			poll.answers[s.ID] = cmp.Or(answer, poll.answers[s.ID])
		})
	}
	peers.Wait()
}

func (n *Node) askPeer(peer raft.Server) foundingAnswer {
	conn, other, err := n.conns.dial(peer.Address, handshakeTimeout)
	if err == nil {
		_ = conn.Close() // the handshake was all that was needed
		if n.isSurvivor(other) {
			return acceptedBySurvivor
		}
		return acceptedByFounder
	}
	e, rejected := errors.AsType[*handshakeRejectedError](err)
	if rejected && raft.ServerID(e.by.Server) == peer.ID && n.isSurvivor(e.by) {
		n.peerLog.Error("not founding a cluster, because a server that has a cluster's data rejects this one; "+
			"check that the data directory is mounted, and --peer", "server", peer.ID, "cluster", e.by.Cluster, "error", e)
		return rejectedBySurvivor
	}
	if _, unreachable := errors.AsType[*net.OpError](err); !unreachable {
		n.peerLog.Warn("the handshake with a founding server has failed", "server", peer.ID, "error", err)
	}
	return notAccepted
}

// isSurvivor reports whether a peer has the log of the cluster that this server is meant to be part of. If this server was given
// a --cluster that differs from the peer's, the user intends it for another cluster, and the peer does not count.
func (n *Node) isSurvivor(peer hello) bool {
	own := n.identity.self().Cluster
	return peer.Joined && (own == "" || own == peer.Cluster)
}

// provesLostDirectory reports whether a rejection shows that this server has lost its data directory.
//
// The accusation can be mutual. Suppose that a majority has run with empty directories, and a server with its original directory
// then returns: each side knows the other under another directory id. A server that has a log therefore ignores the accusation if
// it comes from a peer whose own directory has changed.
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
var errHeld = errors.New("this server has an empty data directory, and waits until all other servers agree to found a cluster")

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

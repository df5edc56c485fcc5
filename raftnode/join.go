package raftnode

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// JoinRequest returns the command that describes this server. Its Member field is false until the server has received
// entries; until then a server with [Config.Join] must send it to the cluster, and pass the response to [Node.Joined].
func (n *Node) JoinRequest() *fsm.JoinServer {
	return &fsm.JoinServer{
		Server: n.cfg.ID, Address: n.cfg.GRPCAddress, RaftAddress: n.cfg.RaftAdvertise, Directory: n.identity.self().DirectoryID,
		HighestLevel: HighestLevel, Member: n.raft.LastIndex() > 0,
	}
}

// Joined stores the cluster that accepted this server, whose leader may then replicate to it.
func (n *Node) Joined(cluster, restored string) error {
	return n.identity.adopt(cluster, lineage(restored))
}

// Lineage identifies the restore that this server's log descends from; it is empty if there was none.
func (n *Node) Lineage() string { return string(n.identity.self().Lineage) }

// currentRow returns a server's row. The rows of a restored snapshot describe the previous cluster, so they do not count.
func (n *Node) currentRow(id fsm.ServerID) fsm.Server {
	view, fault := n.machine.View()
	if fault != nil || n.identity.self().Lineage.pending(view) {
		return fsm.Server{}
	}
	row, _ := view.Server(id)
	return row
}

// checkMember rejects a peer that the state knows to be removed or to have another data directory. An unknown peer is
// accepted: a lagging follower must follow a leader that joined in the meantime.
func (n *Node) checkMember(self, other hello) error {
	if self.Cluster != "" && other.Cluster != "" && self.Cluster != other.Cluster {
		return nil // identityStore.checkPeer rejects it and names both clusters
	}
	if self.Lineage != other.Lineage {
		older := other.Server
		if self.Lineage < other.Lineage {
			older = self.Server
		}
		return advice.Errorf("%s: server %s is not part of the restored cluster", reasonTooOld, older).
			Next("start it with --join and an empty data directory")
	}
	if err := n.checkNotRemovedOrRevoked(other.Server); err != nil {
		return err
	}
	if row := n.currentRow(other.Server); row.Directory != "" && row.Directory != other.DirectoryID {
		return lostDirectory(other.Server)
	}
	return nil
}

const reasonTooOld = "GENERATION_TOO_OLD"

// rejected stops this server if a peer's rejection of its handshake is final.
func (n *Node) rejected(e *handshakeRejectedError) {
	self := n.identity.self()
	n.noteConflict(e.by)
	switch {
	case n.provesLostDirectory(e):
		_ = n.latch.report(n.lostDirectoryFault(e.by))
	case self.Cluster == "" || e.by.Cluster != self.Cluster:
	case e.by.Lineage > self.Lineage:
		_ = n.latch.report(&FaultError{
			Cause:  FaultCluster,
			Advice: "move the data directory aside, keep it until the restored cluster works, and start this server with --join",
			What: fmt.Sprintf("%s: server %s reports that the cluster was restored after this data directory was created",
				reasonTooOld, e.by.Server),
		})
	case strings.HasPrefix(e.reason, fsm.ServerRemoved.String()):
		_ = n.latch.report(Removed(n.cfg.ID))
	}
}

// Removed returns the error that a removed server exits with.
func Removed(id fsm.ServerID) *FaultError {
	summary, _, nextStep := fsm.Verdict{Reason: fsm.ServerRemoved, Facts: fsm.Facts{Server: id}}.Explain()
	return &FaultError{Cause: FaultRemoved, What: summary, Advice: nextStep}
}

// probePeers runs once a second, and has two jobs.
//
// It updates the peers that this server accepts from the replicated state: it records their directory ids, and disconnects those
// that were removed or revoked.
//
// While this server has no leader, it also dials the other members, for the sake of the handshake. A removed server no longer
// receives the log, and learns of its removal only from a rejected handshake. The handshake also tells the peers if this server's
// address has changed, which they would not otherwise learn from a non-voter, since it never starts an election.
func (n *Node) probePeers(ctx context.Context) {
	for n.conns != nil && clock.Sleep(ctx, n.cfg.Timers, announceLater) == nil {
		if n.raft.LastIndex() > 0 && !n.identity.hasLog() { // a joiner now has a log to lose
			if err := n.identity.markHasLog(); err != nil {
				n.peerLog.Warn("cannot update the identity file", "error", err)
			}
		}
		n.rememberDirectories()
		n.closeRemovedOrRevoked()
		for _, s := range n.configuration() {
			if ok, _ := n.Contact(); ok || ctx.Err() != nil || fsm.ServerID(s.ID) == n.cfg.ID {
				continue
			}
			if err := n.probePeer(ctx, s.Address); err != nil {
				n.log.Debug("cannot reach a server", "server", s.ID, "error", err)
			}
		}
	}
}

func (n *Node) probePeer(ctx context.Context, address raft.ServerAddress) error {
	var detached group // shutdown must not wait for a dial
	return detached.await(ctx, func() error {
		conn, _, err := n.conns.dial(address, handshakeTimeout)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// checkJoin rejects Config.Join where it cannot have the intended effect, and its absence where it is needed.
func (n *Node) checkJoin(last uint64) error {
	id := n.identity.stored()
	switch {
	case n.cfg.Join && !id.Joiner && last == 1:
		return fmt.Errorf("the data directory %s was first started without --join and holds no data: empty it, then join", n.cfg.DataDir)
	case !n.cfg.Join && id.Joiner && id.Cluster == "":
		return errors.New("this server has not joined a cluster yet: start it with --join, or empty its data directory to create a cluster")
	case n.cfg.Join && !id.Joiner: // founders are given --join afterwards, so that they cannot found again
		n.log.Info("--join is ignored: the data directory already belongs to a cluster", "cluster", id.Cluster)
	}
	return nil
}

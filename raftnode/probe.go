package raftnode

import (
	"context"
	"sync"

	"github.com/weir-project/weir/fsm"
)

// Prober queries another server outside Raft, so that a response depends on neither its log nor its disk.
type Prober interface {
	// Status returns what the server reports about itself.
	Status(ctx context.Context, id fsm.ServerID) (PeerStatus, error)
	// HashAt returns the server's result of [Node.HashAt], and fails if there is none.
	HashAt(ctx context.Context, id fsm.ServerID, index uint64) (fsm.Digest, error)
}

// PeerStatus is what a server reports about itself.
type PeerStatus struct {
	// Cluster is the cluster id in its state. It is empty if it has applied no entries, or has stopped after a fatal error.
	Cluster string
	// Applied is its last applied index.
	Applied uint64
	// LowOnSpace means that its disk is nearly or completely full.
	LowOnSpace bool
}

// peerSpace is what the leader knows about the disk of a voter.
type peerSpace uint8

const (
	spaceUnknown peerSpace = iota
	spaceEnough
	spaceLow
	spaceUnreachable
)

// spaceProbes holds the probe results of one leader term.
type spaceProbes struct {
	results  sync.Map // fsm.ServerID to peerSpace
	inFlight sync.Map
}

func (p *spaceProbes) of(id fsm.ServerID) peerSpace {
	value, _ := p.results.Load(id)
	result, _ := value.(peerSpace)
	return result
}

// start probes a peer in the background, unless its previous probe has not returned.
func (p *spaceProbes) start(n *Node, id fsm.ServerID) {
	if n.cfg.Prober == nil {
		return
	}
	if _, busy := p.inFlight.LoadOrStore(id, true); busy {
		return
	}
	go func() {
		defer p.inFlight.Delete(id)
		ctx, cancel := context.WithTimeout(context.Background(), n.cfg.CommitTimeout)
		defer cancel()
		status, err := n.cfg.Prober.Status(ctx, id)
		p.record(id, status, err == nil)
	}()
}

func (p *spaceProbes) record(id fsm.ServerID, status PeerStatus, responded bool) {
	switch {
	case !responded:
		p.results.Store(id, spaceUnreachable)
	case status.LowOnSpace:
		p.results.Store(id, spaceLow)
	default:
		p.results.Store(id, spaceEnough)
	}
}

package raftnode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// serveRepair is the leader's side of a repair; see repair.go.
func (n *Node) serveRepair(conn net.Conn, peer fsm.ServerID) {
	out := activeConn{conn}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var keepalive group
	keepalive.Go(func() {
		defer cancel() // the peer has gone, or this server has closed its connections
		ticker := n.cfg.Timers.NewTicker(repairKeepalive)
		defer ticker.Stop()
		for {
			if _, err := io.WriteString(out, "\n"); err != nil {
				return
			}
			select {
			case <-ticker.C():
			case <-ctx.Done():
				return
			case <-n.inbox.done:
				return
			}
		}
	})
	offer, state, err := n.offerRepair(ctx, peer)
	cancel()
	<-keepalive.idle()
	if err != nil {
		offer = repairOffer{Error: err.Error()}
	} else {
		defer func() { _ = state.Close() }() // it is read-only
		n.log.Warn("sending the state to a server whose data is damaged", "peer", peer, "index", offer.Snapshot.Index)
	}
	data, err := json.Marshal(offer)
	if err == nil {
		_, err = out.Write(data)
	}
	if err == nil && state != nil {
		_, err = io.Copy(out, state)
	}
	if err != nil {
		n.peerLog.Warn("cannot respond to a server whose data is damaged", "peer", peer, "error", err)
	}
}

// offerRepair opens a snapshot that covers every entry of this leader's log.
func (n *Node) offerRepair(ctx context.Context, peer fsm.ServerID) (repairOffer, io.ReadCloser, error) {
	term, leads := n.lead.leading()
	if !leads {
		return repairOffer{}, nil, errors.New("it is not the leader")
	}
	if !slices.ContainsFunc(n.storedMembers(), func(m Peer) bool { return m.ID == peer }) {
		return repairOffer{}, nil, fmt.Errorf("server %s is not a member of the cluster", peer)
	}
	last := n.raft.LastIndex()
	committing, cancel := context.WithTimeout(ctx, n.cfg.ProposeTimeout)
	defer cancel()
	if err := n.WaitApplied(committing, last); err != nil {
		return repairOffer{}, nil, fmt.Errorf("it cannot commit its entries: %w", err)
	}
	if err := n.Snapshot(ctx); err != nil {
		return repairOffer{}, nil, err
	}
	metas, err := n.snaps.List()
	if err != nil {
		return repairOffer{}, nil, err
	}
	if now, _ := n.lead.leading(); now != term || len(metas) == 0 || metas[0].Index < last {
		return repairOffer{}, nil, errors.New("it is no longer the leader")
	}
	if err := n.ConfirmState(ctx, metas[0].Index); err != nil {
		return repairOffer{}, nil, err
	}
	meta, state, err := n.snaps.Open(metas[0].ID)
	return repairOffer{Term: term, Snapshot: meta}, state, err
}

package raftnode

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
)

// quorumCheck proves that no other leader had been elected when the check began: a majority of the voters responds, in this
// server's term, to heartbeats that are sent afterwards. It relies on no clock and writes nothing.
//
// The library's VerifyLeader is not such a proof. It counts responses to heartbeats sent before the call, so with delayed
// responses a deposed leader passes it after its successor has committed.
type quorumCheck struct {
	n *Node
	// slots maps each raft.ServerID to a semaphore, so that an unresponsive voter holds only one connection.
	slots    sync.Map
	routines group
}

// run returns whether the quorum responded before the context or the term ended.
func (c *quorumCheck) run(ctx context.Context, t *leaderTerm) bool {
	if c.n.raft.State() != raft.Leader || c.n.raft.CurrentTerm() != t.term {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	servers := c.n.configuration()
	confirmations, voters := make(chan struct{}, len(servers)), 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID == raft.ServerID(c.n.cfg.ID) {
			confirmations <- struct{}{}
		} else {
			c.routines.Go(func() { c.query(ctx, s, t.term, confirmations) })
		}
	}
	for range voters/2 + 1 {
		select {
		case <-confirmations:
		case <-t.revoked:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// query sends heartbeats to a voter until it responds or the check ends.
func (c *quorumCheck) query(ctx context.Context, voter raft.Server, term uint64, confirmations chan<- struct{}) {
	value, _ := c.slots.LoadOrStore(voter.ID, make(chan struct{}, 1))
	slot, _ := value.(chan struct{})
	select {
	case slot <- struct{}{}:
		defer func() { <-slot }()
	case <-ctx.Done():
		return
	}
	q := c.n.transport.heartbeat(c.n.cfg.ID, term)
	var a raft.AppendEntriesResponse
	for c.n.transport.sendAppend(voter.ID, voter.Address, q, &a) != nil {
		if clock.Sleep(ctx, c.n.cfg.Timers, retryDelay) != nil {
			return
		}
	}
	if a.Success && a.Term == term {
		confirmations <- struct{}{}
	}
}

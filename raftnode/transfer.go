package raftnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// libraryTransferTimeout is the text of the library's error, which has no sentinel.
const libraryTransferTimeout = "leadership transfer timeout"

// otherVoters returns the voters of the latest configuration, without this server.
func (n *Node) otherVoters() []raft.Server {
	return slices.DeleteFunc(slices.Clone(n.raft.GetConfiguration().Configuration().Servers), func(s raft.Server) bool {
		return s.Suffrage != raft.Voter || fsm.ServerID(s.ID) == n.cfg.ID
	})
}

// transfer hands leadership to the most suitable voter.
func (n *Node) transfer(ctx context.Context, limit time.Duration) error {
	return n.transferTo(ctx, "", limit)
}

// transferTo makes one attempt, of at most limit, to hand leadership to a voter; an empty id selects one.
func (n *Node) transferTo(ctx context.Context, id fsm.ServerID, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	target, err := n.awaitTarget(ctx, id, max(n.cfg.Timing.Election(), limit/3))
	if err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	err = n.proposer.routines.await(ctx, func() error {
		err := n.raft.LeadershipTransferToServer(target.ID, target.Address).Error()
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			n.lead.transferred.Store(new(n.cfg.Clock.Now()))
		}
		if err != nil {
			return errors.New(err.Error()) // not wrapped, to hide the library's sentinels
		}
		return nil
	})
	if err != nil && (ctx.Err() != nil || err.Error() == libraryTransferTimeout) {
		return advice.Errorf("transfer leadership to %s: %w: it takes several round trips, which must fit into the election timeout of %v",
			target.ID, err, n.cfg.Timing.Election()).
			Next("if the servers are far apart, raise --timing-multiplier on all of them")
	}
	if err != nil {
		return fmt.Errorf("transfer leadership to %s: %w", target.ID, err)
	}
	return nil
}

// awaitTarget waits for a caught-up voter to accept an AppendEntries request, which a live one does every few commit
// intervals. The library would choose by log position alone, even a dead server, and a second transfer to a server whose
// replication is blocked never ends (hashicorp/raft #696).
func (n *Node) awaitTarget(ctx context.Context, id fsm.ServerID, limit time.Duration) (raft.Server, error) {
	began := n.cfg.Clock.Now()
	voters := slices.DeleteFunc(n.otherVoters(), func(s raft.Server) bool { return id != "" && fsm.ServerID(s.ID) != id })
	before := make([]*clock.Reading, len(voters))
	for i, s := range voters {
		before[i] = n.progressOf(fsm.ServerID(s.ID)).stored
	}
	for len(voters) > 0 && n.since(&began) < limit {
		if n.raft.State() != raft.Leader {
			return raft.Server{}, ErrNotLeader
		}
		n.releaseHeld()
		acceptLow := id != "" || n.since(&began) > limit/3 // servers with disk space get a head start
		for i, s := range voters {
			peer := fsm.ServerID(s.ID)
			if n.progressOf(peer).stored != before[i] && n.caughtUp(peer) && (acceptLow || n.watchdog.probes.Load().of(peer) != spaceLow) {
				return s, nil
			}
		}
		if err := clock.Sleep(ctx, n.cfg.Timers, n.cfg.Timing.Commit()/4); err != nil {
			return raft.Server{}, err
		}
	}
	if id != "" {
		return raft.Server{}, fmt.Errorf("server %s is not a reachable, caught-up voter", id)
	}
	return raft.Server{}, errors.New("no other voter is reachable and caught up")
}

// transferIsStuck reports whether the library rejected an entry because of a transfer whose last RPC must have ended. It
// will then reject every entry of every term until the process restarts.
func (l *leadership) transferIsStuck(err error) bool {
	return errors.Is(err, ErrTransferring) && l.n.since(l.transferred.Load()) > 2*transportTimeouts*l.n.cfg.Timing.Heartbeat()
}

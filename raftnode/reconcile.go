package raftnode

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

const (
	reconcilePeriod = 100 * time.Millisecond
	// promoteAfter is how long a non-voter must stay caught up before it may vote.
	promoteAfter = 2 * time.Second
)

// reconciler makes the Raft configuration match the state's server rows during one leader term. A join or removal takes several
// steps, and the leader may change between any two. The request is therefore only recorded in the state, and each leader derives
// the next step from the difference between the state and the configuration:
//
//   - A joining server is added as a non-voter, and promoted once it has stayed caught up for promoteAfter.
//   - A leaving server is removed from the configuration, and only then marked as removed in the state.
//
// The reconciler is the only caller of the library's configuration changes, and makes one at a time. That is what keeps two
// changes from racing: the library's own prevIndex check cannot be used, because GetConfiguration always returns the index 0.
type reconciler struct {
	n    *Node
	term uint64
	// stableSince is when each non-voter last caught up.
	stableSince map[fsm.ServerID]*clock.Reading
}

func (n *Node) reconcile(ctx context.Context) {
	r := &reconciler{}
	for range n.every(ctx, reconcilePeriod) {
		term, leads := n.lead.leading()
		if !leads {
			continue
		}
		if r.term != term {
			r = &reconciler{n: n, term: term, stableSince: map[fsm.ServerID]*clock.Reading{}}
		}
		members := n.Membership()
		r.observe(members)
		for _, m := range members {
			acted, err := r.step(ctx, m, members)
			if err != nil && ctx.Err() == nil {
				n.peerLog.Warn("a membership change is waiting", "server", m.ID, "error", err)
			}
			if acted {
				break // members is out of date
			}
		}
	}
}

func (r *reconciler) observe(members []Member) {
	now := r.n.cfg.Clock.Now()
	for _, m := range members {
		if m.Voter || m.Leaving || !m.CaughtUp {
			delete(r.stableSince, m.ID)
		} else if r.stableSince[m.ID] == nil {
			r.stableSince[m.ID] = &now
		}
	}
}

// step makes the next change that a member needs, and reports whether it attempted one.
func (r *reconciler) step(ctx context.Context, m Member, members []Member) (bool, error) {
	n, id, timeout := r.n, raft.ServerID(m.ID), r.n.cfg.CommitTimeout
	switch {
	case m.Leaving && m.stored == "":
		return true, Outcome(n.Propose(ctx, fsm.Proposal{Term: r.term, By: "leader", Command: &fsm.RemoveServer{Server: m.ID, Done: true}}))
	case m.Leaving:
		if err := checkRemoval(members, m.ID); err != nil {
			return false, err
		}
		if m.ID == n.cfg.ID { // the next leader removes this server
			_, err := n.TransferLeadership(ctx, "")
			return true, err
		}
		return true, r.await(ctx, n.raft.RemoveServer(id, 0, timeout), "removed a server", m)
	case m.stored == "":
		return true, r.await(ctx, n.raft.AddNonvoter(id, storedAddress(m.Peer), 0, timeout), "added a non-voter", m)
	case r.stable(m) && r.mayPromote(members):
		return true, r.await(ctx, n.raft.AddVoter(id, m.stored, 0, timeout), "promoted a server to voter", m)
	default:
		return false, nil
	}
}

func (r *reconciler) stable(m Member) bool {
	since := r.stableSince[m.ID]
	return since != nil && r.n.since(since) >= promoteAfter
}

func (r *reconciler) mayPromote(members []Member) bool {
	// Two voters are less available than one, so a single voter waits for two joiners.
	voters := 0
	for _, m := range members {
		if m.Voter || r.stable(m) {
			voters++
		}
	}
	return voters > 2
}

func (r *reconciler) await(ctx context.Context, change raft.IndexFuture, done string, m Member) error {
	if err := r.n.proposer.routines.await(ctx, change.Error); err != nil {
		return err
	}
	r.n.log.Info(done, "server", m.ID, "index", change.Index())
	return nil
}

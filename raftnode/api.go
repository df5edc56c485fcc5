package raftnode

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/role"
)

// Propose appends commands to the log, stamped with this server's term, and returns their verdicts in order once they are
// applied locally. A command that carries a term is proposed in that term or not at all. The commands of one call may span
// several entries, and keep their order unless one is retried.
//
// The error is an [*Error]. After a partial failure the available verdicts are returned too, and the others are zero. A
// rejection by the state machine is a verdict, not an error; [Outcome] converts it to one.
func (n *Node) Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	if err := n.checkSpace(ctx, proposals); err != nil {
		return nil, err
	}
	return n.propose(ctx, false, proposals)
}

// ProposeTick is Propose for the leader's ticks. They go ahead of all queued commands and are exempt from the batch limits.
func (n *Node) ProposeTick(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	return n.propose(ctx, true, proposals)
}

func (n *Node) propose(ctx context.Context, urgent bool, proposals []fsm.Proposal) ([]fsm.Verdict, error) {
	if f := n.latch.get(); f != nil {
		return nil, classError(ClassFenced, f.Error())
	}
	verdicts, err := n.proposer.propose(ctx, urgent, proposals)
	return verdicts, n.withHint(err)
}

// Read returns a linearizable view: it includes every command that was acknowledged before the call. Only the leader serves
// it.
func (n *Node) Read(ctx context.Context) (*fsm.View, error) {
	if f := n.latch.get(); f != nil {
		return nil, classError(ClassFenced, f.Error())
	}
	view, err := n.gate.read(ctx)
	return view, n.withHint(err)
}

// Confirm returns nil if no leader of a later term had been elected when it was called. Unlike Read, it waits for no entry,
// and so for no disk.
func (n *Node) Confirm(ctx context.Context, term uint64) error {
	t := n.lead.current.Load()
	if t == nil || t.term != term || !n.gate.quorum.run(ctx, t) || n.latch.get() != nil {
		return classError(ClassNotLeader, "leadership could not be confirmed")
	}
	return nil
}

// withHint adds the leader hint to a ClassNotLeader error.
func (n *Node) withHint(err error) error {
	var e *Error
	if !errors.As(err, &e) || e.Class != ClassNotLeader {
		return err
	}
	hinted := *e
	hinted.Leader = n.LeaderHint()
	return &hinted
}

// AppliedView is [Node.Local] without the age, which takes several system calls.
func (n *Node) AppliedView() (view *fsm.View, ok bool) {
	view, fault := n.machine.View()
	return view, fault == nil
}

// Local returns this server's possibly stale state and the time since it was known to be current. ok is false after a fatal
// error.
func (n *Node) Local() (view *fsm.View, age time.Duration, ok bool) {
	view, fault := n.machine.View()
	if fault != nil {
		return nil, never, false
	}
	return view, n.stateAge(), true
}

// Leadership returns this server's view of the current term and leader.
func (n *Node) Leadership() role.Leadership {
	_, id := n.raft.LeaderWithID()
	l := role.Leadership{Term: n.raft.CurrentTerm(), Leader: fsm.ServerID(id)}
	if t := n.lead.current.Load(); t != nil && n.latch.get() == nil {
		l.Term, l.Leading, l.Since = t.term, true, t.since
	}
	return l
}

// LeaderHint returns the last known leader and its announced address. It is empty if the leader is unknown or is this
// server.
func (n *Node) LeaderHint() LeaderHint {
	address, id := n.raft.LeaderWithID()
	if id == "" || fsm.ServerID(id) == n.cfg.ID {
		return LeaderHint{}
	}
	hint := LeaderHint{ID: fsm.ServerID(id), RaftAddress: string(address)}
	if view, fault := n.machine.View(); fault == nil {
		if s, ok := view.Server(hint.ID); ok {
			hint.GRPCAddress = s.Address
		}
	}
	return hint
}

// StepDown asks this server to step down if it is the leader. It does not wait, and does nothing in a single-server cluster.
func (n *Node) StepDown(reason string) {
	if n.lead.current.Load() == nil || n.singleServer() {
		return
	}
	select {
	case n.lead.stepDown <- reason:
	default: // a request is already pending
	}
}

// ID returns this server's id.
func (n *Node) ID() fsm.ServerID { return n.cfg.ID }

// Cluster returns the cluster id, or "" if it is not known yet.
func (n *Node) Cluster() string { return n.identity.self().Cluster }

// Members returns the servers of the latest Raft configuration, with the addresses of [Config.Peers] where it has them.
func (n *Node) Members() []Peer {
	peers := n.storedMembers()
	for i, p := range peers {
		peers[i].RaftAddress = cmp.Or(n.cfg.peerAddress(p.ID), p.RaftAddress)
	}
	return peers
}

// AppliedIndex returns the last index applied to the local state. The library's AppliedIndex also counts entries that are
// only queued for the state machine.
func (n *Node) AppliedIndex() uint64 { return n.machine.Applied() }

// HashAt returns the state hash at index, for comparison between servers. It returns false if the index is not applied yet
// or precedes the last [HashesKept] entries.
func (n *Node) HashAt(index uint64) (fsm.Digest, bool) { return n.machine.HashAt(index) }

// Changed returns a channel that is closed when the next entry or snapshot is applied.
func (n *Node) Changed() <-chan struct{} { return n.machine.Changed() }

// WaitApplied waits until index is applied locally. The error is the context's cause or a [*FaultError].
func (n *Node) WaitApplied(ctx context.Context, index uint64) error {
	for {
		changed := n.machine.Changed()
		if n.machine.Applied() >= index {
			return nil
		}
		select {
		case <-changed:
		case <-n.latch.done:
			return n.latch.get()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Fault returns a channel that is closed on a fatal error, which Run then returns.
func (n *Node) Fault() <-chan struct{} { return n.latch.done }

// Snapshot takes a snapshot now, unless there is nothing new to snapshot. It fails during a membership change.
func (n *Node) Snapshot(ctx context.Context) error {
	return n.proposer.routines.await(ctx, func() error {
		if err := n.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return errors.New("take a snapshot: " + err.Error()) // not wrapped, to hide the library's sentinels
		}
		return nil
	})
}

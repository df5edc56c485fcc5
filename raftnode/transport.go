package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
)

// wire is the transport interface that raftnode requires; the library's network and in-memory transports implement it. It
// includes pre-vote because the library silently disables pre-vote for a transport that lacks it.
type wire interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// transport serializes Raft's RPCs and runs the network fault hooks.
//
// It disables the heartbeat fast path, so heartbeats go through Raft's main loop. On the fast path, a new leader's heartbeat
// can raise the term while a deposed leader is appending an entry. That entry is then stored under the new leader's term,
// and committed states diverge.
//
// It also disables pipelining. With one batch of entries in flight per peer, every acknowledgement passes through
// AppendEntries, which withholds it until the leader's own write is durable.
type transport struct {
	wire
	logs   *logStore
	faults *FaultHooks
	node   atomic.Pointer[Node] // set once the node runs
	silent atomic.Uint64        // the latest term passed to silence
	// heartbeating is the set of raft.ServerID with a heartbeat in one of the routines; see stretch.go.
	heartbeating sync.Map
	routines     group
}

var errSteppedDown = errors.New("this server is stepping down from the term")

// silence blocks outgoing AppendEntries and InstallSnapshot RPCs up to term. The followers then start an election, and this
// server's leader lease expires.
func (t *transport) silence(term uint64) { t.silent.Store(term) }

// SetHeartbeatHandler does nothing, see [transport].
func (*transport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntriesPipeline is unsupported; see [transport].
func (*transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// AppendEntries sends a request of the library, unless it is redundant; see pacing.go and stretch.go.
func (t *transport) AppendEntries(
	id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse,
) error {
	n := t.node.Load()
	if n != nil && (n.heartbeatInBackground(raft.Server{ID: id, Address: to}, q) || n.holdRedundant(fsm.ServerID(id), q)) {
		*a = raft.AppendEntriesResponse{Term: q.Term, Success: true}
		return nil
	}
	return t.sendAppend(id, to, q, a)
}

// sendAppend sends entries or a heartbeat.
func (t *transport) sendAppend(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if q.Term <= t.silent.Load() {
		return errSteppedDown
	}
	if isHeartbeat(q) {
		return t.call(id, RPCHeartbeat, func() error { return t.wire.AppendEntries(id, to, q, a) })
	}
	err := appendInParts(q, a, func(part *raft.AppendEntriesRequest) error {
		if q.Term <= t.silent.Load() {
			return errSteppedDown
		}
		return t.call(id, RPCAppendEntries, func() error { return t.wire.AppendEntries(id, to, part, a) })
	})
	if err != nil {
		return t.holdFailure(id, q.Term, err)
	}
	return t.logs.awaitDurable(q.PrevLogEntry + uint64(len(q.Entries))) // see overlap.go
}

// heartbeat returns a heartbeat like the library's.
func (t *transport) heartbeat(self fsm.ServerID, term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		Term:            term,
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: t.EncodePeer(raft.ServerID(self), t.LocalAddr()),
	}
}

// holdFailure delays the return of a replication error until the follower responds to a heartbeat again, or replication to it
// ends.
//
// After each error the library sleeps, for twice as long each time and up to 10 s, and nothing can interrupt that sleep. A
// follower that returns after an outage would get no entries until it ends. By holding the first error back, a whole outage
// counts as one error. Heartbeats are not affected: they have their own, short backoff, and their failures are logged.
func (t *transport) holdFailure(id raft.ServerID, term uint64, err error) error {
	n, peer := t.node.Load(), fsm.ServerID(id)
	if err == nil || n == nil {
		return err
	}
	replicating := func() bool {
		return n.raft.State() == raft.Leader && n.raft.CurrentTerm() == term &&
			slices.ContainsFunc(n.storedMembers(), func(m Peer) bool { return m.ID == peer })
	}
	poll := n.cfg.Timers.NewTicker(n.cfg.Timing.Commit())
	defer poll.Stop()
	for before := n.progressOf(peer).responded; replicating(); {
		if n.progressOf(peer).responded != before {
			return fmt.Errorf("the server is responding again after: %w", err)
		}
		select {
		case <-poll.C():
		case <-n.inbox.done:
			return err
		}
	}
	return err
}

// isHeartbeat recognises a heartbeat as the library's network transport does.
func isHeartbeat(q *raft.AppendEntriesRequest) bool {
	return q.Term != 0 && q.PrevLogEntry == 0 && q.PrevLogTerm == 0 && len(q.Entries) == 0 && q.LeaderCommitIndex == 0
}

// RequestVote asks for a vote.
func (t *transport) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	return t.call(id, RPCRequestVote, func() error { return t.wire.RequestVote(id, to, q, a) })
}

// RequestPreVote asks whether a vote would be given.
func (t *transport) RequestPreVote(
	id raft.ServerID, to raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse,
) error {
	return t.call(id, RPCRequestPreVote, func() error { return t.wire.RequestPreVote(id, to, q, a) })
}

// InstallSnapshot sends a snapshot, unless its state may be wrong.
func (t *transport) InstallSnapshot(
	id raft.ServerID, to raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader,
) error {
	if q.Term <= t.silent.Load() {
		return errSteppedDown
	}
	if n := t.node.Load(); n != nil {
		if err := n.ConfirmState(context.Background(), q.LastLogIndex); err != nil { // bounded by confirmTimeout
			return err
		}
	}
	return t.holdFailure(id, q.Term, t.call(id, RPCInstallSnapshot, func() error { return t.wire.InstallSnapshot(id, to, q, a, data) }))
}

// TimeoutNow asks a server to start an election at once.
func (t *transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, q *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	return t.call(id, RPCTimeoutNow, func() error { return t.wire.TimeoutNow(id, to, q, a) })
}

func (t *transport) call(id raft.ServerID, rpc RPC, do func() error) error {
	if n := t.node.Load(); n != nil && n.guard.isFull() {
		return fmt.Errorf("not sent: %w", errDiskFull)
	}
	peer := fsm.ServerID(id)
	if err := t.faults.send(peer, rpc); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	return t.faults.answered(peer, rpc)
}

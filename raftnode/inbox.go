package raftnode

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
)

// inboxSize exceeds the number of RPCs that peers have in flight, so RPCs are timestamped even while Raft is blocked.
const inboxSize = 64

// inbox sits between the transport and Raft's main loop. It corrects incoming RPCs (corrections.go), and records when they
// arrived, which tells how stale a follower's state may be.
//
// The library's LastContact cannot tell that, because it is the time at which an RPC was processed. When a follower resumes after
// a stall, it processes old RPCs from its queue, and would appear to be up to date.
type inbox struct {
	n    *Node
	logs logReader
	out  chan raft.RPC
	done chan struct{}

	// heard is when the leader's latest AppendEntries arrived.
	heard atomic.Pointer[clock.Reading]
	// current is the arrival time of the latest commit index that the state machine has reached.
	current atomic.Pointer[clock.Reading]
	// note goes to the leader with each response to a heartbeat; see notes.go.
	note atomic.Pointer[termNote]

	// The remaining fields belong to run.
	awake           clock.Reading // when run last woke up
	paused, resumed clock.Reading // the bounds of the latest pause
	commit          uint64        // the commit index being waited for, or 0
	commitAt        clock.Reading
	reached         uint64 // every command up to this index is applied
}

// inboxWire is a transport whose incoming RPCs pass through an inbox.
type inboxWire struct {
	wire
	inbox *inbox
}

// Consumer returns the RPCs that the inbox has timestamped.
func (w inboxWire) Consumer() <-chan raft.RPC { return w.inbox.out }

func newInbox(n *Node, logs logReader) *inbox {
	now := n.cfg.Clock.Now()
	return &inbox{
		n: n, logs: logs, out: make(chan raft.RPC, inboxSize), done: make(chan struct{}), awake: now, paused: now, resumed: now,
	}
}

func (b *inbox) period() time.Duration { return b.n.cfg.Timing.Heartbeat() / 3 }

// run forwards RPCs until done is closed.
func (b *inbox) run(in <-chan raft.RPC) {
	ticker := b.n.cfg.Timers.NewTicker(b.period())
	defer ticker.Stop()
	for {
		select {
		case <-b.done:
			return
		case <-ticker.C():
			b.stamp()
		case rpc := <-in:
			if b.intercept(rpc) {
				continue
			}
			b.observe(rpc, b.stamp())
			if b.respondToHeartbeat(rpc) {
				continue
			}
			rpc.Command = b.corrected(rpc.Command)
			select {
			case b.out <- rpc:
			case <-b.done:
				return
			}
		}
	}
}

// intercept responds to every RPC while Raft is waiting for disk space, and to those that the library must not see.
func (b *inbox) intercept(rpc raft.RPC) bool {
	if b.n.guard.isFull() {
		respondUnread(rpc, nil, fmt.Errorf("server %s: %w", b.n.cfg.ID, errDiskFull))
		return true
	}
	return b.respondToOldSnapshot(rpc)
}

// respondToHeartbeat responds to a heartbeat of the current term, and reports whether it has. Raft's main loop does not respond
// while it waits for the disk. A stall of the followers' disks would then depose the leader, and interrupt lease renewals.
//
// The response says only that this server has not voted in a later term. That is true, because the library raises its term before
// it votes. Unlike the library's fast path (see transport), this changes nothing outside the main loop.
func (b *inbox) respondToHeartbeat(rpc raft.RPC) bool {
	q, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || !isHeartbeat(q) || q.Term != b.n.raft.CurrentTerm() || b.n.latch.get() != nil {
		return false
	}
	if writing := b.n.guard.waiting.Load(); writing != nil && b.n.since(writing) > 3*b.n.cfg.Timing.Heartbeat() {
		return false // more than a stall: this server cannot help a leader, and should count as down
	}
	// The main loop still has to reset its election timer. During a stall, heartbeats must not fill its queue.
	if len(b.out) < inboxSize/2 {
		b.out <- raft.RPC{Command: b.corrected(q), RespChan: make(chan raft.RPCResponse, 1)}
	}
	rpc.Respond(&raft.AppendEntriesResponse{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(b.n.cfg.ID), Addr: b.noteFor(q.Term),
		Term: q.Term, LastLog: b.n.raft.LastIndex(), Success: true,
	}, nil)
	return true
}

// respondUnread responds in the background, because the sender of a snapshot reads no response until it has sent everything.
func respondUnread(rpc raft.RPC, response any, err error) {
	go func() {
		if rpc.Reader != nil {
			_, _ = io.Copy(io.Discard, rpc.Reader)
		}
		rpc.Respond(response, err)
	}()
}

// stamp returns the earliest time at which an RPC read now may have arrived. While the process is paused, RPCs wait in
// socket buffers, so those read shortly after a pause are dated to its start.
func (b *inbox) stamp() clock.Reading {
	now := b.n.cfg.Clock.Now()
	draining := func(at clock.Reading) bool { return clock.MaxElapsed(b.resumed, at) < b.period() }
	if clock.MaxElapsed(b.awake, now) > b.n.cfg.Timing.Heartbeat() {
		if !draining(b.awake) {
			b.paused = b.awake
		}
		b.resumed = now
	}
	b.awake = now
	if draining(now) {
		return b.paused
	}
	return now
}

func (b *inbox) observe(rpc raft.RPC, at clock.Reading) {
	q, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || q.Term < b.n.raft.CurrentTerm() {
		return
	}
	b.heard.Store(&at)
	b.advance()
	if b.commit == 0 {
		b.commit, b.commitAt = q.LeaderCommitIndex, at
		b.advance()
	}
}

// advance updates current once every command up to the awaited commit index is applied.
func (b *inbox) advance() {
	if b.commit == 0 || b.commit > b.n.raft.AppliedIndex() {
		return
	}
	// No-op and barrier entries never reach the state machine, so its index alone may stay below the commit index.
	for b.reached = max(b.reached, b.n.machine.Applied()); b.reached < b.commit; b.reached++ {
		var l raft.Log
		if b.logs.GetLog(b.reached+1, &l) != nil || l.Type == raft.LogCommand {
			return
		}
	}
	at := b.commitAt
	b.current.Store(&at)
	b.commit = 0
}

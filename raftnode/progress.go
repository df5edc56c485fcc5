package raftnode

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// followerProgress is what the leader of a term knows about one follower.
type followerProgress struct {
	term uint64
	// matched is the highest index known to be in the follower's log, and committed the latest commit index that it has accepted.
	matched, committed uint64
	// responded is when the follower last responded, and stored when it last accepted entries or a commit index. They are
	// nil until it has.
	responded, stored *clock.Reading
	// confirmed is when the latest request was sent to which the follower has responded in the leader's term.
	confirmed   *clock.Reading
	reconfirmed *event // fires when confirmed advances
	// note came with the latest response to a heartbeat, at the time noted; see notes.go.
	note  []byte
	noted *clock.Reading
}

// progressWire records follower progress from AppendEntries responses, since the library does not export it.
type progressWire struct {
	wire
	clock clock.Clock

	mu        sync.Mutex
	followers map[fsm.ServerID]followerProgress
}

func newProgressWire(w wire, c clock.Clock) *progressWire {
	return &progressWire{wire: w, clock: c, followers: map[fsm.ServerID]followerProgress{}}
}

// AppendEntries sends entries or a heartbeat, and records the response.
func (w *progressWire) AppendEntries(
	id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse,
) error {
	sent := w.clock.Now()
	if err := w.wire.AppendEntries(id, to, q, a); err != nil {
		return err
	}
	now := w.clock.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.followers[fsm.ServerID(id)]
	if q.Term < p.term {
		return nil
	}
	if q.Term > p.term {
		p = followerProgress{term: q.Term, reconfirmed: new(event)}
	}
	p.responded = &now
	if a.Term == q.Term && (p.confirmed == nil || p.confirmed.Regressed(sent)) {
		p.confirmed = &sent
		p.reconfirmed.fire()
	}
	if isHeartbeat(q) {
		p.note, p.noted = slices.Clone(a.Addr), &now
	}
	if a.Success && !isHeartbeat(q) {
		p.matched, p.stored = max(p.matched, q.PrevLogEntry+uint64(len(q.Entries))), &now
		p.committed = q.LeaderCommitIndex
	}
	w.followers[fsm.ServerID(id)] = p
	return nil
}

// progressOf returns a follower's progress in the current term; it is zero on any server but the leader.
func (n *Node) progressOf(id fsm.ServerID) followerProgress {
	n.progress.mu.Lock()
	defer n.progress.mu.Unlock()
	if p := n.progress.followers[id]; p.term == n.raft.CurrentTerm() {
		return p
	}
	return followerProgress{}
}

// quorumAge returns how long ago a majority of the voters was last known to follow this leader.
func (n *Node) quorumAge() time.Duration {
	ages := []time.Duration{0}
	for _, s := range n.otherVoters() {
		ages = append(ages, n.since(n.progressOf(fsm.ServerID(s.ID)).confirmed))
	}
	slices.Sort(ages)
	return ages[len(ages)/2]
}

// caughtUp reports whether a follower is accepting entries and is at most one AppendEntries call behind this leader.
func (n *Node) caughtUp(id fsm.ServerID) bool {
	p := n.progressOf(id)
	return n.since(p.stored) <= n.contactTimeout() && p.matched+maxAppendEntries >= n.raft.CommitIndex()
}

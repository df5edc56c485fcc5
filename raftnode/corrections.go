package raftnode

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"
)

// The library departs from the Raft paper in how it handles some requests. The inbox rewrites those requests so that the
// library's handlers reach the paper's result. It changes only copies, since an in-memory transport shares the sender's request.

// corrected returns the request that Raft's main loop should see.
func (b *inbox) corrected(command any) any {
	switch q := command.(type) {
	case *raft.AppendEntriesRequest:
		return correctedAppend(*q, b.n.watchdog.snaps.index.Load())
	case *raft.RequestVoteRequest:
		vote := *q
		vote.ID = b.anyVoter(q.ID)
		return &vote
	case *raft.RequestPreVoteRequest:
		vote := *q
		vote.ID = b.anyVoter(q.ID)
		return &vote
	default:
		return command
	}
}

// correctedAppend adapts a request to a follower whose newest snapshot ends at the index covered.
func correctedAppend(q raft.AppendEntriesRequest, covered uint64) *raft.AppendEntriesRequest {
	// The library advances the commit index up to the end of the follower's log. Entries after those of this request have not
	// been compared with the leader's, and may come from a deposed leader, so they must not be committed yet.
	q.LeaderCommitIndex = min(q.LeaderCommitIndex, q.PrevLogEntry+uint64(len(q.Entries)))
	// The library looks for the entry before the request's in its log, but not in its snapshot. If the response to an
	// InstallSnapshot is lost, the follower therefore rejects every request and is sent the same snapshot forever. A snapshot
	// holds only committed entries, which every later leader has too, so the check is unnecessary. A previous index of 0 makes
	// the library skip it.
	if q.PrevLogEntry <= covered {
		q.Entries = q.Entries[min(uint64(len(q.Entries)), covered-q.PrevLogEntry):]
		q.PrevLogEntry, q.PrevLogTerm = 0, 0
	}
	return &q
}

// anyVoter returns the id of a voter in this server's configuration, to be used in place of a candidate's id.
//
// The library refuses to vote for a candidate that is not in its configuration. A server that was down during a membership change
// must be able to vote for the new members, though, or a majority may be unable to elect a leader (Ongaro's thesis, section 4.1).
// Replacing the id is safe because the library uses it only for that check, and records the vote under the candidate's address.
func (b *inbox) anyVoter(candidate []byte) []byte {
	members := b.n.configuration()
	i := slices.IndexFunc(members, func(s raft.Server) bool { return s.Suffrage == raft.Voter })
	if i < 0 {
		return candidate
	}
	return []byte(members[i].ID)
}

// respondToOldSnapshot keeps a snapshot from the library unless it is newer than this server's own, and reports whether it has
// responded to the request. The library would install an older snapshot, and then panic if the entries that follow it have been
// compacted.
func (b *inbox) respondToOldSnapshot(rpc raft.RPC) bool {
	q, ok := rpc.Command.(*raft.InstallSnapshotRequest)
	if !ok || q.LastLogIndex > b.n.watchdog.snaps.index.Load() {
		return false
	}
	term := b.n.raft.CurrentTerm()
	if q.Term > term { // only the main loop may enter a term; the leader's next heartbeat makes it do so
		respondUnread(rpc, nil, errors.New("the server has yet to enter the leader's term"))
	} else {
		respondUnread(rpc, &raft.InstallSnapshotResponse{Term: term, Success: q.Term == term}, nil)
	}
	return true
}

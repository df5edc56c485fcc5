// Package backend lets an API server run on a [memlog.Log] instead of Raft. It is a package of its own so that the tests of the
// packages below the API server can use the log.
package backend

import (
	"context"
	"iter"
	"time"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/role"
	"github.com/weir-project/weir/internal/testing/memlog"
)

// Leader implements [server.Backend] for a server that is the only voter. A test that needs a fault embeds it,
// and overrides a method.
type Leader struct {
	withoutRaft

	Log  *memlog.Log
	Self server.RaftMember
}

// Propose implements server.Backend.
func (l Leader) Propose(_ context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	return l.Log.Commit(proposals...), nil
}

// Read implements server.Backend.
func (l Leader) Read(context.Context) (*fsm.View, error) { return l.Log.View(), nil }

// Local implements server.Backend.
func (l Leader) Local() (*fsm.View, time.Duration, bool) { return l.Log.View(), 0, true }

// AppliedIndex implements server.Backend.
func (l Leader) AppliedIndex() uint64 { return l.Log.View().Meta().Index }

// HashAt implements server.Backend.
func (l Leader) HashAt(index uint64) (fsm.Digest, bool) { return l.Log.HashAt(index) }

// Contact implements server.Backend.
func (Leader) Contact() (bool, time.Duration) { return true, 0 }

// Members implements server.Backend.
func (l Leader) Members() []server.RaftMember { return []server.RaftMember{l.Self} }

// Leadership implements server.Backend.
func (l Leader) Leadership() role.Leadership {
	return role.Leadership{Term: l.Log.Term(), Leading: true, Leader: l.Self.ID}
}

// StateAt implements server.Backend.
func (l Leader) StateAt(_ context.Context, index uint64) (*fsm.View, error) {
	if oldest := l.Log.Oldest(); index < oldest {
		return nil, &server.Error{Kind: server.IndexTooOld, Have: oldest, Want: index}
	}
	if applied := l.AppliedIndex(); index > applied {
		return nil, &server.Error{Kind: server.IndexNotYet, Have: applied, Want: index}
	}
	return l.Log.StateAt(index), nil
}

// Entries implements server.Backend.
func (l Leader) Entries(_ context.Context, after, through uint64) iter.Seq2[fsm.Entry, error] {
	return func(yield func(fsm.Entry, error) bool) {
		if oldest := l.Log.Oldest(); after < oldest {
			yield(fsm.Entry{}, &server.Error{Kind: server.IndexTooOld, Have: oldest, Want: after})
			return
		}
		entries := l.Log.Entries()
		base := entries[0].Index - 1
		for _, entry := range entries[after-base : through-base] {
			if !yield(entry, nil) {
				return
			}
		}
	}
}

// OldestIndex implements server.Backend.
func (l Leader) OldestIndex() (uint64, error) { return max(l.Log.Oldest(), 1), nil }

// Changed implements server.Backend.
func (l Leader) Changed() <-chan struct{} { return l.Log.Changed() }

// AppliedView implements server.Backend.
func (l Leader) AppliedView() (*fsm.View, bool) { return l.Log.View(), true }

// MemberStates implements server.Backend.
func (l Leader) MemberStates() []*weirv1.MemberState { return States(l.Members()) }

// States describes members of which nothing else is known.
func States(members []server.RaftMember) (states []*weirv1.MemberState) {
	for _, m := range members {
		states = append(states, &weirv1.MemberState{Id: string(m.ID), RaftAddress: m.Address, Voter: m.Voter})
	}
	return states
}

// withoutRaft has the methods of server.Backend that only a disk or other servers would give a meaning.
type withoutRaft struct{}

func (withoutRaft) DifferingServers() (map[fsm.ServerID]uint64, bool) { return nil, false }
func (withoutRaft) ConfirmState(context.Context, uint64) error        { return nil }
func (withoutRaft) Restoring() bool                                   { return false }
func (withoutRaft) Lineage() string                                   { return "" }
func (withoutRaft) Disk() *weirv1.DiskStatus                          { return nil }
func (withoutRaft) Lag(fsm.ServerID) (uint64, bool)                   { return 0, false }
func (withoutRaft) DirectoryConflict(fsm.ServerID) (_, _ string)      { return "", "" }
func (withoutRaft) SetNote(uint64, []byte)                            {}
func (withoutRaft) NoteOf(fsm.ServerID) []byte                        { return nil }

func (withoutRaft) CheckRemoval(context.Context, fsm.ServerID) error {
	return &server.Error{Kind: server.BadRequest, Text: "this server's membership is fixed"}
}

func (w withoutRaft) TransferLeadership(ctx context.Context, id fsm.ServerID) (fsm.ServerID, error) {
	return "", w.CheckRemoval(ctx, id)
}

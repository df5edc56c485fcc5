// Package memlog is a committed log in memory, which applies each entry at once to a real state machine.
//
// Most tests should use real servers, from package cluster. This log is for the cases that those cannot serve: a test inside a
// package that the servers import, a test that scripts a fault which Raft would prevent or hide, and package shardstest, which
// must not link Raft into a user's tests.
package memlog

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Log is the log and the state that results from it. It implements the Proposer and Viewer of package control, and is safe for
// concurrent use.
type Log struct {
	clock   clock.Clock
	appends *fence.Appends
	base    *fsm.View // the state before the first entry

	mu      sync.Mutex // guards the fields below
	state   *fsm.State
	term    uint64
	entries []fsm.Entry
	hashes  map[uint64]fsm.Digest
	oldest  uint64        // earlier entries count as compacted
	changed chan struct{} // closed at the next entry
	prefix  func(term uint64) []fsm.Proposal
}

// New returns an empty log, whose first entry must come from [Log.BeginTerm]. The clock dates the entries in [Log.Appends].
func New(clk clock.Clock) *Log { return Restore(clk, fsm.New().View()) }

// Restore returns a log that continues after a snapshot.
func Restore(clk clock.Clock, snapshot *fsm.View) *Log {
	return &Log{
		clock: clk, appends: fence.NewAppends(), base: snapshot, state: snapshot.Fork(), term: snapshot.Meta().Term,
		hashes: map[uint64]fsm.Digest{}, oldest: snapshot.Meta().Index, changed: make(chan struct{}),
	}
}

// BeginTerm makes a server the leader of the next term, and returns that term.
func (l *Log) BeginTerm(leader fsm.ServerID) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term++
	l.append([]fsm.Proposal{{Term: l.term, Command: &fsm.BeginTerm{Server: leader}}})
	return l.term
}

// Do commits one command as an entry of its own.
func (l *Log) Do(command fsm.Command) fsm.Verdict {
	return l.Commit(fsm.Proposal{Command: command})[0]
}

// Commit stamps the proposals with the current term, as a leader does with a client's, and commits them as one entry.
func (l *Log) Commit(proposals ...fsm.Proposal) []fsm.Verdict {
	l.mu.Lock()
	defer l.mu.Unlock()
	stamped := slices.Clone(proposals)
	for i := range stamped {
		stamped[i].Term = l.term
	}
	return l.append(stamped)
}

// Propose commits the proposals as one entry. They keep their terms, so the state machine rejects those of a deposed leader.
func (l *Log) Propose(_ context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.append(proposals), nil
}

// ProposeTick is [Log.Propose]: a tick has no queue to overtake here.
func (l *Log) ProposeTick(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	return l.Propose(ctx, proposals...)
}

// Confirm returns nil if the term is the current one. The log's only voter is its own majority.
func (l *Log) Confirm(_ context.Context, term uint64) error {
	if current := l.Term(); term != current {
		return fmt.Errorf("term %d is not the current term %d", term, current)
	}
	return nil
}

// SetPrefix makes each later entry begin with the proposals that prefix returns, as a server's entries begin with the leader's
// pending ticks. The function is called with the log locked.
func (l *Log) SetPrefix(prefix func(term uint64) []fsm.Proposal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.prefix = prefix
}

// append commits an entry, and returns the verdicts of the given proposals only.
func (l *Log) append(proposals []fsm.Proposal) []fsm.Verdict {
	var prefix []fsm.Proposal
	if l.prefix != nil {
		prefix = l.prefix(l.term)
	}
	entry := fsm.Entry{Index: l.base.Meta().Index + uint64(len(l.entries)) + 1, Term: l.term, Proposals: slices.Concat(prefix, proposals)}
	l.entries = append(l.entries, entry)
	l.appends.NoteAppend(entry.Index, l.clock.Now())
	verdicts := l.state.Apply(entry)
	l.hashes[entry.Index] = l.state.Hash()
	l.wake()
	return verdicts[len(prefix):]
}

// Wake closes the channel of [Log.Changed] without an entry, as a server does when it installs a snapshot.
func (l *Log) Wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wake()
}

func (l *Log) wake() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// Appends returns the record of when each entry was appended, which the leader needs to expire leases.
func (l *Log) Appends() *fence.Appends { return l.appends }

// Term returns the current term.
func (l *Log) Term() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term
}

// View returns the current state.
func (l *Log) View() *fsm.View {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.View()
}

// Changed returns a channel that is closed at the next entry.
func (l *Log) Changed() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

// Entries returns every entry since the log was created, including the compacted ones. The caller must not modify them.
func (l *Log) Entries() []fsm.Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.entries)
}

// HashAt returns the state hash after the entry at index.
func (l *Log) HashAt(index uint64) (fsm.Digest, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	hash, ok := l.hashes[index]
	return hash, ok
}

// StateAt replays the log up to and including the entry at index.
func (l *Log) StateAt(index uint64) *fsm.View {
	state := l.base.Fork()
	for _, entry := range l.Entries() {
		if entry.Index > index {
			break
		}
		state.Apply(entry)
	}
	return state.View()
}

// Compact marks the entries before index as compacted, so that a server refuses to read them.
func (l *Log) Compact(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.oldest = index
}

// Oldest returns the index before which the log is compacted, or 0.
func (l *Log) Oldest() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.oldest
}

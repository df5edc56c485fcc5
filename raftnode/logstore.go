package raftnode

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
)

// logStore wraps Raft's log store to record when entries are received and to run writes through the diskGuard.
type logStore struct {
	raft.LogStore
	guard   *diskGuard
	clock   clock.Clock
	appends AppendObserver
	faults  *FaultHooks

	onDamage   func(*damagedEntryError) // may end the calling goroutine
	mayOverlap func([]*raft.Log) bool   // see overlap.go
	background atomic.Pointer[backgroundWrite]

	last     atomic.Uint64 // the last index that this process has been given to store
	covered  atomic.Uint64 // the index of the last snapshot that this process has stored
	sizes    logSizes
	appended event // fires after last has changed
}

// GetLog reads one entry.
func (s *logStore) GetLog(index uint64, l *raft.Log) error {
	if err := s.awaitDurable(index); err != nil {
		return err
	}
	err := s.LogStore.GetLog(index, l)
	if damage, ok := errors.AsType[*damagedEntryError](err); ok {
		s.onDamage(damage)
	}
	return err
}

// StoreLog stores one entry.
func (s *logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs stores consecutive entries. It records their append time after they are received and before they are stored;
// overwriting an index replaces its time.
func (s *logStore) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	first, last := logs[0].Index, logs[len(logs)-1].Index
	s.last.Store(last)
	s.sizes.add(logs)
	s.appended.fire()
	if s.appends != nil {
		s.appends.NoteAppends(first, last, s.clock.Now())
	}
	if err := s.flush(); err != nil {
		return err
	}
	write := func() error {
		return s.guard.write("storing log entries", func() error {
			if err := s.faults.storeLogs(first, last); err != nil {
				return err
			}
			return s.LogStore.StoreLogs(logs)
		})
	}
	if !s.mayOverlap(logs) {
		return write()
	}
	s.inBackground(first, write)
	return nil
}

// compactAtOnce bounds the entries that one write deletes. The oldest ones may have left the page cache, and the store then reads a
// page for nearly each of them, while every commit waits and the write's deadline runs.
const compactAtOnce = 128

// DeleteRange compacts the head of the log or truncates its tail. Entries that a snapshot covers go in small writes, oldest first, so a
// crash in between leaves what a smaller compaction would have left.
func (s *logStore) DeleteRange(first, last uint64) error {
	if first == 0 {
		return nil // the log is empty
	}
	if err := s.awaitDurable(last); err != nil {
		return err
	}
	for {
		head, err := s.FirstIndex()
		if err != nil {
			return err
		}
		through := head + compactAtOnce - 1
		if isCompaction := first <= head && through <= s.covered.Load(); !isCompaction || through >= last {
			through = last
		}
		err = s.guard.write("deleting log entries", func() error { return s.LogStore.DeleteRange(first, through) })
		if err != nil || through == last {
			return err
		}
	}
}

// stableStore holds Raft's term and vote.
type stableStore struct {
	raft.StableStore
	logs   *logStore
	guard  *diskGuard
	faults *FaultHooks
	// running is set once Raft's main loop is the only caller.
	running atomic.Bool
}

// Set stores a value. The library stores a vote in two writes, its term and then its candidate, so a crash between them pairs
// the new term with the candidate of an earlier vote. That candidate's request would count as a repeat, and be granted without
// a comparison of the logs. The candidate is therefore stored together with its term.
func (s *stableStore) Set(key, value []byte) error {
	if string(key) == keyVoteCandidate {
		value = slices.Concat(value, s.voteSuffix())
	}
	return s.write(key, func() error { return s.StableStore.Set(key, value) })
}

// Get returns a value. The stored candidate may not belong to the stored term (see Set), or have been stored without a term by
// release 0.1.0 or 0.2.0. It is then unknown who got this server's vote, so Get returns a name that matches no candidate, and
// the library grants no further vote in that term.
func (s *stableStore) Get(key []byte) ([]byte, error) {
	value, err := s.StableStore.Get(key)
	if err != nil || string(key) != keyVoteCandidate {
		return value, err
	}
	if candidate, ok := bytes.CutSuffix(value, s.voteSuffix()); ok {
		return candidate, nil
	}
	return []byte("(unknown)"), nil
}

// voteTermPrefix separates a stored candidate from its term.
const voteTermPrefix = " in term "

func (s *stableStore) voteSuffix() []byte {
	term, _ := s.GetUint64([]byte(keyVoteTerm)) // 0 before the first vote
	return fmt.Appendf(nil, "%s%d", voteTermPrefix, term)
}

// SetUint64 stores a number.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	return s.write(key, func() error { return s.StableStore.SetUint64(key, value) })
}

// write never returns an error to Raft's main loop: the library panics when it cannot store its term, which would kill the
// process before the cause is logged. Instead the goroutine exits, running its deferred calls, and the latched error stops
// the server.
func (s *stableStore) write(key []byte, do func() error) error {
	err := s.logs.flush()
	if err == nil {
		err = s.guard.write("storing Raft's term or vote", func() error {
			if err := s.faults.storeStable(key); err != nil {
				return err
			}
			return do()
		})
	}
	if err != nil && s.running.Load() {
		runtime.Goexit()
	}
	return err
}

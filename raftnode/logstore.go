package raftnode

import (
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
)

// logStore is the log as Raft writes it: it notes when entries were received, before they are stored, and writes under
// the guard.
type logStore struct {
	raft.LogStore
	guard   *diskGuard
	clock   clock.Clock
	appends AppendObserver
	faults  *FaultHooks
}

// StoreLog stores one entry.
func (s *logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs stores entries with consecutive indexes. The reading is taken here, after they were received; storing an
// index again replaces its time.
func (s *logStore) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	first, last := logs[0].Index, logs[len(logs)-1].Index
	if s.appends != nil {
		s.appends.NoteAppends(first, last, s.clock.Now())
	}
	return s.guard.write("storing log entries", func() error {
		if err := s.faults.storeLogs(first, last); err != nil {
			return err
		}
		return s.LogStore.StoreLogs(logs)
	})
}

// DeleteRange cuts the log at either end.
func (s *logStore) DeleteRange(first, last uint64) error {
	if first == 0 {
		return nil // the log is empty
	}
	return s.guard.write("cutting the log", func() error { return s.LogStore.DeleteRange(first, last) })
}

// stableStore holds Raft's term and vote.
type stableStore struct {
	raft.StableStore
	guard  *diskGuard
	faults *FaultHooks
	// running is set once Raft's main loop is the only caller.
	running atomic.Bool
}

// Set stores a value.
func (s *stableStore) Set(key, value []byte) error {
	return s.write(key, func() error { return s.StableStore.Set(key, value) })
}

// SetUint64 stores a number.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	return s.write(key, func() error { return s.StableStore.SetUint64(key, value) })
}

// write never returns to Raft's main loop with an error: the library panics when it cannot store its term, which would
// end the process before its message is out. The loop ends instead, with its deferred calls, and the fault ends the
// server.
func (s *stableStore) write(key []byte, do func() error) error {
	err := s.guard.write("storing Raft's term or vote", func() error {
		if err := s.faults.storeStable(key); err != nil {
			return err
		}
		return do()
	})
	if err != nil && s.running.Load() {
		runtime.Goexit()
	}
	return err
}

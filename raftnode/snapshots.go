package raftnode

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// snapshotStore keeps the snapshots and the log consistent with each other.
type snapshotStore struct {
	raft.SnapshotStore
	logs    raft.LogStore
	running atomic.Bool
	covered *atomic.Uint64 // see logStore
}

// List returns the snapshots, newest first. While Raft starts it returns only the newest: falling back to an older one
// would leave a gap between that snapshot and the log.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	all, err := s.SnapshotStore.List()
	if err != nil || s.running.Load() || len(all) <= 1 {
		return all, err
	}
	return all[:1], nil
}

// Create starts a snapshot that, once complete, replaces the entries that it supersedes.
func (s *snapshotStore) Create(
	v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, cIndex, t)
	if err != nil {
		return nil, err
	}
	return &supersedingSink{SnapshotSink: sink, store: s, index: index, term: term}, nil
}

type supersedingSink struct {
	raft.SnapshotSink
	store       *snapshotStore
	index, term uint64
}

func (s *supersedingSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	s.store.covered.Store(s.index)
	return discardSuperseded(s.store.logs, s.index, s.term)
}

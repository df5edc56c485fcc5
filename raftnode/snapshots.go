package raftnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// snapshotStore keeps the snapshots and the log consistent with each other.
type snapshotStore struct {
	raft.SnapshotStore
	logs    raft.LogStore
	running atomic.Bool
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

// Create starts a snapshot that, once complete, replaces a log that ends before it.
func (s *snapshotStore) Create(
	v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, cIndex, t)
	if err != nil {
		return nil, err
	}
	return &supersedingSink{SnapshotSink: sink, logs: s.logs, index: index}, nil
}

type supersedingSink struct {
	raft.SnapshotSink
	logs  raft.LogStore
	index uint64
}

func (s *supersedingSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	return discardSuperseded(s.logs, s.index)
}

// fileSnapshots removes the temporary directory of a failed snapshot. The library's file store leaves it behind on most
// errors, including a full disk.
type fileSnapshots struct {
	raft.SnapshotStore
	dir string
}

// Create starts a snapshot in a directory named TERM-INDEX-MILLISECONDS.tmp.
func (s fileSnapshots) Create(
	v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, cIndex, t)
	if err != nil {
		return nil, errors.Join(err, s.removeTemporary(fmt.Sprintf("%d-%d-", term, index)))
	}
	return &fileSink{SnapshotSink: sink, store: s}, nil
}

// removeTemporary removes the unfinished snapshots whose names start with prefix.
func (s fileSnapshots) removeTemporary(prefix string) error {
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) && strings.HasSuffix(e.Name(), snapshotTemporary) {
			path := filepath.Join(s.dir, e.Name())
			// The library leaves the file open after a failed flush, so unlinking alone would free no space.
			_ = os.Truncate(filepath.Join(path, snapshotStateFile), 0)
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	if err != nil {
		return fmt.Errorf("remove unfinished snapshots: %w", err)
	}
	return nil
}

type fileSink struct {
	raft.SnapshotSink
	store fileSnapshots
}

func (s *fileSink) Close() error  { return s.cleanUp(s.SnapshotSink.Close()) }
func (s *fileSink) Cancel() error { return s.cleanUp(s.SnapshotSink.Cancel()) }

func (s *fileSink) cleanUp(err error) error {
	if err == nil {
		return nil
	}
	return errors.Join(err, s.store.removeTemporary(s.ID()))
}

package raftnode

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
)

// Raft exposes the library instance to tests.
func (n *Node) Raft() *raft.Raft { return n.raft }

// ApplyRaw puts bytes into the log as they are.
func (n *Node) ApplyRaw(data []byte) error {
	_, err := unwrap(n.raft.Apply(data, n.cfg.CommitTimeout), 1)
	if err == nil {
		return nil
	}
	return err
}

// LastHash returns the hash of the last state, even after a fatal error.
func (n *Node) LastHash() fsm.Digest {
	n.machine.mu.Lock()
	defer n.machine.mu.Unlock()
	return n.machine.state.Hash()
}

// ProposeStamped lets a test propose in a term of its choice.
func ProposeStamped(term uint64, c fsm.Command) fsm.Proposal {
	return fsm.Proposal{Term: term, Command: c}
}

// FileSnapshots wraps the library's file store as a server does.
func FileSnapshots(store raft.SnapshotStore, dir string) raft.SnapshotStore {
	return fileSnapshots{dir: dir, writer: store}
}

// Stored is everything in a data directory that Raft or the state machine depends on.
type Stored struct {
	Identity identity
	Values   map[string]string
	Snapshot raft.SnapshotMeta
	Entries  []raft.Log // those after the snapshot
	State    fsm.Digest
}

// ReadStored opens a data directory as a starting server does. It also returns how often the directory was repaired.
func ReadStored(cfg Config) (s Stored, repairs uint64, err error) {
	cfg = cfg.withDefaults()
	s.Identity, _, err = loadIdentity(&cfg)
	if err != nil {
		return s, 0, err
	}
	d, err := openDisk(&cfg, s.Identity)
	if err != nil {
		return s, 0, err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	s.Identity.checked, s.Values = false, map[string]string{}
	for key, value := range d.values.values {
		s.Values[key] = string(value)
	}
	metas, err := d.snaps.List()
	if err != nil {
		return s, 0, err
	}
	s.Snapshot = *metas[0]
	s.Snapshot.Peers = nil // the library reads this field only for snapshots of version 0
	last, err := d.logs.LastIndex()
	for i := s.Snapshot.Index + 1; i <= last && err == nil; i++ {
		var l raft.Log
		err = d.logs.GetLog(i, &l)
		l.AppendedAt = time.Time{} // the library uses it only for a metric
		s.Entries = append(s.Entries, l)
	}
	if err != nil {
		return s, 0, err
	}
	last = max(last, s.Snapshot.Index)
	state, err := (&archive{logs: d.logs, snaps: d.snaps}).stateAt(context.Background(), last, last)
	if err != nil {
		return s, 0, err
	}
	s.State = state.Hash()
	return s, d.found.repairs.Load(), nil
}

// StoredEntry reads an entry from the disk, past the library's cache.
func (n *Node) StoredEntry(index uint64) error { return n.archive.logs.GetLog(index, &raft.Log{}) }

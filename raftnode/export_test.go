package raftnode

import (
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
	return fileSnapshots{snapshotFiles: snapshotFiles{dir: dir}, writer: store}
}

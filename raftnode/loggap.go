package raftnode

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// logRange returns the bounds of the entries that are contiguous with the snapshot at index covered, or zeros if there
// are none.
//
// After InstallSnapshot the library keeps the follower's old entries, which leaves a gap below the snapshot. Entries
// below that gap were never matched against the leader's log and may be uncommitted, so they must be neither replayed
// nor replicated.
func logRange(logs logReader, covered uint64) (first, last uint64, err error) {
	defer recoverDamage(&err)
	first, err = logs.FirstIndex()
	if err == nil {
		last, err = logs.LastIndex()
	}
	if err != nil {
		return 0, 0, fmt.Errorf("read the log's bounds: %w", err)
	}
	if first == 0 || last < covered {
		return 0, 0, nil
	}
	for i := covered; i >= first; i-- {
		// An entry that exists but does not decode is not a gap; its reader reports it.
		if errors.Is(logs.GetLog(i, &raft.Log{}), raft.ErrLogNotFound) {
			return i + 1, last, nil
		}
	}
	return first, last, nil
}

// logRange is [logRange] for the newest snapshot.
func (a *archive) logRange() (first, last uint64, err error) {
	metas, err := a.snaps.List()
	if err != nil {
		return 0, 0, fmt.Errorf("list the snapshots: %w", err)
	}
	if len(metas) == 0 {
		return logRange(a.logs, 0)
	}
	return logRange(a.logs, metas[0].Index)
}

// discardBelowGap deletes the entries that [logRange] excludes, and those that the newest snapshot supersedes. It runs at
// startup, because the server may have crashed between storing a snapshot and [discardSuperseded], or have run release 0.1.0,
// which left such entries in the log.
func discardBelowGap(logs raft.LogStore, snaps snapshotReader) error {
	metas, err := snaps.List()
	if err != nil || len(metas) == 0 {
		return err
	}
	keep, _, err := logRange(logs, metas[0].Index)
	if err != nil {
		return err
	}
	first, _, err := logRange(logs, 0)
	if err == nil && first < keep {
		err = logs.DeleteRange(first, keep-1)
	}
	if err != nil {
		return err
	}
	return discardSuperseded(logs, metas[0].Index, metas[0].Term)
}

// discardSuperseded deletes the entries up to a durable snapshot unless the log contains the snapshot's last entry, as section 7
// of the Raft paper requires. They may come from a deposed leader, and this server must never replicate them.
//
// Entries after the snapshot stay, because the library remembers its last index and expects to find them. If they come from a
// deposed leader too, they conflict with the next entries that arrive, and are truncated then.
func discardSuperseded(logs raft.LogStore, index, term uint64) error {
	first, last, err := logRange(logs, 0)
	if err != nil || first == 0 || first > index {
		return err
	}
	var l raft.Log
	if last >= index && logs.GetLog(index, &l) == nil && l.Term == term {
		return nil
	}
	return logs.DeleteRange(first, min(last, index))
}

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
	if first, err = logs.FirstIndex(); err == nil {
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

// discardBelowGap deletes the entries that [logRange] excludes. It runs at startup, for logs written by earlier releases
// and for a crash between storing a snapshot and [discardSuperseded].
func discardBelowGap(logs raft.LogStore, snaps snapshotReader) error {
	keep, _, err := (&archive{logs: logs, snaps: snaps}).logRange()
	if err != nil {
		return err
	}
	first, last, err := logRange(logs, 0)
	if err != nil || first == keep {
		return err
	}
	if keep != 0 {
		last = keep - 1
	}
	return logs.DeleteRange(first, last)
}

// discardSuperseded deletes the whole log if it ends before a durable snapshot, as section 7 of the Raft paper requires.
func discardSuperseded(logs raft.LogStore, covered uint64) error {
	first, last, err := logRange(logs, 0)
	if err != nil || last >= covered {
		return err
	}
	return logs.DeleteRange(first, last)
}

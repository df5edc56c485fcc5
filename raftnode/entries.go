package raftnode

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// Entries yields the applied entries that hold commands, from after+1 to through. Iteration stops after yielding an error,
// which is an [*IndexError] if the range is not retained or not applied yet.
func (n *Node) Entries(ctx context.Context, after, through uint64) iter.Seq2[fsm.Entry, error] {
	return func(yield func(fsm.Entry, error) bool) {
		applied := n.machine.Applied()
		if through > applied {
			yield(fsm.Entry{}, &IndexError{Code: IndexNotYet, Index: through, Newest: applied})
			return
		}
		var err error
		// If the hash at this index is retained, this process has applied the later entries from its own log, so they are
		// committed. Otherwise a snapshot may have been installed over them.
		if _, own := n.machine.HashAt(after); !own {
			err = n.archive.checkCommitted(after)
		}
		if err == nil {
			err = n.archive.commands(ctx, after, through, func(e fsm.Entry) bool { return yield(e, nil) })
		}
		if errors.Is(err, errCompacted) {
			var oldest uint64
			oldest, err = n.OldestIndex()
			if err == nil {
				err = &IndexError{Code: IndexTooOld, Index: after, Oldest: oldest, Newest: applied}
			}
		}
		if err != nil {
			yield(fsm.Entry{}, err)
		}
	}
}

// OldestIndex returns the lowest index for which [Node.StateAt] can rebuild the state.
func (n *Node) OldestIndex() (uint64, error) {
	first, _, err := logRange(n.archive.logs, 0) // a running server's log has no gap, and the search for one is slow
	if err != nil {
		return 0, err
	}
	return n.archive.oldestFrom(first)
}

// checkCommitted verifies that the entries after an index are the committed ones, and fails with errCompacted otherwise. An index
// below the applied one does not prove that: a follower may have installed a snapshot over uncommitted entries of a deposed
// leader, and still have those entries. They are committed if the log has each later snapshot's last entry, with the same term.
func (a *archive) checkCommitted(after uint64) error {
	metas, err := a.snaps.List()
	if err != nil {
		return fmt.Errorf("list the snapshots: %w", err)
	}
	for _, m := range metas {
		if m.Index <= after {
			continue
		}
		l, err := a.entry(m.Index)
		if err != nil {
			return err
		}
		if l.Term != m.Term {
			return errCompacted
		}
	}
	return nil
}

func (a *archive) commands(ctx context.Context, after, through uint64, yield func(fsm.Entry) bool) error {
	for index := after + 1; index <= through; index++ {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		l, err := a.entry(index)
		if err != nil {
			return err
		}
		if l.Type != raft.LogCommand {
			continue
		}
		e, err := logcodec.DecodeEntry(l.Index, l.Term, l.Data)
		if err != nil || !yield(e) {
			return err
		}
	}
	return nil
}

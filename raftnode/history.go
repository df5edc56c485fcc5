package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/base/advice"
)

// IndexCode is the reason why the state at an index is unavailable.
type IndexCode uint8

// The codes of an [IndexError].
const (
	// IndexTooOld: the required entries have been compacted.
	IndexTooOld IndexCode = iota + 1
	// IndexNotYet: the log has not reached the index.
	IndexNotYet
)

// String is the stable code.
func (c IndexCode) String() string {
	switch c {
	case IndexTooOld:
		return "INDEX_TOO_OLD"
	case IndexNotYet:
		return "INDEX_NOT_YET"
	default:
		return "INDEX_CODE_" + strconv.Itoa(int(c))
	}
}

// IndexError reports that the state at an index cannot be rebuilt.
type IndexError struct {
	Code  IndexCode
	Index uint64
	// Oldest and Newest are the indexes between which states can be rebuilt.
	Oldest, Newest uint64
}

// Error names the nearest available index.
func (e *IndexError) Error() string { return advice.Of(e).Line() }

// Explain returns the parts of the message.
func (e *IndexError) Explain() (summary, cause, nextStep string) {
	if e.Code == IndexNotYet {
		return fmt.Sprintf("the log ends at entry %d, before entry %d", e.Newest, e.Index), "", "use an earlier index or retry later"
	}
	return fmt.Sprintf("the state at entry %d cannot be rebuilt", e.Index), "the log is compacted", fmt.Sprintf("use entry %d or later", e.Oldest)
}

// StateAt rebuilds the state after the entry at index by replaying the log from the newest snapshot at or below it. It does
// not use the live state. Calls are serialized, since each reads a snapshot, may replay all retained entries, and allocates
// a second state. The error is an [*IndexError], an [*Error] of ClassFenced, or the context's.
func (n *Node) StateAt(ctx context.Context, index uint64) (*fsm.View, error) {
	select {
	case n.rebuilding <- struct{}{}:
		defer func() { <-n.rebuilding }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if f := n.latch.get(); f != nil {
		return nil, classError(ClassFenced, f.Error())
	}
	// Entries above the applied index may be uncommitted.
	state, err := n.archive.stateAt(ctx, index, n.machine.Applied())
	if err != nil {
		return nil, err
	}
	return state.View(), nil
}

// snapshotReader is the read-only subset of raft.SnapshotStore.
type snapshotReader interface {
	List() ([]*raft.SnapshotMeta, error)
	Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error)
}

// logReader is the read-only subset of raft.LogStore.
type logReader interface {
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	GetLog(index uint64, l *raft.Log) error
}

// archive rebuilds earlier states from snapshots and log entries. It is read-only and tolerates concurrent compaction.
type archive struct {
	logs  logReader
	snaps snapshotReader
}

// errCompacted means that an entry or snapshot was deleted during a rebuild.
var errCompacted = errors.New("the log was compacted during the read")

// rebuildTries bounds the attempts of a rebuild that races with compaction.
const rebuildTries = 3

func (a *archive) stateAt(ctx context.Context, index, newest uint64) (*fsm.State, error) {
	if index > newest {
		oldest, err := a.oldest()
		if err != nil {
			return nil, err
		}
		return nil, &IndexError{Code: IndexNotYet, Index: index, Oldest: oldest, Newest: newest}
	}
	var err error
	for range rebuildTries {
		var state *fsm.State
		state, err = a.rebuild(ctx, index, newest)
		if !errors.Is(err, errCompacted) {
			return state, err
		}
	}
	return nil, fmt.Errorf("rebuild the state at entry %d: %w", index, err)
}

func (a *archive) rebuild(ctx context.Context, index, newest uint64) (*fsm.State, error) {
	first, _, err := a.logRange()
	if err != nil {
		return nil, err
	}
	state, covered, err := a.base(index, first)
	if err != nil {
		return nil, err
	}
	if state == nil || (covered < index && (first == 0 || first > covered+1)) {
		oldest, err := a.oldest()
		if err != nil {
			return nil, err
		}
		if oldest <= index {
			return nil, errCompacted
		}
		return nil, &IndexError{Code: IndexTooOld, Index: index, Oldest: oldest, Newest: newest}
	}
	if covered < index {
		if err := a.checkCommitted(covered); errors.Is(err, errCompacted) {
			oldest, err := a.oldestFrom(0) // without the log
			return nil, cmp.Or[error](err, &IndexError{Code: IndexTooOld, Index: index, Oldest: oldest, Newest: newest})
		} else if err != nil {
			return nil, err
		}
	}
	return state, a.replay(ctx, state, covered, index)
}

func (a *archive) replay(ctx context.Context, state *fsm.State, covered, index uint64) error {
	for i := covered + 1; i <= index; i++ {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := a.applyTo(state, i); err != nil {
			return err
		}
	}
	return nil
}

// base returns the starting point of a replay: the newest snapshot at or below index, or else the empty state if the log
// starts at index 1. The state is nil if neither exists.
func (a *archive) base(index, first uint64) (state *fsm.State, covered uint64, err error) {
	metas, err := a.snaps.List()
	if err != nil {
		return nil, 0, fmt.Errorf("list the snapshots: %w", err)
	}
	for _, m := range metas { // newest first
		if m.Index > index {
			continue
		}
		_, r, err := a.snaps.Open(m.ID)
		if errors.Is(err, fs.ErrNotExist) {
			err = errors.Join(errCompacted, err)
		}
		if err != nil {
			return nil, 0, err
		}
		state, err := readSnapshot(r)
		return state, m.Index, errors.Join(err, r.Close())
	}
	if first != 1 {
		return nil, 0, nil
	}
	return fsm.New(), 0, nil
}

// oldest is the lowest index whose state can be rebuilt.
func (a *archive) oldest() (uint64, error) {
	first, _, err := a.logRange()
	if err != nil {
		return 0, err
	}
	return a.oldestFrom(first)
}

// oldestFrom is oldest for a log that begins at first.
func (a *archive) oldestFrom(first uint64) (uint64, error) {
	if first == 1 {
		return 1, nil
	}
	metas, err := a.snaps.List()
	if err != nil {
		return 0, fmt.Errorf("list the snapshots: %w", err)
	}
	oldest := uint64(0)
	for i, m := range metas {
		if i == 0 || (first != 0 && first <= m.Index+1) {
			oldest = m.Index
		}
	}
	return oldest, nil
}

// applyTo applies the entry at index to the state as of index-1.
func (a *archive) applyTo(state *fsm.State, index uint64) error {
	l, err := a.entry(index)
	if err != nil {
		return err
	}
	if l.Type != raft.LogCommand {
		return nil
	}
	e, err := logcodec.DecodeEntry(l.Index, l.Term, l.Data)
	if err != nil {
		return err
	}
	return applyRecovered(state, e)
}

func applyRecovered(state *fsm.State, e fsm.Entry) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("applying log entry %d panicked: %v", e.Index, p)
		}
	}()
	state.Apply(e)
	return nil
}

func (a *archive) entry(index uint64) (l raft.Log, err error) {
	if err := a.logs.GetLog(index, &l); err != nil {
		if errors.Is(err, raft.ErrLogNotFound) {
			return l, errCompacted
		}
		return l, fmt.Errorf("read log entry %d: %w", index, err)
	}
	return l, nil
}

package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/base/advice"
)

// Offline provides read-only access to the data directory of a stopped server. It is not safe for concurrent use.
type Offline struct {
	dir     string
	id      identity
	archive archive
	close   func() error
}

// OpenOffline opens a data directory read-only. It fails if the directory is in use or corrupt; the error names the remedy.
func OpenOffline(dir string) (*Offline, error) {
	format, err := os.ReadFile(filepath.Join(dir, formatFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, advice.Errorf("%s is not a server's data directory", dir).
			Because("it has no %s file", formatFile).
			Next("use the path given to weir server --data")
	case err != nil:
		return nil, fmt.Errorf("read the data directory %s: %w", dir, err)
	}
	if err := checkFormat(dir, string(format)); err != nil {
		return nil, err
	}
	id, err := readIdentity(filepath.Join(dir, identityFile))
	if err != nil {
		return nil, err
	}
	snaps := snapshotFiles{dir: filepath.Join(dir, snapshotsDir)}
	o := &Offline{dir: dir, id: id, archive: archive{logs: noLog{}, snaps: snaps}, close: func() error { return nil }}
	db, err := inspectDatabase(dir)
	if err != nil {
		return nil, err
	}
	if db.store != nil {
		o.archive.logs, o.close = verifiedLog{db.store}, db.store.Close
	}
	return o, nil
}

// Close unlocks the directory.
func (o *Offline) Close() error { return o.close() }

// Owner returns the directory's server id and cluster id. The cluster id is empty if unknown.
func (o *Offline) Owner() (server fsm.ServerID, cluster string) { return o.id.Server, o.id.Cluster }

// CheckAgreed fails if the server found that its state differed from the majority's. Such a directory may be read for a diagnosis,
// but a cluster must not be restored from it.
func (o *Offline) CheckAgreed() error {
	if o.id.Diverged != 0 {
		return divergedDirectory(o.dir, o.id)
	}
	return nil
}

// Range returns the lowest and highest index whose state can be rebuilt. The last entries may be uncommitted, since the
// commit index is not stored.
func (o *Offline) Range() (oldest, newest uint64, err error) {
	oldest, err = o.archive.oldest()
	if err != nil {
		return 0, 0, err
	}
	newest, err = o.newest()
	return oldest, newest, err
}

func (o *Offline) newest() (uint64, error) {
	last, err := o.archive.logs.LastIndex()
	if err != nil {
		return 0, fmt.Errorf("read the last log index: %w", err)
	}
	metas, err := o.archive.snaps.List()
	if err != nil {
		return 0, err
	}
	for _, m := range metas {
		last = max(last, m.Index)
	}
	return last, nil
}

// StateAt rebuilds the state after the entry at index. The error is an [*IndexError], the context's, or describes
// corruption.
func (o *Offline) StateAt(ctx context.Context, index uint64) (*fsm.View, error) {
	newest, err := o.newest()
	if err != nil {
		return nil, err
	}
	state, err := o.archive.stateAt(ctx, index, newest)
	if err != nil {
		return nil, err
	}
	return state.View(), nil
}

// RecordKind is the Raft type of a log entry.
type RecordKind uint8

// The kinds of log entries.
const (
	// RecordCommands holds commands of the state machine.
	RecordCommands RecordKind = iota + 1
	// RecordNoop opens a leader's term.
	RecordNoop
	// RecordBarrier is a Raft barrier entry. Release 0.1.0 appended one for each round of linearizable reads.
	RecordBarrier
	// RecordConfiguration holds the servers of the cluster.
	RecordConfiguration
	// RecordOther is any other type.
	RecordOther
)

// String returns the kind's name.
func (k RecordKind) String() string {
	switch k {
	case RecordCommands:
		return "commands"
	case RecordNoop:
		return "no-op"
	case RecordBarrier:
		return "mark"
	case RecordConfiguration:
		return "configuration"
	case RecordOther:
		return "other"
	default:
		return "kind " + strconv.Itoa(int(k))
	}
}

// Record is one log entry as it is stored.
type Record struct {
	Index, Term uint64
	Kind        RecordKind
	// Entry is set for commands.
	Entry fsm.Entry
}

// Entries yields the log entries from..to in order, and stops after yielding an error. The error is an [*IndexError] if from
// is compacted or to is beyond the end of the log.
func (o *Offline) Entries(ctx context.Context, from, to uint64) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		if err := o.checkRange(from, to); err != nil {
			yield(Record{}, err)
			return
		}
		for i := from; i <= to; i++ {
			r, err := o.record(i)
			if err == nil && ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			if !yield(r, err) || err != nil {
				return
			}
		}
	}
}

func (o *Offline) checkRange(from, to uint64) error {
	first, last, err := o.LogRange()
	if err != nil {
		return err
	}
	if last == 0 { // a snapshot covers everything
		last, err = o.newest()
		if err != nil {
			return err
		}
		if to <= last {
			return &IndexError{Code: IndexTooOld, Index: from, Oldest: last, Newest: last}
		}
	}
	switch {
	case to > last:
		return &IndexError{Code: IndexNotYet, Index: to, Oldest: first, Newest: last}
	case from < first:
		return &IndexError{Code: IndexTooOld, Index: from, Oldest: first, Newest: last}
	default:
		return nil
	}
}

// LogRange returns the first and last log index, or zeros if the log is empty. It excludes entries below the gap left by
// an installed snapshot.
func (o *Offline) LogRange() (first, last uint64, err error) { return o.archive.logRange() }

func (o *Offline) record(index uint64) (Record, error) {
	l, err := o.archive.entry(index)
	if err != nil {
		return Record{}, err
	}
	r := Record{Index: l.Index, Term: l.Term, Kind: RecordOther}
	switch l.Type {
	case raft.LogCommand:
		r.Kind = RecordCommands
		r.Entry, err = logcodec.DecodeEntry(l.Index, l.Term, l.Data)
	case raft.LogNoop:
		r.Kind = RecordNoop
	case raft.LogBarrier:
		r.Kind = RecordBarrier
	case raft.LogConfiguration:
		r.Kind = RecordConfiguration
	case raft.LogAddPeerDeprecated, raft.LogRemovePeerDeprecated:
	default:
	}
	return r, err
}

// noLog is an empty logReader, for a directory without a log.
type noLog struct{}

func (noLog) FirstIndex() (uint64, error)    { return 0, nil }
func (noLog) LastIndex() (uint64, error)     { return 0, nil }
func (noLog) GetLog(uint64, *raft.Log) error { return raft.ErrLogNotFound }

package raftnode

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/weir-project/weir/internal/base/advice"
)

const (
	boltLockTimeout = time.Second
	snapshotsKept   = 2

	repairRejoin = "replace the server: run weir cluster remove, then start it with --join and an empty data directory under a new id"
)

// disk holds the open stores of a data directory.
type disk struct {
	dir    string
	bolt   *raftboltdb.BoltStore
	logs   *checkedLog
	values *checkedValues
	snaps  fileSnapshots
	found  *damageReport
}

// openDisk verifies and opens the stores of the data directory. It is the only place that chooses the log store.
func openDisk(cfg *Config, id identity) (*disk, error) {
	verified, err := verifyStores(cfg.DataDir, id)
	if err != nil {
		return nil, err
	}
	d := &disk{dir: cfg.DataDir, found: &damageReport{}}
	d.snaps, err = openSnapshots(cfg.DataDir, d.found, cfg.Logger.Named("snapshots"))
	if err != nil {
		return nil, err
	}
	path := filepath.Join(cfg.DataDir, databaseFile)
	d.bolt, err = openBolt(path, false)
	if err != nil {
		return nil, boltError(path, cfg.DataDir, err)
	}
	d.values = &checkedValues{store: d.bolt, values: verified.values}
	// The database lock is held, so no other process is writing a snapshot. The files written below may need the space.
	if err := d.snaps.removeTemporary(""); err != nil {
		cfg.Logger.Warn("cannot clean up the data directory", "error", err)
	}
	err = d.discardDamaged(verified.obsolete, cfg.Logger)
	if err == nil {
		err = d.openLog()
	}
	if err != nil {
		return nil, errors.Join(err, d.bolt.Close())
	}
	if err := os.WriteFile(filepath.Join(cfg.DataDir, pidFile), []byte(strconv.Itoa(os.Getpid())+"\n"), fileMode); err != nil {
		return nil, errors.Join(fmt.Errorf("write the pid file: %w", err), d.close())
	}
	return d, nil
}

// discardDamaged deletes the damaged data that the newest snapshot makes unnecessary: older snapshots, and the log up to an
// entry, if one is given.
func (d *disk) discardDamaged(entry *damagedEntryError, log hclog.Logger) error {
	if entry != nil {
		if err := d.bolt.DeleteRange(0, entry.index); err != nil {
			return fmt.Errorf("delete damaged log entries: %w", err)
		}
		d.found.repaired(log, entry)
	}
	removed, err := d.snaps.removeDamaged()
	for _, id := range removed {
		d.found.repaired(log, fmt.Errorf("the old snapshot %s is damaged", id))
	}
	return err
}

// openLog opens the log for the running server. It first deletes the entries below a gap that an installed snapshot has left (see
// logRange), because a checkedLog treats a missing entry as damage.
func (d *disk) openLog() error {
	if err := discardBelowGap(d.bolt, d.snaps); err != nil {
		return err
	}
	first, last, err := logRange(d.bolt, 0)
	if err != nil {
		return err
	}
	d.logs = &checkedLog{LogStore: d.bolt, found: d.found}
	d.logs.first.Store(first)
	d.logs.last.Store(last)
	d.logs.end, err = openLogEnd(d.dir, last)
	return err
}

func boltOptions(readOnly bool) *bbolt.Options {
	return &bbolt.Options{
		ReadOnly: readOnly,
		Timeout:  boltLockTimeout,
		// The free list is rebuilt at open instead of being written at each commit.
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
	}
}

func openBolt(path string, readOnly bool) (store *raftboltdb.BoltStore, err error) {
	defer recoverDamage(&err)
	return raftboltdb.New(raftboltdb.Options{
		Path: path, BoltOptions: boltOptions(readOnly),
		MsgpackUseNewTimeFormat: true, // part of the stored format, and the same as in the transport
	})
}

// recoverDamage converts the panics and memory faults that bbolt raises on corrupt pages into an error.
func recoverDamage(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("damaged page: %v", p)
	}
}

func boltError(path, dir string, err error) error {
	if errors.Is(err, bolterrors.ErrTimeout) {
		return fmt.Errorf("the data directory %s is in use by %s: stop it or use another directory", dir, lockHolder(dir))
	}
	if errors.Is(err, fs.ErrPermission) {
		return advice.Errorf("the log file %s cannot be opened: %w", path, err).
			Next("grant this user read and write permission")
	}
	if isSystemError(err) {
		return advice.Errorf("the log file %s cannot be opened: %w", path, err).
			Next("check the disk and resource limits, then restart the server")
	}
	return damaged(damagedVotes, "the log file "+path+" is damaged", err)
}

// isSystemError reports whether the operating system failed a call, which says nothing about the stored data.
func isSystemError(err error) bool {
	_, ok := errors.AsType[syscall.Errno](err)
	return ok
}

// close closes the database, which unlocks the directory.
func (d *disk) close() error {
	err := os.Remove(filepath.Join(d.dir, pidFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, d.logs.end.file.Close(), d.bolt.Close())
}

// explain adds the snapshot's path to an unreadableSnapshotError.
func (d *disk) explain(err error) error {
	var unreadable *unreadableSnapshotError
	if !errors.As(err, &unreadable) {
		return err
	}
	id := "(newest)"
	if metas, listErr := d.snaps.List(); listErr == nil && len(metas) > 0 {
		id = metas[0].ID
	}
	return fmt.Errorf("the snapshot %s cannot be loaded: %w", filepath.Join(d.snaps.dir, id), unreadable.fault)
}

// createStores writes the stores of a server that has only a snapshot, a term and possibly a vote.
func createStores(dir string, values map[string][]byte, m *raft.SnapshotMeta, writeState func(io.Writer) error) error {
	snaps, err := openSnapshots(dir, nil, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	sink, err := snaps.Create(raft.SnapshotVersionMax, m.Index, m.Term, m.Configuration, m.ConfigurationIndex, namedWire{})
	if err != nil {
		return err
	}
	if err := writeState(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	store, err := openBolt(filepath.Join(dir, databaseFile), false)
	if err != nil {
		return err
	}
	for key, value := range values {
		err = errors.Join(err, store.Set([]byte(key), sealValue([]byte(key), value)))
	}
	return errors.Join(err, store.Close())
}

package raftnode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/raftnode/internal/boltfile"
)

// The buckets of raft-boltdb.
const (
	valuesBucket  = "conf"
	entriesBucket = "logs"
)

// verifiedStores is what a server needs to know about its stores before it opens them for writing.
type verifiedStores struct {
	// values holds the term and the vote.
	values map[string][]byte
	// obsolete is the last damaged entry that the newest snapshot covers, or nil.
	obsolete *damagedEntryError
}

// verifyStores reads all that Raft will need from a data directory, and changes nothing. Damage must be found here: the library
// panics on a gap in the log, and opening the database for writing rebuilds its free list in a goroutine whose panics cannot be
// recovered. Together with a [*damageError] of the extent damagedState, it still returns the term and the vote.
func verifyStores(dir string, id identity) (v verifiedStores, err error) {
	db, err := inspectDatabase(dir)
	v.values = db.values
	if err != nil {
		return v, err
	}
	var logs logReader = noLog{}
	if db.store != nil {
		defer func() { _ = db.store.Close() }() // it is read-only
		logs = verifiedLog{db.store}
	}
	if id.Diverged != 0 {
		return v, divergedDirectory(dir, id)
	}
	covered, err := checkNewestSnapshot(snapshotFiles{dir: filepath.Join(dir, snapshotsDir)})
	if err != nil {
		return v, err
	}
	var end uint64
	// Releases 0.1.0 and 0.2.0 truncate the log without updating the record of its end, so it is void if they have run.
	if id.checked {
		end = readLogEnd(dir)
	}
	v.obsolete, err = checkLog(dir, logs, covered, end)
	return v, err
}

// database is a log file whose structure, term and vote are intact.
type database struct {
	// store is open for reading. It is nil if the file is missing or was never written.
	store  *raftboltdb.BoltStore
	values map[string][]byte
}

// inspectDatabase checks every page that is in use. If only pages of the log are damaged, it returns the values with the error.
func inspectDatabase(dir string) (database, error) {
	db := database{values: map[string][]byte{}}
	path := filepath.Join(dir, databaseFile)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		return db, nil
	}
	// This reads only the meta pages. Its lock proves that no server is writing to the file.
	store, err := openBolt(path, true)
	if err != nil {
		return db, boltError(path, dir, err)
	}
	empty, err := db.checkPages(path)
	if err != nil || empty {
		_ = store.Close() // it is read-only
		return db, err
	}
	db.store = store
	return db, nil
}

func (db *database) checkPages(path string) (empty bool, err error) {
	dir := filepath.Dir(path)
	file, err := os.Open(path)
	if err != nil {
		return false, boltError(path, dir, err)
	}
	defer func() { _ = file.Close() }() // it is read-only
	info, err := file.Stat()
	if err != nil {
		return false, boltError(path, dir, err)
	}
	pages, err := boltfile.Open(file, info.Size())
	if err != nil {
		return false, boltError(path, dir, err)
	}
	if pages.Buckets() == 0 {
		return true, nil
	}
	err = pages.Walk(valuesBucket, func(key, stored []byte) (err error) {
		db.values[string(key)], err = unsealValue(key, stored)
		return err
	})
	if err != nil {
		return false, boltError(path, dir, err)
	}
	err = pages.Walk(entriesBucket, func(key, _ []byte) error {
		if len(key) != 8 {
			return fmt.Errorf("the key %x is not an index", key)
		}
		return nil
	})
	if isSystemError(err) {
		return false, boltError(path, dir, err)
	}
	if err != nil {
		return false, damaged(damagedState, "the log file "+path+" is damaged", err)
	}
	return false, nil
}

// checkNewestSnapshot returns the last index of the newest snapshot, or 0 if there is none.
func checkNewestSnapshot(snaps snapshotReader) (covered uint64, err error) {
	metas, err := snaps.List()
	if err != nil || len(metas) == 0 {
		return 0, err
	}
	_, state, err := snaps.Open(metas[0].ID)
	if err != nil {
		return 0, err
	}
	return metas[0].Index, state.Close()
}

// checkLog verifies that intact entries lead from the snapshot at index covered to at least the index end. It returns the last
// damaged entry among those that the snapshot covers.
func checkLog(dir string, logs logReader, covered, end uint64) (obsolete *damagedEntryError, err error) {
	path := filepath.Join(dir, databaseFile)
	first, last, err := logRange(logs, covered)
	switch {
	case err != nil:
		return nil, damaged(damagedState, "the log file "+path+" is damaged", err)
	case max(last, covered) < end:
		return nil, damaged(damagedState,
			fmt.Sprintf("the log file %s has lost the entries %d to %d from its end", path, max(last, covered)+1, end), nil)
	case first == 0:
		return nil, nil // nothing yet, or everything is in the snapshot
	case first > covered+1:
		return nil, damaged(damagedState, fmt.Sprintf("entries %d to %d are missing between the snapshots in %s and the log file %s",
			covered+1, first-1, filepath.Join(dir, snapshotsDir), path), nil)
	}
	for i := first; i <= last; i++ {
		err := logs.GetLog(i, &raft.Log{})
		if err != nil && i > covered {
			return nil, damaged(damagedState, fmt.Sprintf("the log file %s is damaged at entry %d", path, i), err)
		}
		if err != nil {
			obsolete = &damagedEntryError{index: i, err: err}
		}
	}
	return obsolete, nil
}

// checkWithoutChecksum checks an entry that release 0.1.0 or 0.2.0 stored. It has no checksum, but it must decode.
func checkWithoutChecksum(l *raft.Log) error {
	if l.Term == 0 || l.Type > raft.LogConfiguration {
		return fmt.Errorf("the stored entry has term %d and type %d", l.Term, l.Type)
	}
	if l.Type == raft.LogConfiguration {
		raft.DecodeConfiguration(l.Data) // panics, and the caller recovers
	}
	if l.Type != raft.LogCommand {
		return nil
	}
	_, err := logcodec.DecodeEntry(l.Index, l.Term, l.Data)
	if _, unknown := errors.AsType[*logcodec.UnknownCommandError](err); unknown {
		return nil // not damage: applying it stops the server with advice to upgrade
	}
	return err
}

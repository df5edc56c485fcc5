package raftnode

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/internal/base/advice"
)

// The directory of a snapshot is named TERM-INDEX-MILLISECONDS. The library writes the first two files.
const (
	snapshotMetaFile  = "meta.json"
	snapshotStateFile = "state.bin"
	// snapshotSumFile protects the metadata, which the library's checksum does not cover. Releases 0.1.0 and
	// 0.2.0 do not write it.
	snapshotSumFile   = "meta.sum"
	snapshotTemporary = ".tmp"
)

// snapshotFiles reads and verifies the snapshots in a directory. The library's file store is used only to write them: it skips
// a snapshot whose metadata is unreadable, trusts metadata that is readable, and writes a file when it is opened.
type snapshotFiles struct {
	dir   string
	found *damageReport // nil unless a server is running
}

// snapshotMeta is the content of meta.json.
type snapshotMeta struct {
	raft.SnapshotMeta
	CRC []byte `json:"CRC"`
}

// snapshotName is the parsed name of a complete snapshot.
type snapshotName struct {
	id          string
	term, index uint64
}

// names returns the complete snapshots, newest first.
func (s snapshotFiles) names() ([]snapshotName, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the snapshots in %s: %w", s.dir, err)
	}
	var names []snapshotName
	for _, e := range entries {
		name := snapshotName{id: e.Name()}
		_, err := fmt.Sscanf(name.id, "%d-%d-", &name.term, &name.index)
		if err == nil && e.IsDir() && !strings.HasSuffix(name.id, snapshotTemporary) {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b snapshotName) int {
		return -cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.index, b.index), cmp.Compare(a.id, b.id))
	})
	return names, nil
}

// List returns the snapshots, newest first. It fails if the metadata of the newest is damaged. An older one is left out
// instead: Raft does not need it, and it may be partly deleted.
func (s snapshotFiles) List() ([]*raft.SnapshotMeta, error) {
	names, err := s.names()
	if err != nil {
		return nil, err
	}
	var metas []*raft.SnapshotMeta
	for i, name := range names {
		m, err := s.readMeta(name.id)
		if err == nil {
			metas = append(metas, &m.SnapshotMeta)
		} else if i == 0 {
			return nil, s.failure(name.id, err)
		}
	}
	return metas, nil
}

// Open verifies a whole snapshot before it returns it, so that a leader never starts to send a damaged one.
func (s snapshotFiles) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	m, err := s.readMeta(id)
	if err != nil {
		return nil, nil, s.failure(id, err)
	}
	state, err := os.Open(filepath.Join(s.dir, id, snapshotStateFile))
	if err != nil {
		return nil, nil, s.failure(id, err)
	}
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	size, err := io.Copy(sum, state)
	if err == nil && (size != m.Size || !bytes.Equal(sum.Sum(nil), m.CRC)) {
		err = fmt.Errorf("%s: %w", snapshotStateFile, errChecksum)
	}
	if err == nil {
		_, err = state.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, nil, errors.Join(s.failure(id, err), state.Close())
	}
	return &m.SnapshotMeta, state, nil
}

func (s snapshotFiles) readMeta(id string) (*snapshotMeta, error) {
	data, err := os.ReadFile(filepath.Join(s.dir, id, snapshotMetaFile))
	if err != nil {
		return nil, err
	}
	m := &snapshotMeta{}
	if err := json.Unmarshal(data, m); err != nil {
		return nil, fmt.Errorf("%s: %w", snapshotMetaFile, err)
	}
	if m.ID != id || m.Version != raft.SnapshotVersionMax || !strings.HasPrefix(id, fmt.Sprintf("%d-%d-", m.Term, m.Index)) {
		return nil, fmt.Errorf("%s describes another snapshot", snapshotMetaFile)
	}
	sum, err := os.ReadFile(filepath.Join(s.dir, id, snapshotSumFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return m, nil
	case err != nil:
		return nil, err
	case !bytes.Equal(sum, metaChecksum(m.Configuration, m.ConfigurationIndex)):
		return nil, fmt.Errorf("%s: %w", snapshotMetaFile, errChecksum)
	default:
		return m, nil
	}
}

// metaChecksum covers the fields that neither the name of the directory nor the state file can confirm.
func metaChecksum(c raft.Configuration, index uint64) []byte {
	text := strconv.AppendUint(nil, index, 10)
	for _, s := range c.Servers {
		text = fmt.Appendf(text, "\n%d\x00%s\x00%s", s.Suffrage, s.ID, s.Address)
	}
	return checksum(text)
}

// failure classifies an error from reading a snapshot.
func (s snapshotFiles) failure(id string, err error) error {
	path := filepath.Join(s.dir, id)
	missing := errors.Is(err, fs.ErrNotExist)
	if isSystemError(err) && !missing {
		return advice.Errorf("the snapshot %s cannot be read: %w", path, err).
			Next("check the disk, permissions and resource limits")
	}
	damage := damaged(damagedState, "the snapshot "+path+" is damaged", err)
	// The library deletes old snapshots while others read them.
	if names, _ := s.names(); !missing || len(names) > 0 && names[0].id == id {
		s.found.noteSnapshot(damage)
	}
	return damage
}

// removeDamaged deletes the damaged snapshots, provided that the newest is intact.
func (s snapshotFiles) removeDamaged() (removed []string, err error) {
	names, err := s.names()
	if err != nil {
		return nil, err
	}
	for i, name := range names {
		_, state, err := snapshotFiles{dir: s.dir}.Open(name.id)
		_, isDamaged := errors.AsType[*damageError](err)
		switch {
		case err == nil:
			err = state.Close()
		case isDamaged && i > 0:
			removed = append(removed, name.id)
			err = os.RemoveAll(filepath.Join(s.dir, name.id))
		}
		if err != nil {
			return removed, err
		}
	}
	return removed, nil
}

// fileSnapshots is the snapshot store of a data directory.
type fileSnapshots struct {
	snapshotFiles
	writer raft.SnapshotStore
}

func openSnapshots(dataDir string, found *damageReport, log hclog.Logger) (fileSnapshots, error) {
	writer, err := raft.NewFileSnapshotStoreWithLogger(dataDir, snapshotsKept, log)
	if err != nil {
		return fileSnapshots{}, fmt.Errorf("open the snapshots in %s: %w", dataDir, err)
	}
	return fileSnapshots{dir: filepath.Join(dataDir, snapshotsDir), found: found, writer: writer}, nil
}

// Create starts a snapshot in a directory named TERM-INDEX-MILLISECONDS.tmp. The library leaves that directory behind on most
// errors, including a full disk, so it is removed here.
func (s fileSnapshots) Create(
	v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport,
) (raft.SnapshotSink, error) {
	started, err := s.writer.Create(v, index, term, c, cIndex, t)
	if err != nil {
		return nil, errors.Join(err, s.removeTemporary(fmt.Sprintf("%d-%d-", term, index)))
	}
	sink := &fileSink{SnapshotSink: started, store: s}
	if err := writeFile(filepath.Join(s.dir, sink.ID()+snapshotTemporary, snapshotSumFile), metaChecksum(c, cIndex)); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return sink, nil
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

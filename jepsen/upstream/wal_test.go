//go:build nightly

package upstream

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"
	"github.com/stretchr/testify/require"
)

const (
	entries, kept, newer = 200, 150, 5

	// Parameters of the writer process: the store, its directory, and whether to truncate the tail.
	kindVariable, dirVariable, cutVariable = "UPSTREAM_STORE", "UPSTREAM_DIR", "UPSTREAM_CUT"
)

func open(kind, dir string) (raft.LogStore, error) {
	if kind == "raft-wal" {
		return wal.Open(dir)
	}
	return boltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
}

// TestMain doubles as the writer process, which exits abruptly.
func TestMain(m *testing.M) {
	if kind := os.Getenv(kindVariable); kind != "" {
		if err := write(kind, os.Getenv(dirVariable), os.Getenv(cutVariable) != ""); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// write simulates a follower's log. With truncate, a new leader replaces the latest entries with fewer of its own.
func write(kind, dir string, truncate bool) error {
	logs, err := open(kind, dir)
	if err != nil {
		return err
	}
	store := func(from, to, term uint64) (err error) {
		for i := from; i <= to && err == nil; i++ {
			err = logs.StoreLog(&raft.Log{Index: i, Term: term, Data: fmt.Appendf(nil, "%01000d", i)})
		}
		return err
	}
	err = store(1, entries, 1)
	if truncate {
		err = errors.Join(err, logs.DeleteRange(kept+1, entries), store(kept+1, kept+newer, 2))
	}
	return err
}

// restart runs the writer process, then reads the whole log as a starting server does. It returns the last index.
func restart(t *testing.T, kind string, truncate bool) (last uint64, err error) {
	t.Helper()
	dir := t.TempDir()
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env = append(os.Environ(), kindVariable+"="+kind, dirVariable+"="+dir)
	if truncate {
		child.Env = append(child.Env, cutVariable+"=1")
	}
	out, err := child.CombinedOutput()
	require.NoError(t, err, "%s", out)
	logs, err := open(kind, dir)
	if err != nil {
		return 0, err
	}
	last, err = logs.LastIndex()
	if err != nil {
		return 0, err
	}
	for i := uint64(1); i <= last; i++ {
		if err := logs.GetLog(i, &raft.Log{}); err != nil {
			return 0, fmt.Errorf("read entry %d of %d: %w", i, last, err)
		}
	}
	return last, nil
}

// hashicorp/raft-wal #31: version 0.4.0, which `go get` picks, cannot restart after a tail truncation.
func TestRaftWAL040CannotRestartAfterATailTruncation(t *testing.T) {
	last, err := restart(t, "raft-wal", false)
	require.NoError(t, err)
	require.Equal(t, uint64(entries), last, "a restart works without a truncation")
	_, err = restart(t, "raft-wal", true)
	t.Logf("start after a tail truncation: %v", err)
	require.Error(t, err, "this version restarts: reconsider the choice of log store")
}

// The store that servers use.
func TestTheStoreOfServersRestartsAfterATailTruncation(t *testing.T) {
	last, err := restart(t, "bolt", true)
	require.NoError(t, err)
	require.Equal(t, uint64(kept+newer), last)
}

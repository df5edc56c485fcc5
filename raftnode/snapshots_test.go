package raftnode_test

import (
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/raftnode"
)

func TestSnapshots_failed_write_leaves_nothing_behind(t *testing.T) {
	dir := t.TempDir()
	files, err := raft.NewFileSnapshotStore(dir, 2, io.Discard)
	require.NoError(t, err)
	dir = filepath.Join(dir, "snapshots")
	_, wire := raft.NewInmemTransport("s1")
	sink, err := raftnode.FileSnapshots(files, dir).Create(1, 10, 2, raft.Configuration{}, 1, wire)
	require.NoError(t, err)

	// A file size limit fails the write like a full disk, and needs no privileges.
	var limit syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 1 << 20, Max: limit.Max}))
	_, err = sink.Write(make([]byte, 2<<20))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit))
	require.Error(t, err)

	require.Error(t, sink.Cancel())
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

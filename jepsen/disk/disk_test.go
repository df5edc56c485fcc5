//go:build full

package disk

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weir-project/weir/internal/testing/testenv"
	"github.com/weir-project/weir/jepsen/internal/hosts"
)

// TestMain runs the tests in private namespaces, so that no mount leaks.
func TestMain(m *testing.M) {
	if code, done, _ := hosts.Isolate(); done {
		os.Exit(code)
	}
	os.Exit(m.Run())
}

func newDisk(t *testing.T) *Disk {
	t.Helper()
	testenv.Program(t, "ip")
	testenv.Program(t, "mkfs.xfs")
	if why := Missing(hosts.Isolated()); why != "" {
		t.Skip(why)
	}
	d, err := Make(t.Context(), filepath.Join(t.TempDir(), "data"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, d.Close(context.Background())) })
	return d
}

func TestAPowerCutLosesWhatWasNotSynced(t *testing.T) {
	d := newDisk(t)
	synced, lost := filepath.Join(d.dir, "synced"), filepath.Join(d.dir, "lost")
	file, err := os.Create(synced)
	require.NoError(t, err)
	_, err = file.WriteString("kept")
	require.NoError(t, err)
	require.NoError(t, file.Sync())
	require.NoError(t, file.Close())
	require.NoError(t, os.WriteFile(lost, []byte("gone"), 0o600))

	require.NoError(t, d.CutPower())
	require.Error(t, os.WriteFile(synced, []byte("late"), 0o600))
	require.NoError(t, d.Restore(t.Context()))
	raw, err := os.ReadFile(synced)
	require.NoError(t, err)
	require.Equal(t, "kept", string(raw))
	raw, _ = os.ReadFile(lost)
	require.Empty(t, raw)

	require.NoError(t, d.Close(t.Context()))
	raw, err = os.ReadFile(synced)
	require.NoError(t, err)
	require.Equal(t, "kept", string(raw))
}

func TestAFullDiskFailsWritesUntilHealed(t *testing.T) {
	d := newDisk(t)
	require.NoError(t, d.Fill())
	large := make([]byte, 1<<20)
	require.ErrorIs(t, os.WriteFile(filepath.Join(d.dir, "x"), large, 0o600), unix.ENOSPC)
	require.NoError(t, d.Heal())
	require.NoError(t, os.WriteFile(filepath.Join(d.dir, "x"), large, 0o600))
}

func TestAFrozenDiskBlocksUntilHealed(t *testing.T) {
	d := newDisk(t)
	require.NoError(t, d.Freeze())
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(filepath.Join(d.dir, "x"), []byte("x"), 0o600) }()
	select {
	case err := <-written:
		t.Fatalf("the write went through: %v", err)
	case <-time.After(50 * time.Millisecond):
	}
	require.NoError(t, d.Heal())
	require.NoError(t, <-written)
}

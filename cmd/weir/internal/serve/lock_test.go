package serve

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// A copy of the directory has its own free lock, with a different identity.
func TestTheCopyOfADirectoryHasAnotherLock(t *testing.T) {
	first, second := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	original, err := lockDir(first)
	require.NoError(t, err)
	if !original.Proves() {
		t.Skip("the temporary directory is on a file system whose locks prove nothing")
	}
	require.NoError(t, os.CopyFS(second, os.DirFS(first)))
	copied, err := lockDir(second)
	require.NoError(t, err)
	require.Equal(t, original.BootID, copied.BootID)
	require.NotEqual(t, original, copied)
}

// A replaced lock file can be locked, which proves nothing about the holder of the old one.
func TestAReplacedLockFileIsAnotherLock(t *testing.T) {
	dir := t.TempDir()
	original, err := lockDir(dir)
	require.NoError(t, err)
	if !original.Proves() {
		t.Skip("the temporary directory is on a file system whose locks prove nothing")
	}
	require.NoError(t, os.Remove(filepath.Join(dir, "agent.lock")))
	replaced, err := lockDir(dir)
	require.NoError(t, err)
	require.NotEqual(t, original, replaced, "the old file is still open, so that its inode is not used again")
}

func TestAnAgentsDirectoryIsForOneProcess(t *testing.T) {
	dir := t.TempDir()
	first, err := lockDir(dir)
	require.NoError(t, err)
	require.NotZero(t, first.Inode)
	_, err = lockDir(dir)
	require.ErrorContains(t, err, "in use by another agent")
	_, err = lockDir("")
	require.ErrorContains(t, err, "data directory is required")
}

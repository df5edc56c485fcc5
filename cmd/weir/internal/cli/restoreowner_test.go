//go:build nightly

package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRestoreAsRootGivesTheFilesToTheService(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const service = 4711
	file, home := filepath.Join(t.TempDir(), "backup"), t.TempDir()
	require.NoError(t, os.WriteFile(file, clusterAt(t, "a", 7).backup, 0o600))
	require.NoError(t, os.Chown(home, service, service))
	require.NoError(t, os.Mkdir(filepath.Join(home, "mount"), 0o755))
	elsewhere := filepath.Join(t.TempDir(), "server")
	for _, args := range [][]string{
		{filepath.Join(home, "server"), file},
		{filepath.Join(home, "new/parent/server"), file},
		{filepath.Join(home, "mount"), file},
		{elsewhere, "--from", filepath.Join(home, "server")},
	} {
		r := run(t, &fakeServer{}, append([]string{"server", "restore", "--id", "s1", "--data"}, args...)...)
		require.Contains(t, r.stdout, "belong to the user 4711", r.stderr)
	}
	for _, dir := range []string{home, elsewhere} {
		require.NoError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			require.NoError(t, err)
			stat, _ := info.Sys().(*syscall.Stat_t)
			require.Equal(t, [2]uint32{service, service}, [2]uint32{stat.Uid, stat.Gid}, path)
			return nil
		}))
	}
	require.Contains(t, run(t, &fakeServer{}, "server", "restore", "--id", "s1", "--data", t.TempDir(), file).stdout, "chown -R")
}

//go:build full

package release

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWithoutHistoryOnlyAPrebuiltBinaryWorks(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("GIT_CEILING_DIRECTORIES", filepath.Dir(dir))
	t.Setenv("XDG_CACHE_HOME", dir)
	t.Setenv(First.EnvBinary, "")
	_, err := First.Build(t.Context())
	require.ErrorIs(t, err, ErrNoHistory)
	require.ErrorIs(t, First.Check(t.Context()), ErrNoHistory)

	t.Setenv(First.EnvBinary, "old")
	require.ErrorContains(t, First.Check(t.Context()), First.EnvBinary)
	require.NoError(t, os.WriteFile("old", nil, 0o700))
	path, err := First.Build(t.Context())
	require.NoError(t, err)
	require.Equal(t, filepath.Join(dir, "old"), path)
}

func TestLockExcludesASecondBuilder(t *testing.T) {
	dir := t.TempDir()
	first, err := lock(t.Context(), dir)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = lock(ctx, dir)
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, first.Close())
	second, err := lock(t.Context(), dir)
	require.NoError(t, err)
	require.NoError(t, second.Close())
}

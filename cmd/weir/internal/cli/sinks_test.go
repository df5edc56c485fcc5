package cli

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSinkReleaseCreatesNoFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "missing.db")
	got := run(t, shop(), "sink", "release", "sqlite:"+path, "--cluster", "c1", "--changefeed", "gone")
	require.Equal(t, ExitUsage, got.code, got.stderr)
	require.NoFileExists(t, path)
}

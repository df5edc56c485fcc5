package serve

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
)

// memoryDir returns a temporary directory, in memory if possible. Other packages' tests keep the disk busy with databases, and a
// cluster whose syncs wait behind theirs cannot keep a leader.
func memoryDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "weir-serve-") //nolint:usetesting // t.TempDir cannot choose the file system
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(dir)) })
	return dir
}

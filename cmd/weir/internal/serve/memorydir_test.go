//go:build full

package serve

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
)

// memoryDir returns a temporary directory, in memory if possible. A cluster cannot keep a leader on a disk whose syncs
// stall, as those of a shared machine do.
func memoryDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "weir-serve-") //nolint:usetesting // t.TempDir cannot choose the file system
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(dir)) })
	return dir
}

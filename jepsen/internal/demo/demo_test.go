//go:build full

package demo

import (
	"context"
	"log"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/cluster"
)

// build runs inside the first test that needs it, because the test cache does not see the files that TestMain examines.
var build func() (string, error)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "weir-demo-")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	build = sync.OnceValues(func() (string, error) { return cluster.Build(context.Background(), dir) })
	m.Run()
}

func weir(t *testing.T) string {
	t.Helper()
	binary, err := build()
	require.NoError(t, err)
	return binary
}

// The demo checks its own result: rows, barriers, injected faults and handovers.
func TestDemoPasses(t *testing.T) {
	t.Parallel()
	output, err := exec.CommandContext(t.Context(), weir(t), "dev", "--demo", "shop", "--exit", "--port", "0").CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), "\npassed: ")
}

func TestShardsDemoPasses(t *testing.T) {
	t.Parallel()
	output, err := exec.CommandContext(t.Context(), weir(t), "dev", "--demo", "shards", "--exit", "--port", "0", "--pace", "1s").CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), "\npassed: ")
}

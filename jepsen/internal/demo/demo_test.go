package demo

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/cluster"
)

// The demo checks its own result: rows, barriers, injected faults and handovers.
func TestDemoPasses(t *testing.T) {
	binary, err := cluster.Build(t.Context(), t.TempDir())
	require.NoError(t, err)
	output, err := exec.CommandContext(t.Context(), binary, "dev", "--demo", "shop", "--exit", "--port", "0").CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), "\npassed: ")
}

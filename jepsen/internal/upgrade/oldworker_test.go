//go:build full

package upgrade

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testenv"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/release"
)

// The SQL fence cannot always stop a worker of release 0.3.0, so it must not get a shard.
func TestAWorkerThatCannotBeFencedIsToldToUpgrade(t *testing.T) {
	c, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: process.Weir(t), Servers: 1})
	require.NoError(t, err)
	t.Cleanup(func() { c.Stop(0) })
	require.NoError(t, c.Start())
	start := func(version string) *process.Process {
		old, err := release.Find(version)
		require.NoError(t, err)
		if err := old.Check(t.Context()); err != nil {
			testenv.Missing(t, err.Error())
		}
		binary, err := old.Build(t.Context())
		require.NoError(t, err)
		return process.Launch(t, exec.CommandContext(t.Context(), binary, "run", "g", "--servers", c.Addresses()[0], "--",
			"sh", "-c", `echo "owns shard $WEIR_SHARD" >&2; exec sleep 600`))
	}

	refused := start("0.3.0")
	refused.RequireExit(t, 2)
	require.Contains(t, refused.Output(), "NODE_TOO_OLD")
	require.Regexp(t, "(?i)upgrade the worker's Weir library", refused.Output())
	require.NotContains(t, refused.Output(), "owns shard")

	start("newest").AwaitOutput(t, "owns shard 0")
}

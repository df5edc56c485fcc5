//go:build full && fixture

package upgrade

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/internal/python"
	"github.com/weir-project/weir/jepsen/internal/release"
	"github.com/weir-project/weir/jepsen/internal/upgrade/shardworker"
)

// createGroup creates the group, and keeps a copy of the servers' data directories in which no token has been issued yet.
func (c *testCluster) createGroup(from release.Release, sinks []*sink) *group {
	g, names := c.openGroup(sinks, from.Level), []string{shardworker.Poison, setAside}
	for _, s := range sinks {
		names = append(names, s.name)
		execute(c.t, g.pools[s.name], shardworker.Schema)
	}
	c.awaitLevel(from.Level)
	_, err := c.api.CreateGroup(c.t.Context(), &weirv1.CreateGroupRequest{Name: shardworker.Group, Shards: names})
	require.NoError(c.t, err)
	c.killAll()
	for _, server := range c.Servers {
		dir := c.DataDir(server.Name)
		require.NoError(c.t, os.CopyFS(filepath.Join(c.path(earlierDir), filepath.Base(dir)), os.DirFS(dir)))
	}
	require.NoError(c.t, c.Start())
	require.NoError(c.t, c.Command(c.t.Context(), "group", "park", shardworker.Group, setAside))
	return g
}

// spendTokens raises the cluster's tokens above the many that verifyKeyRows has the earlier data directories issue.
func (g *group) spendTokens() {
	t, api := g.c.t, weirv1.NewGroupsClient(g.c.api)
	var names []string
	for n := range 100 {
		names = append(names, fmt.Sprint("idle", n))
	}
	_, err := api.ChangeShards(t.Context(), &weirv1.ChangeShardsRequest{Group: shardworker.Group, Add: names})
	require.NoError(t, err)
	g.c.eventually(func(ctx context.Context, t *assert.CollectT) {
		shards := g.shardsOf(ctx, t, shardworker.Group)
		for _, name := range names {
			require.True(t, shards[name].GetWorking(), name)
		}
	})
	_, err = api.ChangeShards(t.Context(), &weirv1.ChangeShardsRequest{Group: shardworker.Group, Remove: names})
	require.NoError(t, err)
}

// startResizedGroups has the release's workers in Go and in Python share a group for each database, and splits its shards.
func (g *group) startResizedGroups(from release.Release, goWorker string) []*process.Process {
	t, count := g.c.t, archivedCount/2
	g.spendTokens()
	for _, db := range g.pools {
		execute(t, db, shardworker.KeySchema, shardworker.EventSchema)
		for k := range keyCount {
			execute(t, db, fmt.Sprintf("INSERT INTO key_writes VALUES (%d, 0, 0, 0)", k))
		}
	}
	script, err := python.ReleasedCommand(t.Context(), from, t.TempDir(), pythonWorker, pythonDrivers...)
	require.NoError(t, err)
	workers := []*process.Process{g.launch([]string{goWorker}, evenWorker, count), g.launch(script, oddWorker, count)}
	for name := range g.pools {
		for n, worker := range []string{evenWorker, oddWorker} {
			g.c.eventually(func(ctx context.Context, t *assert.CollectT) { // a pin needs a worker that has joined
				require.NoError(t, g.c.Command(ctx, "group", "pin", shardworker.ResizedPrefix+name, fmt.Sprint(n), worker))
			})
		}
	}
	g.verifyResized(count)
	g.addEvents(archivedCount)
	g.verifyEvents()
	g.resize(archivedCount)
	g.addEvents(archivedCount / 2)
	g.verifyEvents()
	g.requireReleasedCursors()
	g.eachResized("barrier", archivedBarrier)
	g.eachResized("update", "--max-failing-shards", fmt.Sprint(archivedTolerance))
	for name, db := range g.pools {
		revoked := "SELECT count(*) FROM weir_shard_fence WHERE table_name LIKE '%:2/%' AND claim = 1"
		require.Equal(t, "2", value(t, db, revoked), name)
	}
	return workers
}

// resizeWithCommand resizes a group of two shards while the release's `weir run` works for it.
func (c *testCluster) resizeWithCommand(name string) {
	worker := process.Launch(c.t, exec.CommandContext(c.t.Context(), c.Binary(), "run", name, "--resizable", "--name", "w1",
		"--servers", c.Addresses()[0], "--", "sh", "-c", "echo started >&2; exec sleep 600"))
	worker.AwaitOutput(c.t, "started")
	require.NoError(c.t, c.Command(c.t.Context(), "group", "resize", name, "--shards", fmt.Sprint(archivedCount), "--wait"))
	require.NoError(c.t, worker.Signal(syscall.SIGTERM))
	worker.RequireExit(c.t, 0)
}

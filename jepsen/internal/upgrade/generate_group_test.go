//go:build full && fixture

package upgrade

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/internal/upgrade/shardworker"
)

// createGroup creates the group, and keeps a copy of the servers' data directories in which no token has been issued yet.
func (c *testCluster) createGroup(sinks []*sink) *group {
	g, names := c.openGroup(sinks), []string{shardworker.Poison}
	for _, s := range sinks {
		names = append(names, s.name)
		execute(c.t, g.pools[s.name], shardworker.Schema)
	}
	c.awaitLevel(groupsLevel)
	_, err := c.api.CreateGroup(c.t.Context(), &weirv1.CreateGroupRequest{Name: shardworker.Group, Shards: names})
	require.NoError(c.t, err)
	c.killAll()
	for _, server := range c.Servers {
		dir := c.DataDir(server.Name)
		require.NoError(c.t, os.CopyFS(filepath.Join(c.path(earlierDir), filepath.Base(dir)), os.DirFS(dir)))
	}
	require.NoError(c.t, c.Start())
	return g
}

// startReleasedWorker runs a worker that links the release's library.
func (g *group) startReleasedWorker(binary string) *process.Process {
	config, err := json.Marshal(shardworker.Config{Name: "released", Servers: g.c.Addresses(), Databases: g.databases})
	require.NoError(g.c.t, err)
	return process.Launch(g.c.t, exec.CommandContext(g.c.t.Context(), binary, string(config)))
}

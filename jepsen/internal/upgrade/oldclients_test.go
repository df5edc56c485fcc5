//go:build nightly

package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/release"
	"github.com/weir-project/weir/shards"
)

// The server is of this build. The agent and the CLI are of release 0.2.0, which knows nothing of groups.
func TestOldClientsBesideAGroup(t *testing.T) {
	old, err := release.All[1].Build(t.Context())
	require.NoError(t, err)
	c := startWithOldAgent(t, old)
	starts := c.runWorker(shards.Config{Group: "tenants", Count: 4})
	cli := func(line string) (string, error) {
		args := append(strings.Fields(line), "-o", "json", "--timeout", "1m", "--servers", c.Addresses()[0])
		output, err := exec.CommandContext(t.Context(), old, args...).CombinedOutput()
		return string(output), err
	}
	must := func(line string) string {
		output, err := cli(line)
		require.NoError(t, err, "%s: %s", line, output)
		return output
	}

	require.NoError(t, os.WriteFile(c.path(sourceLog), []byte(oneTransaction), 0o600))
	must("changefeed create shop --table t --source wal2json:" + c.path(sourceLog) + "?follow=true --sink sqlite:" + c.path("replica.db"))
	c.awaitWatermark("shop", 0x1000)

	watch := fmt.Sprint("watch --after 1 --until ", c.status().GetHeader().GetIndex())
	for _, line := range []string{"changefeed list", "dispatcher list", "dispatcher owners", "operator list --finished", "node list", watch} {
		output := must(line)
		require.Regexp(t, "shop|"+c.Agents[0].Name, output, line)
		require.NotContains(t, output, "tenants", line)
	}
	var counts struct{ Dispatchers, Nodes int }
	require.NoError(t, json.Unmarshal([]byte(must("cluster status")), &counts))
	require.Equal(t, [2]int{2, 1}, [2]int{counts.Dispatchers, counts.Nodes})

	// The group was created first, so dispatcher 1 is a shard.
	for line, reason := range map[string]string{
		"changefeed pause tenants": "UNKNOWN_CHANGEFEED", "changefeed remove tenants": "UNKNOWN_CHANGEFEED",
		"table drop tenants --table 0": "UNKNOWN_CHANGEFEED", "operator remove 1": "SHARD_DISPATCHER",
		"operator move 1 --to " + c.Agents[0].Name: "NODE_NOT_ELIGIBLE",
	} {
		output, err := cli(line)
		require.Error(t, err, line)
		require.Contains(t, output, reason, line)
	}
	c.awaitHealthy("tenants")
	require.EqualValues(t, 4, starts.Load(), "no shard was restarted")
	for d, err := range c.api.Dispatchers(t.Context(), &weirv1.ListDispatchersRequest{IncludeGroups: true}) {
		require.NoError(t, err)
		require.Equal(t, d.GetShard(), d.GetNode() == "tenants/w1", "%v", d)
	}
}

// The worker of release 0.3.0 shares its group with one that warms up and could be resized.
func TestOldClientsKeepAGroupFromBeingResized(t *testing.T) {
	old, err := release.All[2].Build(t.Context())
	require.NoError(t, err)
	c := startWithOldAgent(t, old)
	startOld := func() *process.Process {
		cmd := exec.CommandContext(t.Context(), old, "run", "g", "--name", "old", "--servers", c.Addresses()[0], "--",
			"sh", "-c", `echo "runs $WEIR_SHARD/$WEIR_SHARD_COUNT" >&2; exec sleep 600`)
		return process.Launch(t, cmd)
	}
	c.runWorker(shards.Config{Group: "g", Count: 2, Resizable: true, WarmUp: func(context.Context, shards.Assignment) (any, error) { return 0, nil }})
	worker := startOld()
	weir := func(line string) *process.Process {
		return process.Launch(t, process.Command(t, append(strings.Fields(line), "--servers", c.Addresses()[0])...))
	}
	worker.AwaitOutput(t, "runs ")
	for _, to := range []string{"old", "w1", "old"} {
		weir("group pin g 0 "+to).RequireExit(t, 0)
		c.eventually(func(ctx context.Context, t *assert.CollectT) {
			owner, err := c.api.Owner(ctx, &weirv1.GetOwnerRequest{Group: "g", Subject: &weirv1.GetOwnerRequest_Shard{Shard: "0"}})
			require.NoError(t, err)
			require.Equal(t, "g/"+to, owner.GetNode())
		})
	}
	worker.AwaitOutput(t, "runs 0/2")
	weir("group resize g --shards 4").AwaitOutput(t, "RESIZE_UNSUPPORTED")
	weir("group unpin g 0").RequireExit(t, 0)
	c.awaitHealthy("g")

	require.NoError(t, worker.Signal(os.Interrupt))
	worker.RequireExit(t, 0)
	weir("group resize g --shards 4 --wait").RequireExit(t, 0)
	late := startOld()
	late.AwaitOutput(t, "GROUP_RESIZED")
	c.awaitHealthy("g")
	require.NotContains(t, late.Output(), "runs ")
}

const oneTransaction = `{"action":"B","nextlsn":"0/1000"}
{"action":"I","schema":"public","table":"t","columns":[{"name":"id","type":"integer","value":1}],"pk":[{"name":"id","type":"integer"}]}
{"action":"C","nextlsn":"0/1000"}
`

func startWithOldAgent(t *testing.T, old string) *testCluster {
	c := &testCluster{t: t, dir: t.TempDir()}
	var err error
	c.Cluster, err = cluster.New(cluster.Config{Dir: c.dir, Binary: old, ServerBinary: process.Weir(t), Servers: 1, Agents: 1})
	require.NoError(t, err)
	t.Cleanup(func() { c.Stop(0) })
	require.NoError(t, c.Start())
	c.api, err = client.New(client.Config{Addresses: c.Addresses()})
	require.NoError(t, err)
	t.Cleanup(c.api.Close)
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		_, err := c.api.Node(ctx, c.Agents[0].Name, nil)
		require.NoError(t, err)
	})
	return c
}

// runWorker runs all shards of a new group on one worker until the test ends. It returns the number of calls of the handler.
func (c *testCluster) runWorker(config shards.Config) *atomic.Int64 {
	starts, done := new(atomic.Int64), make(chan error)
	config.Name, config.Servers = "w1", c.Addresses()
	go func() {
		done <- shards.Run(c.t.Context(), config, func(ctx context.Context, _ *shards.Shard) error {
			starts.Add(1)
			<-ctx.Done()
			return nil
		})
	}()
	c.t.Cleanup(func() { require.NoError(c.t, <-done) })
	c.awaitHealthy(config.Group)
	return starts
}

func (c *testCluster) awaitHealthy(name string) {
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		group, err := c.api.Group(ctx, name, nil)
		require.NoError(t, err)
		require.Equal(t, "ok", group.GetHealth())
	})
}

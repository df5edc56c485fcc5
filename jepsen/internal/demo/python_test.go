//go:build full

package demo

import (
	"database/sql"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testenv"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/python"
)

// examples/python/counter.py gets shards over TLS, keeps them through the loss of the leader, and hands them over on SIGTERM.
func TestPythonWorker(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	command, err := python.Command(ctx, "examples/python/counter.py")
	if errors.Is(err, python.ErrMissing) {
		testenv.Missing(t, err.Error())
	}
	require.NoError(t, err)
	_, err = os.ReadDir("../../../examples/python") // so that a change there invalidates the cached result
	require.NoError(t, err)
	c, err := cluster.New(cluster.Config{
		Dir: dir, Binary: process.Weir(t), Servers: 3, Agents: 2, Profile: "fast", TLS: true, Group: "counters",
		Worker: func(string) []string { return slices.Concat(command, []string{"counters", "counters.db"}) },
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		c.Stop(time.Second)
		for _, p := range c.Agents {
			log, _ := os.ReadFile(p.LogFile)
			t.Logf("%s", log)
		}
	})
	require.NoError(t, c.Start())
	admin, err := client.New(client.Config{Addresses: c.Addresses(), Credentials: c.Credentials()})
	require.NoError(t, err)
	defer admin.Close()
	db, err := sql.Open("sqlite", c.Path("counters.db")+"?_pragma=busy_timeout(60000)")
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()

	await := func(check func(*assert.CollectT)) {
		t.Helper()
		require.EventuallyWithT(t, check, time.Minute, 100*time.Millisecond)
	}
	awaitWorkers := func(live, shardsEach int) {
		t.Helper()
		await(func(t *assert.CollectT) {
			page, err := weirv1.NewNodesClient(admin).ListNodes(ctx, &weirv1.ListNodesRequest{Group: "counters"})
			require.NoError(t, err)
			nodes := slices.DeleteFunc(page.GetNodes(), func(n *weirv1.Node) bool { return n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_GONE })
			require.Len(t, nodes, live)
			for _, n := range nodes {
				require.True(t, n.GetLease().GetGateOpen() && n.GetLease().GetSetHashEqual(), "%v", n)
				require.EqualValues(t, shardsEach, n.GetPlacements())
			}
		})
	}
	awaitWrites := func() (tokens [4]uint64) {
		t.Helper()
		await(func(t *assert.CollectT) {
			page, err := weirv1.NewGroupsClient(admin).ListShards(ctx, &weirv1.ListShardsRequest{Group: "counters"})
			require.NoError(t, err)
			require.Len(t, page.GetShards(), len(tokens))
			for i, s := range page.GetShards() {
				require.NoError(t, db.QueryRowContext(ctx, "SELECT token FROM counters WHERE shard = ?", s.GetName()).Scan(&tokens[i]))
				require.Equal(t, s.GetToken(), tokens[i])
				require.Equal(t, weirv1.Phase_PHASE_RUNNING, s.GetPhase())
				require.Zero(t, s.GetFailures())
			}
		})
		return tokens
	}

	awaitWorkers(2, 0)
	require.NoError(t, c.Command(ctx, "group", "create", "counters", "--shards", "4"))
	awaitWorkers(2, 2)
	before := awaitWrites()

	status, err := admin.Status(ctx, false, nil)
	require.NoError(t, err)
	_, err = c.Servers[slices.Index(c.Addresses(), status.GetLeaderAddress())].Kill()
	require.NoError(t, err)
	awaitWorkers(2, 2)
	require.Equal(t, before, awaitWrites(), "a new leader restarts no shard")

	require.True(t, c.Agents[0].Stop(time.Minute))
	require.Equal(t, "exit status 0", c.Agents[0].Incarnations()[0].Status)
	awaitWorkers(1, 4)
	require.NotEqual(t, before, awaitWrites())
}

//go:build full

package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"syscall"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testenv"
	"github.com/weir-project/weir/jepsen/internal/python"
	"github.com/weir-project/weir/jepsen/internal/upgrade/shardworker"
)

const (
	// resizeLevel is the feature level of the first release with resizing, key rows and a Python package.
	resizeLevel = 5
	// archivedCount is the count to which the release has resized its groups.
	archivedCount = 4
	// keyCount is the number of rows in key_writes. Every count that the tests use divides it.
	keyCount = 24

	// barrierLevel is the feature level of the first release whose groups have barriers and a tolerance for failing shards.
	barrierLevel      = 8
	archivedBarrier   = "archived"
	archivedTolerance = 3

	pythonWorker = shardworker.Dir + "/worker.py"
	// The shards with even numbers are pinned to evenWorker, and the others to oddWorker. In the release, the first was written
	// in Go and the second in Python.
	evenWorker, oddWorker = "even", "odd"
)

var pythonDrivers = []string{"psycopg2", "pymysql"}

// launch starts a worker's process, whose last argument is its configuration.
func (g *group) launch(command []string, name string, count int) *process.Process {
	config, err := json.Marshal(g.config(name, count))
	require.NoError(g.c.t, err)
	return process.Launch(g.c.t, exec.CommandContext(g.c.t.Context(), command[0], append(command[1:], string(config))...))
}

// startResizedGo runs a worker of the resized groups with the current library until stop is called. count creates missing groups.
func (g *group) startResizedGo(name string, count int) (stop func()) {
	return g.runInProcess(g.config(name, count))
}

// startResizedPython is startResizedGo with the current Python package.
func (g *group) startResizedPython(name string, count int) (stop func()) {
	t := g.c.t
	command, err := python.Command(t.Context(), pythonWorker, pythonDrivers...)
	if errors.Is(err, python.ErrMissing) {
		testenv.Missing(t, err.Error())
	}
	require.NoError(t, err)
	worker := g.launch(command, name, count)
	return func() {
		require.NoError(t, worker.Signal(syscall.SIGTERM))
		worker.RequireExit(t, 0)
	}
}

// eachResized runs a subcommand of `weir group` for each resized group.
func (g *group) eachResized(verb string, args ...string) {
	for name := range g.pools {
		require.NoError(g.c.t, g.c.Command(g.c.t.Context(), append([]string{"group", verb, shardworker.ResizedPrefix + name}, args...)...))
	}
}

func (g *group) resize(count int) {
	g.eachResized("resize", "--shards", strconv.Itoa(count))
	g.verifyResized(count)
}

// verifyResized waits until the groups have the count, and every key has been written again by the worker to which its shard is
// pinned, under the token that the cluster shows. The shard's owner row and its key row must have that token too.
func (g *group) verifyResized(count int) {
	for name, db := range g.pools {
		groupName := shardworker.ResizedPrefix + name
		execute(g.c.t, db, "UPDATE key_writes SET writes = 0")
		g.c.eventually(func(ctx context.Context, t *assert.CollectT) {
			shards := g.shardsOf(ctx, t, groupName)
			require.Len(t, shards, count)
			for n := range count {
				shard, worker := shards[strconv.Itoa(n)], groupName+"/"+[]string{evenWorker, oddWorker}[n%2]
				written := fmt.Sprintf("SELECT count(*) FROM key_writes WHERE k %% %d = %d AND token = %d AND writes > 0", count, n, shard.GetToken())
				require.Equal(t, strconv.Itoa(keyCount/count), value(t, db, written), "%v", shard)
				fenced := fmt.Sprintf("SELECT count(*) FROM weir_shard_fence WHERE table_name IN ('%[1]s/%[2]d', '%[1]s:%[3]d/%[2]d') "+
					"AND epoch = %[4]d AND claim = 0 AND session = '%[5]s'", groupName, n, count, shard.GetToken(), worker)
				require.Equal(t, "2", value(t, db, fenced), "%v", shard)
			}
		})
		require.Equal(g.c.t, "0", value(g.c.t, db, "SELECT sum(stale) FROM key_writes"), name)
	}
}

// verifyBarriers checks the barrier that each group has completed with the release, and its tolerance. No worker needs to run.
func (g *group) verifyBarriers() {
	t, api := g.c.t, weirv1.NewGroupsClient(g.c.api)
	for name := range g.pools {
		name = shardworker.ResizedPrefix + name
		found, err := api.GetGroupBarrier(t.Context(), &weirv1.GetGroupBarrierRequest{Group: name, Name: archivedBarrier})
		require.NoError(t, err)
		require.Equal(t, weirv1.GroupBarrierState_GROUP_BARRIER_STATE_COMPLETED, found.GetBarrier().GetState())
		require.Len(t, found.GetBarrier().GetArrivals(), archivedCount)
		group, err := api.GetGroup(t.Context(), &weirv1.GetGroupRequest{Name: name})
		require.NoError(t, err)
		require.EqualValues(t, archivedTolerance, group.GetGroup().GetMaxFailingShards())
	}
}

// verifyKeyRows is the part of verifyFences for the resized groups, which the earlier data directories lack. The workers create them
// with a count that the release never had. Shards 4 and 5 then have no rows of their own, and only the key rows of other counts can
// stop them: those from Go stop shard 4, and those from Python shard 5.
func (g *group) verifyKeyRows() {
	const count, writes = 6, "SELECT sum(writes) FROM key_writes"
	before := map[string]string{}
	for name, db := range g.pools {
		before[name] = value(g.c.t, db, writes)
	}
	for _, start := range []func(string, int) func(){g.startResizedGo, g.startResizedPython} {
		stop := start("stale", count)
		for name, db := range g.pools {
			var shards map[string]*weirv1.Shard
			g.c.eventually(func(ctx context.Context, t *assert.CollectT) {
				shards = g.shardsOf(ctx, t, shardworker.ResizedPrefix+name)
				require.Len(t, shards, count)
				for _, shard := range shards {
					require.True(t, shard.GetParked(), "the shard was not fenced: %v", shard)
				}
			})
			for _, shard := range shards {
				require.Equal(g.c.t, "CLUSTER_ROLLED_BACK", shard.GetReason(), "%v", shard)
			}
			require.Equal(g.c.t, before[name], value(g.c.t, db, writes), name)
		}
		stop()
		g.eachResized("resume", "--failed")
	}
}

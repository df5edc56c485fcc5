//go:build nightly

package operations

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/internal/release"
	"github.com/weir-project/weir/jepsen/internal/upgrade/shardworker"
)

const (
	consumerDatabase = "events"
	consumerGroup    = shardworker.ResizedPrefix + consumerDatabase
	// consumerProgram is the name under which the test binary runs a consumer with the current library.
	consumerProgram = "shardworker"
	// releasedConsumerVar names a consumer that links the release's library.
	releasedConsumerVar = "WEIR_RELEASE_CONSUMER"
)

var consumerNames = []string{"c1", "c2"}

// consumers is a group in failsafe mode, whose workers read a stream of events from PostgreSQL with shardsql.Consume.
type consumers struct {
	c       *testCluster
	at      database.Database
	db      *sql.DB
	workers map[string]*process.Process
	// stopEvents ends the stream.
	stopEvents func()
}

// withReleasedConsumer is withRelease for a consumer. The child process inherits the one that its parent has built.
func withReleasedConsumer(t *testing.T) string {
	binary := os.Getenv(releasedConsumerVar)
	if os.Getenv(workDirVar) == "" {
		binary = filepath.Join(t.TempDir(), "consumer")
		require.NoError(t, release.Newest.BuildProgram(t.Context(), shardworker.Dir, "./"+shardworker.Dir+"/run", binary))
	}
	return releasedConsumerVar + "=" + binary
}

func (c *testCluster) startConsumers() *consumers {
	t := c.t
	server, err := database.Start(t.Context(), database.PostgreSQL)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	g := &consumers{c: c, workers: map[string]*process.Process{}}
	g.at, err = server.Create(t.Context(), consumerDatabase)
	require.NoError(t, err)
	g.db, err = g.at.Open()
	require.NoError(t, err)
	keys := fmt.Sprintf("INSERT INTO key_writes SELECT k, 0, 0, 0 FROM generate_series(0, %d) k", keyCount-1)
	for _, statement := range []string{shardworker.EventSchema, shardworker.KeySchema, keys} {
		_, err := g.db.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	g.startEvents()
	for _, name := range consumerNames {
		g.startWorker(name, os.Getenv(releaseVar))
	}
	g.verify()
	return g
}

// startEvents inserts events for one key after the other. There is one producer, so the ids become visible in order.
func (g *consumers) startEvents() {
	ctx, cancel := context.WithCancel(g.c.t.Context())
	done := make(chan error, 1)
	go func() {
		var err error
		for id := 1; err == nil && ctx.Err() == nil; id++ {
			_, err = g.db.ExecContext(context.WithoutCancel(ctx), "INSERT INTO key_events VALUES ($1, $2, 0)", id, id%keyCount)
			time.Sleep(50 * time.Millisecond)
		}
		done <- err
	}()
	g.stopEvents = func() {
		cancel()
		require.NoError(g.c.t, <-done)
	}
}

// startWorker runs a consumer with the library of the same version as the weir binary.
func (g *consumers) startWorker(name, binary string) {
	config, err := json.Marshal(shardworker.Config{
		Name: name, Servers: g.c.addresses(founders), Count: keyCount, Consume: true, Failsafe: true,
		Databases: map[string]shardworker.Database{consumerDatabase: {Server: g.at}},
	})
	require.NoError(g.c.t, err)
	cmd := exec.Command(os.Getenv(releasedConsumerVar), string(config))
	if binary != os.Getenv(releaseVar) {
		cmd = exec.Command(os.Args[0], string(config))
		cmd.Args[0] = consumerProgram
	}
	g.workers[name], err = process.StartLogged(cmd, workPath(name+".log"))
	require.NoError(g.c.t, err)
	g.c.awaitNodes([]string{consumerGroup + "/" + name})
}

// swapWorkers replaces one consumer after the other. The remaining one takes over all cursors, which is a handoff between the two
// versions when the second is replaced.
func (g *consumers) swapWorkers(binary string) {
	for _, name := range consumerNames {
		require.NoError(g.c.t, g.workers[name].Signal(syscall.SIGTERM), name)
		g.workers[name].RequireExit(g.c.t, 0)
		g.verify()
		g.startWorker(name, binary)
	}
}

func (g *consumers) resize(count int) {
	g.c.weir("group", "resize", consumerGroup, "--shards", strconv.Itoa(count), "--wait", "--timeout=2m")
}

// surviveOutage freezes all servers until the consumers' leases have lapsed, and requires new work for every key before the thaw.
func (g *consumers) surviveOutage() {
	// A shard that is between two owners would stay idle during the outage, so the scheduler must have nothing left to move.
	eventually(g.c.t, func(ctx context.Context, t *assert.CollectT) {
		owned := map[string]int{}
		for shard, err := range g.c.api.Shards(ctx, &weirv1.ListShardsRequest{Group: consumerGroup}) {
			require.NoError(t, err)
			require.True(t, shard.GetWorking(), "%v", shard)
			owned[shard.GetNode()]++
		}
		require.Equal(t, owned[consumerGroup+"/"+consumerNames[0]], owned[consumerGroup+"/"+consumerNames[1]])
	})
	for _, id := range founders {
		require.NoError(g.c.t, g.c.processes[id].Signal(syscall.SIGSTOP))
	}
	time.Sleep(shardworker.Lease)
	g.verify()
	for _, id := range founders {
		require.NoError(g.c.t, g.c.processes[id].Signal(syscall.SIGCONT))
	}
	g.c.awaitVoters(founders...)
}

// verify waits until the next event of every key is handled.
func (g *consumers) verify() {
	g.verifyUpTo(g.number(g.c.t, "SELECT count(*) FROM key_events") + keyCount)
}

// finish stops the stream, verifies all its events, and returns their number.
func (g *consumers) finish() int {
	g.stopEvents()
	events := g.number(g.c.t, "SELECT count(*) FROM key_events")
	g.verifyUpTo(events)
	return events
}

// verifyUpTo checks that each event up to an id is handled exactly once, and that no stale owner has committed.
func (g *consumers) verifyUpTo(id int) {
	eventually(g.c.t, func(_ context.Context, t *assert.CollectT) {
		require.Equal(t, id, g.number(t, fmt.Sprint("SELECT count(*) FROM key_events WHERE handled > 0 AND id <= ", id)), "handled events")
	})
	require.Zero(g.c.t, g.number(g.c.t, "SELECT count(*) FROM key_events WHERE handled > 1"), "events that were handled again")
	require.Zero(g.c.t, g.number(g.c.t, "SELECT sum(stale) FROM key_writes"), "writes with an outdated token")
}

func (g *consumers) number(t require.TestingT, query string) (n int) {
	require.NoError(t, g.db.QueryRowContext(g.c.t.Context(), query).Scan(&n), query)
	return n
}

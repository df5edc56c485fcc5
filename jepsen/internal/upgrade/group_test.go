//go:build full

package upgrade

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/upgrade/shardworker"
)

const (
	// groupsLevel is the feature level of the first release with shard groups, and with a history of events.
	groupsLevel = 4
	// parkLevel is that of the first release with `weir group park`, and setAside the shard that was parked with it.
	parkLevel = 7
	setAside  = "set-aside"
	// earlierDir holds the servers' data directories from before any shard had an owner.
	earlierDir = "earlier"
	shardsFile = "shards.db"
)

// group is the archive's shard group. Each of its shards writes to the database of the sink with the same name, except that
// the shard of SQLite has a file of its own.
type group struct {
	c         *testCluster
	databases map[string]shardworker.Database
	pools     map[string]*sql.DB
	// level is the feature level of the release that has written the archive.
	level uint32
}

func (c *testCluster) openGroup(sinks []*sink, level uint32) *group {
	g := &group{c: c, level: level, databases: map[string]shardworker.Database{}, pools: map[string]*sql.DB{}}
	for _, s := range sinks {
		at := shardworker.Database{Server: s.database, URL: s.database.URL()}
		if s.kind == 0 {
			at = shardworker.Database{File: c.path(shardsFile)}
		}
		db, err := at.Open()
		require.NoError(c.t, err)
		c.t.Cleanup(func() { require.NoError(c.t, db.Close()) })
		g.databases[s.name], g.pools[s.name] = at, db
	}
	return g
}

// startWorker runs a worker with the current library until stop is called.
func (g *group) startWorker() (stop func()) {
	return g.runInProcess(g.config("current", 0))
}

func (g *group) config(name string, count int) shardworker.Config {
	return shardworker.Config{Name: name, Servers: g.c.Addresses(), Databases: g.databases, Count: count, Consume: g.level >= cursorLevel}
}

func (g *group) runInProcess(config shardworker.Config) (stop func()) {
	ctx, cancel := context.WithCancel(g.c.t.Context())
	done := make(chan error, 1)
	go func() { done <- shardworker.Run(ctx, config) }()
	return func() {
		cancel()
		require.NoError(g.c.t, <-done)
	}
}

// writes returns the number of each shard's writes.
func (g *group) writes() map[string]int {
	counts := map[string]int{}
	for name, db := range g.pools {
		n, err := strconv.Atoi(value(g.c.t, db, "SELECT count(*) FROM shard_writes"))
		require.NoError(g.c.t, err)
		counts[name] = n
	}
	return counts
}

// verify waits until every shard has written again under the token that the cluster shows for it, which its fence rows must
// have too. The tokens of a shard's writes must never decrease, and the parked shards must stay parked.
func (g *group) verify() {
	const decreases = "SELECT count(*) FROM shard_writes a JOIN shard_writes b ON b.n = a.n + 1 WHERE b.token < a.token"
	const ofGroup = "changefeed = '" + shardworker.Group + "'"
	for name, before := range g.writes() {
		db := g.pools[name]
		g.c.eventually(func(ctx context.Context, t *assert.CollectT) {
			shards := g.shardsOf(ctx, t, shardworker.Group)
			token := strconv.FormatUint(shards[name].GetToken(), 10)
			require.Equal(t, token, value(t, db, fmt.Sprint("SELECT max(token) FROM shard_writes WHERE n > ", before)), "%v", shards[name])
			require.Equal(t, token, value(t, db, "SELECT min(epoch) FROM weir_shard_fence WHERE "+ofGroup), name)
			require.True(t, shards[shardworker.Poison].GetParked())
			if g.level >= parkLevel {
				require.True(t, shards[setAside].GetParked())
				require.Equal(t, "PARKED_ON_REQUEST", shards[setAside].GetReason())
			}
		})
		require.Equal(g.c.t, "1", value(g.c.t, db, "SELECT count(*) FROM weir_shard_fence WHERE table_name NOT LIKE '%:%' AND "+ofGroup), name)
		require.Equal(g.c.t, "0", value(g.c.t, db, decreases), name)
	}
}

func (g *group) shardsOf(ctx context.Context, t require.TestingT, name string) map[string]*weirv1.Shard {
	byName := map[string]*weirv1.Shard{}
	for shard, err := range g.c.api.Shards(ctx, &weirv1.ListShardsRequest{Group: name}) {
		require.NoError(t, err)
		byName[shard.GetName()] = shard
	}
	return byName
}

// verifyFences checks that the release's fence rows stop a current worker with older tokens. Only servers that have lost their
// state issue such tokens, so it runs them on the earlier data directories. The archive's own servers must not be running.
func (g *group) verifyFences() {
	t := g.c.t
	rolledBack, err := cluster.New(cluster.Config{Dir: g.c.path(earlierDir), Binary: g.c.Binary(), Servers: 3, Hosts: fixedHosts{}})
	require.NoError(t, err)
	defer rolledBack.Stop(0)
	require.NoError(t, rolledBack.Start())
	before := g.writes()
	defer g.startWorker()()
	for name := range g.pools {
		var shard *weirv1.Shard
		g.c.eventually(func(ctx context.Context, t *assert.CollectT) {
			shard = g.shardsOf(ctx, t, shardworker.Group)[name]
			require.True(t, shard.GetParked(), "the shard was not fenced: %v", shard)
		})
		require.Equal(t, "CLUSTER_ROLLED_BACK", shard.GetReason(), "%v", shard)
	}
	require.Equal(t, before, g.writes())
	if g.level >= resizeLevel {
		g.verifyKeyRows()
	}
}

// event is an entry of the cluster's history.
type event struct {
	UnixMS        int64
	Kind, Summary string
}

func (c *testCluster) events(ctx context.Context, t require.TestingT) (events []event) {
	for e, err := range c.api.Events(ctx, &weirv1.ListEventsRequest{}) {
		require.NoError(t, err)
		events = append(events, event{UnixMS: e.GetUnixMs(), Kind: e.GetKind(), Summary: e.GetSummary()})
	}
	return events
}

// verifyHistory checks that the cluster lists the events that the release has listed.
func (c *testCluster) verifyHistory(want []event) {
	require.NotEmpty(c.t, want)
	c.eventually(func(ctx context.Context, t *assert.CollectT) { require.Subset(t, c.events(ctx, t), want) })
}

package cluster_test

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/shards"
)

const (
	shardCount = 4
	lease      = 10 * time.Second
	writeTime  = 100 * time.Millisecond
)

// group is two workers, whose handlers write to a store that checks fencing tokens.
type group struct {
	*cluster.Cluster

	mu       sync.Mutex
	owners   map[string]owner // by shard: the last accepted writer
	accepted map[string]int   // by shard
	rejected map[string]int   // by worker
}

type owner struct {
	worker string
	token  uint64
}

// withGroup runs a test once every shard is being written.
func withGroup(t *testing.T, test func(*testing.T, *group)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		g := &group{
			Cluster: cluster.Start(t, cluster.Config{Seed: testflag.Seed()}),
			owners:  map[string]owner{}, accepted: map[string]int{}, rejected: map[string]int{},
		}
		var workers sync.WaitGroup
		t.Cleanup(func() {
			g.Net.Heal()
			workers.Wait()
		})
		for _, name := range []string{"w1", "w2"} {
			workers.Go(func() {
				assert.NoError(t, shards.Run(t.Context(), shards.Config{
					Group: "g", Count: shardCount, Name: name, Lease: lease, MaxWrite: 2 * writeTime, Logger: hclog.NewNullLogger(),
					Servers: g.Addresses(), Dial: g.Net.Dialer(name), Clock: clock.NewBubble(),
					StopGrace: time.Hour, // a paused handler must not make the worker exit the test process
				}, g.handler(name)))
			})
		}
		g.Await("each worker writes half of the shards", func() bool { return g.owned("w1") == shardCount/2 && g.owned("w2") == shardCount/2 })
		test(t, g)
		g.awaitWrites()
		g.AwaitEqualStates()
	})
}

// handler is paused at the worst point: after it has checked its lease, and before it writes.
func (g *group) handler(worker string) shards.Handler {
	return func(ctx context.Context, shard *shards.Shard) error {
		for ctx.Err() == nil && shard.Check() == nil {
			time.Sleep(writeTime)
			g.Net.WaitWhilePaused(worker)
			g.write(shard.Name(), owner{worker, shard.Token()})
		}
		<-ctx.Done()
		return nil
	}
}

func (g *group) write(shard string, writer owner) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if writer.token < g.owners[shard].token {
		g.rejected[writer.worker]++
		return
	}
	g.owners[shard] = writer
	g.accepted[shard]++
}

// snapshot copies one of the group's maps.
func snapshot[V any](g *group, m map[string]V) map[string]V {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(m)
}

// owned counts the shards that the worker was the last to write.
func (g *group) owned(worker string) (n int) {
	for _, o := range snapshot(g, g.owners) {
		if o.worker == worker {
			n++
		}
	}
	return n
}

func (g *group) awaitWrites() {
	for shard, before := range snapshot(g, g.accepted) {
		g.Await("shard "+shard+" is written", func() bool { return snapshot(g, g.accepted)[shard] > before })
	}
}

func TestShardsKeepTheirOwnersWhenTheLeaderIsLost(t *testing.T) {
	for name, lose := range map[string]func(*group, *cluster.Server){
		"crash":     func(_ *group, s *cluster.Server) { s.Crash() },
		"shutdown":  func(_ *group, s *cluster.Server) { s.Shutdown() },
		"pause":     func(g *group, s *cluster.Server) { g.Net.Pause(s.ID) },
		"partition": func(g *group, s *cluster.Server) { g.Net.Partition(s.ID, "s1", "s2", "s3", "w1", "w2") },
	} {
		t.Run(name, func(t *testing.T) {
			withGroup(t, func(t *testing.T, g *group) {
				old, before := g.AwaitLeader(), snapshot(g, g.owners)
				lose(g, old)
				time.Sleep(2 * lease)
				require.NotEqual(t, old.ID, g.AwaitLeader().ID)
				g.awaitWrites()
				require.Equal(t, before, snapshot(g, g.owners))
				g.Net.Heal()
				old.Restart()
			})
		})
	}
}

func TestAPartitionedWorkerStopsBeforeItsShardsMove(t *testing.T) {
	withGroup(t, func(t *testing.T, g *group) {
		g.Net.Partition("w1", "s1", "s2", "s3")
		g.Await("w2 writes every shard", func() bool { return g.owned("w2") == shardCount })
		g.Net.Heal()
		g.Await("w1 has a shard again", func() bool { return g.owned("w1") > 0 })
		require.Empty(t, snapshot(g, g.rejected))
	})
}

func TestAPausedWorkerResumesWithStaleTokens(t *testing.T) {
	withGroup(t, func(t *testing.T, g *group) {
		g.Net.Pause("w1")
		g.Await("w2 writes every shard", func() bool { return g.owned("w2") == shardCount })
		g.Net.Resume("w1")
		g.Await("w1 has a shard again", func() bool { return g.owned("w1") > 0 })
		require.Equal(t, map[string]int{"w1": shardCount / 2}, snapshot(g, g.rejected), "one late write for each of its shards")
	})
}

func TestClustersOfAnySizeKeepTheirStateAcrossACrashOfAllServers(t *testing.T) {
	for _, size := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Config{Servers: size, Seed: testflag.Seed()})
				admin := c.Client("admin")
				_, err := admin.CreateChangefeed(t.Context(), &weirv1.CreateChangefeedRequest{Name: "kept", Source: "x:a", Sink: "x:b", SinkFenced: true})
				require.NoError(t, err)
				for _, s := range c.Servers {
					s.Crash()
				}
				require.Empty(t, c.Running())
				for _, s := range c.Servers {
					s.Restart()
				}
				c.AwaitLeader()
				_, err = admin.Changefeed(t.Context(), "kept", nil)
				require.NoError(t, err)
				members, err := admin.Members(t.Context(), nil)
				require.NoError(t, err)
				require.Len(t, members, size)
			})
		})
	}
}

package shards_test

import (
	"context"
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// The vectors were computed with Python's hashlib.
func TestHashVectors(t *testing.T) {
	text, err := os.ReadFile("testdata/hash_vectors.json")
	require.NoError(t, err)
	var vectors []struct {
		Key   string `json:"key"`
		Shard string `json:"shard"`
		Count int    `json:"count"`
	}
	require.NoError(t, json.Unmarshal(text, &vectors))
	require.NotEmpty(t, vectors)
	for _, v := range vectors {
		require.Equal(t, v.Shard, shards.ShardOf(v.Key, v.Count), "%+v", v)
	}
}

func newRouter(t *testing.T, config shards.Config) *shards.Router {
	router, err := shards.NewRouter(config)
	require.NoError(t, err)
	t.Cleanup(router.Close)
	return router
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestRouterWaitsDuringAMove(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		c.CreateGroup("g", "5")
		a := c.Start(shards.Config{Group: "g", Address: "a:80"}, slowToStop)
		router := newRouter(t, c.Config(group(0)))
		owner, err := router.Owner(within(t, time.Minute), "5")
		require.NoError(t, err)
		require.Equal(t, shards.Owner{Shard: "5", Node: a.Node(), Address: "a:80", Token: status(t, c, "5").GetToken()}, owner)

		c.Start(shards.Config{Group: "g", Address: "b:80"}, idle)
		_, err = c.Client().StartDrain(t.Context(), a.Node())
		require.NoError(t, err)
		time.Sleep(time.Second)
		_, err = router.Owner(within(t, time.Second), "5")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		owner, err = router.Owner(within(t, time.Minute), "5")
		require.NoError(t, err)
		require.Equal(t, "b:80", owner.Address)
	})
}

func TestRouterKeepsItsTableDuringAnOutage(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		c.Start(group(64), idle)
		config := c.Config(group(64))
		connect := switchable(&config)
		router := newRouter(t, config)
		before, err := router.Owner(within(t, time.Minute), "order-17")
		require.NoError(t, err)
		require.Equal(t, shards.ShardOf("order-17", 64), before.Shard)

		connect(nil)
		b := c.Start(group(64), idle)
		c.Move(before.Shard, b)
		time.Sleep(40 * time.Second)
		during, err := router.Owner(within(t, time.Second), "order-17")
		require.NoError(t, err)
		require.Equal(t, before, during)

		connect(c)
		after, err := router.OwnerAfter(within(t, time.Minute), "order-17", before.Token)
		require.NoError(t, err)
		require.Equal(t, b.Node(), after.Node)
	})
}

func TestRouterFollowsTheLifeOfAGroup(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		c.Start(group(0), idle)
		router := newRouter(t, c.Config(group(0)))
		lookup := func(key string) error {
			time.Sleep(2 * time.Second)
			_, err := router.Owner(within(t, time.Second), key)
			return err
		}
		require.ErrorIs(t, lookup("acme"), shards.ErrUnknownGroup)
		c.CreateGroup("g", "acme", "globex")
		require.NoError(t, lookup("acme"))
		_, err := newRouter(t, c.Config(group(2))).Owner(within(t, time.Second), "acme")
		require.ErrorIs(t, err, shards.ErrCountMismatch)
		_, err = c.Client().ChangeShards(t.Context(), &weirv1.ChangeShardsRequest{Group: "g", Remove: []string{"acme"}})
		require.NoError(t, err)
		require.ErrorIs(t, lookup("acme"), shards.ErrUnknownShard)
		removeGroup(t, c)
		require.ErrorIs(t, lookup("globex"), shards.ErrUnknownGroup)
		c.CreateGroup("g", "acme")
		require.NoError(t, lookup("acme"))
		require.ErrorIs(t, lookup("globex"), shards.ErrUnknownShard)
		router.Close()
		require.ErrorIs(t, lookup("acme"), shards.ErrRouterClosed)
	})
}

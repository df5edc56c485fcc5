package shards_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// resizable is a group whose handlers check that no two of them have the same key.
type resizable struct {
	*shardstest.Cluster

	t       *testing.T
	config  shards.Config
	mu      sync.Mutex
	running []*shards.Shard
}

func inResizable(t *testing.T, count int, test func(*testing.T, *resizable)) {
	synctest.Test(t, func(t *testing.T) {
		g := &resizable{Cluster: shardstest.New(t), t: t, config: shards.Config{Group: "g", Count: count, Resizable: true}}
		g.config.WarmUp = func(ctx context.Context, a shards.Assignment) (any, error) {
			return fmt.Sprint(a.Keys(), a.Predecessors()), takes(time.Second)(ctx)
		}
		g.Start(g.config, g.handle)
		g.Start(g.config, g.handle)
		test(t, g)
	})
}

func describe(s *shards.Shard) string { return fmt.Sprint(s.Keys(), s.Predecessors()) }

func (g *resizable) handle(ctx context.Context, s *shards.Shard) error {
	assert.Equal(g.t, describe(s), s.Warmed())
	g.mu.Lock()
	for _, other := range g.running {
		assert.False(g.t, other.Keys().Overlaps(s.Keys()), "%s starts while %s runs", s.Keys(), other.Keys())
	}
	g.running = append(g.running, s)
	g.mu.Unlock()
	<-ctx.Done()
	time.Sleep(100 * time.Millisecond)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running = slices.DeleteFunc(g.running, func(other *shards.Shard) bool { return other == s })
	return nil
}

func (g *resizable) shards() []*shards.Shard {
	time.Sleep(time.Second)
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.running)
}

func (g *resizable) requireShards(want ...string) {
	g.t.Helper()
	var have []string
	for _, s := range g.shards() {
		have = append(have, describe(s))
	}
	require.ElementsMatch(g.t, want, have)
}

func TestHandlersLearnTheirKeysAndPredecessors(t *testing.T) {
	inResizable(t, 2, func(_ *testing.T, g *resizable) {
		g.Reshard("g", 4, "1")
		g.requireShards("0/2 []", "1/4 [1/2]", "3/4 [1/2]")
		g.Reshard("g", 2, "1", "3")
		g.requireShards("0/2 []", "1/2 [1/4 3/4]")
		g.Resize("g", 4)
		g.Resize("g", 6)
		g.requireShards("0/6 [0/4 2/4]", "2/6 [0/4 2/4]", "4/6 [0/4 2/4]", "1/6 [1/4 3/4]", "3/6 [1/4 3/4]", "5/6 [1/4 3/4]")
		g.Start(g.config, g.handle) // its count is that of the new group
	})
}

func TestRoutesFollowAResize(t *testing.T) {
	inResizable(t, 3, func(t *testing.T, g *resizable) {
		newRouter := func(count int) *shards.Router {
			router, err := shards.NewRouter(g.Config(shards.Config{Group: "g", Count: count}))
			require.NoError(t, err)
			t.Cleanup(router.Close)
			return router
		}
		router, fixed := newRouter(0), newRouter(3)
		for _, change := range []func(){
			func() { g.Reshard("g", 6, "1") }, func() { g.Reshard("g", 12, "4") }, func() { g.Resize("g", 5) }, func() { g.Resize("g", 1) },
		} {
			change()
			running := g.shards()
			for i := range 50 {
				key := fmt.Sprint("key", i)
				s := running[slices.IndexFunc(running, func(s *shards.Shard) bool { return s.Keys().Contains(key) })]
				owner, err := router.Owner(t.Context(), key)
				require.NoError(t, err)
				require.Equal(t, []any{s.Name(), s.Count(), s.Token()}, []any{owner.Shard, owner.Count, owner.Token})
				asked, err := g.Client().Owner(t.Context(), &weirv1.GetOwnerRequest{Group: "g", Subject: &weirv1.GetOwnerRequest_Key{Key: key}})
				require.NoError(t, err)
				require.Equal(t, s.Token(), asked.GetToken())
			}
			_, err := fixed.Owner(t.Context(), "key")
			require.ErrorIs(t, err, shards.ErrCountMismatch)
		}
	})
}

func TestProgramsForAFixedCountAreNeverResized(t *testing.T) {
	inResizable(t, 2, func(t *testing.T, g *resizable) {
		config := shards.Config{Group: "g"}
		idle := func(ctx context.Context, _ *shards.Shard) error { return takes(time.Hour)(ctx) }
		fixed := g.Start(config, idle)
		_, err := weirv1.NewGroupsClient(g.Client()).ResizeGroup(t.Context(), &weirv1.ResizeGroupRequest{Name: "g", Count: 4})
		require.Equal(t, "RESIZE_UNSUPPORTED", client.Reason(err))
		require.ErrorContains(t, err, fixed.Node())

		ended := make(chan error, 1)
		go func() {
			for _, err := range g.Client().WatchOwners(t.Context(), "g") {
				if err != nil {
					ended <- err
				}
			}
		}()
		require.NoError(t, fixed.Stop())
		g.Resize("g", 4)
		require.Equal(t, "GROUP_RESIZED", client.Reason(<-ended))
		require.Equal(t, "GROUP_RESIZED", client.Reason(shards.Run(t.Context(), g.Config(config), idle)))
	})
}

func TestAResizeWaitsForRoomAndSaysSo(t *testing.T) {
	inResizable(t, 2, func(t *testing.T, g *resizable) {
		_, err := weirv1.NewGroupsClient(g.Client()).UpdateGroup(t.Context(), &weirv1.UpdateGroupRequest{Name: "g", MaxShardsPerWorker: 2})
		require.NoError(t, err)
		g.BeginResize("g", 6)
		time.Sleep(2 * time.Minute)
		group, err := g.Client().Group(t.Context(), "g", nil)
		require.NoError(t, err)
		require.Len(t, g.shards(), 4)
		require.Len(t, group.GetConcerns(), 1)
		require.Equal(t, []any{"degraded", "RESIZE_WAITING", uint32(4)}, []any{group.GetHealth(), group.GetConcerns()[0].GetReason(), group.GetRunning()})
		g.Start(g.config, g.handle)
		time.Sleep(10 * time.Second)
		require.Len(t, g.shards(), 6)
	})
}

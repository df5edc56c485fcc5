package shards_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

func TestAHandlerLearnsWhyItsShardStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := shardstest.New(t)
		groups := weirv1.NewGroupsClient(cluster.Client())
		causes := make(chan error, 100)
		handler := func(ctx context.Context, _ *shards.Shard) error {
			<-ctx.Done()
			causes <- context.Cause(ctx)
			return nil
		}
		own := func(group string) {
			cluster.CreateGroup(group, "acme")
			cluster.Start(shards.Config{Group: group}, handler)
			cluster.Owner(group, "acme")
		}
		succeed := func(_ any, err error) { require.NoError(t, err) }

		own("a")
		cluster.Move("acme", cluster.Start(shards.Config{Group: "a"}, handler))
		require.ErrorIs(t, <-causes, shards.ErrMoved)
		succeed(cluster.Client().SetShards(t.Context(), "a", nil, client.DropUnlisted()))
		require.ErrorIs(t, <-causes, shards.ErrShardRemoved)
		own("b")
		succeed(groups.PauseGroup(t.Context(), &weirv1.PauseGroupRequest{Name: "b"}))
		require.ErrorIs(t, <-causes, shards.ErrPaused)
		own("c")
		succeed(groups.ChangeShards(t.Context(), &weirv1.ChangeShardsRequest{Group: "c", Park: []string{"acme"}}))
		require.ErrorIs(t, <-causes, shards.ErrParked)
		own("d")
		succeed(groups.RemoveGroup(t.Context(), &weirv1.RemoveGroupRequest{Name: "d"}))
		require.ErrorIs(t, <-causes, shards.ErrGroupRemoved)
	})
}

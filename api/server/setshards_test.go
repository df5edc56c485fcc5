package server_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func (f *groupFixture) shardNames() (names []string) {
	group, _ := f.Log.View().Group("g")
	for shard := range f.Log.View().Shards(group.ID) {
		names = append(names, shard.Name)
	}
	return names
}

// setShards returns the added, the dropped and the kept shards.
func (f *groupFixture) setShards(names []string, options ...client.SetShardsOption) string {
	r, err := f.client.SetShards(f.t.Context(), "g", names, options...)
	require.NoError(f.t, err)
	return fmt.Sprint(r.GetAdded(), r.GetDropped(), r.GetKeptUnlisted())
}

func tenantNames(count, width int) (names []string) {
	for i := range count {
		names = append(names, fmt.Sprintf("%0*d", width, i))
	}
	return names
}

func TestAWorkerAddsShardsUpToAShareOfTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		policy := c.Log.View().Meta().Policy
		policy.MaxDispatchers = 110_000
		c.Log.MustApply(t, &fsm.SetPolicy{Policy: policy})
		c.Log.MustApply(t, &fsm.CreateGroup{Name: "g", Shards: []string{"000000"}})
		groups := weirv1.NewGroupsClient(c.connAs(t, "g.worker", "s1"))
		_, err := groups.SetShards(t.Context(), &weirv1.SetShardsRequest{Header: header("a"), Group: "g", Shards: tenantNames(11_001, 6)})
		requireStatusReason(t, "LIMIT_REACHED", err)
		r, err := groups.SetShards(t.Context(), &weirv1.SetShardsRequest{Header: header("b"), Group: "g", Shards: tenantNames(11_000, 6)})
		require.NoError(t, err)
		require.Len(t, r.GetAdded(), 10_999)
	})
}

func TestSetShards(t *testing.T) {
	for name, test := range map[string]func(*testing.T, *groupFixture){
		"drops only on request": func(t *testing.T, f *groupFixture) {
			require.Equal(t, "[] [] [a b]", f.setShards(nil))
			require.Equal(t, "[c] [] [a]", f.setShards([]string{"b", "c", "c"}))
			require.Equal(t, "[d] [a c] []", f.setShards([]string{"b", "d"}, client.DropUnlisted()))
			require.Equal(t, []string{"b", "d"}, f.shardNames())
			require.Equal(t, "[] [b d] []", f.setShards(nil, client.DropUnlisted()))
		},
		"writes nothing for a dry run, or without a difference": func(t *testing.T, f *groupFixture) {
			before := newest(f.Cluster)
			require.Equal(t, "[c] [a] []", f.setShards([]string{"b", "c"}, client.DropUnlisted(), client.DryRun()))
			require.Equal(t, "[] [] []", f.setShards([]string{"b", "a"}, client.DropUnlisted()))
			require.Equal(t, before, newest(f.Cluster))
		},
		"changes nothing if it is rejected": func(t *testing.T, f *groupFixture) {
			policy := f.Log.View().Meta().Policy
			policy.MaxDispatchers = 15_000
			f.Log.MustApply(t, &fsm.SetPolicy{Policy: policy})
			for reason, names := range map[string][]string{"MALFORMED": append(tenantNames(12_000, 36), " d"), "LIMIT_REACHED": tenantNames(15_000, 36)} {
				for _, options := range [][]client.SetShardsOption{{client.DropUnlisted()}, {client.DropUnlisted(), client.DryRun()}} {
					_, err := f.client.SetShards(t.Context(), "g", names, options...)
					require.Equal(t, reason, client.Reason(err))
				}
			}
			require.Equal(t, []string{"a", "b"}, f.shardNames())
		},
		"takes a list and a difference that exceed one command": func(t *testing.T, f *groupFixture) {
			names := tenantNames(21_000, 36)
			r, err := f.client.SetShards(t.Context(), "g", names[1:], client.DropUnlisted())
			require.NoError(t, err)
			require.Equal(t, [][]string{names[1:], {"a", "b"}}, [][]string{r.GetAdded(), r.GetDropped()})
			require.Equal(t, fmt.Sprint(names[:1], " [] []"), f.setShards(names, client.DropUnlisted()))

			_, err = f.client.SetShards(t.Context(), "g", names[:10_500], client.DropUnlisted())
			require.Equal(t, "LIMIT_REACHED", client.Reason(err))
			require.ErrorContains(t, err, "check that the list is complete")
			require.Equal(t, names, slices.Sorted(slices.Values(f.shardNames())))
		},
		"never advises to split a list": func(t *testing.T, f *groupFixture) {
			_, err := f.client.SetShards(t.Context(), "g", tenantNames(200_001, 6), client.DropUnlisted())
			require.ErrorContains(t, err, "several groups")
		},
		"keeps a shard that is newer than the list": func(t *testing.T, f *groupFixture) {
			r, err := f.client.SyncShards(t.Context(), "g", func(context.Context) ([]string, error) {
				f.setShards([]string{"signed-up"})
				return []string{"a"}, nil
			}, client.DropUnlisted())
			require.NoError(t, err)
			require.Equal(t, []string{"signed-up"}, r.GetKeptUnlisted())
			require.Equal(t, []string{"a", "signed-up"}, f.shardNames())
		},
		"restores the shard of a tenant who has returned while the list was read": func(t *testing.T, f *groupFixture) {
			tenants := []string{"a", "c"}
			r, err := f.client.SyncShards(t.Context(), "g", func(context.Context) ([]string, error) {
				read := tenants
				tenants = []string{"a", "b", "c"} // the sign-up adds no shard, because that still exists
				return read, nil
			}, client.DropUnlisted())
			require.NoError(t, err)
			require.Equal(t, "[c b] [b]", fmt.Sprint(r.GetAdded(), r.GetDropped()))
			require.ElementsMatch(t, tenants, f.shardNames())
		},
		"reads the list again even if the response names no drop, as a replayed one does": func(t *testing.T, f *groupFixture) {
			tenants := []string{"a", "b"}
			_, err := f.client.SyncShards(t.Context(), "g", func(context.Context) ([]string, error) {
				read := tenants
				tenants = []string{"a", "b", "c"}
				return read, nil
			}, client.DropUnlisted())
			require.NoError(t, err)
			require.ElementsMatch(t, tenants, f.shardNames())
		},
		"changes nothing in the dry run of a sync": func(t *testing.T, f *groupFixture) {
			list := func(context.Context) ([]string, error) { return []string{"c"}, nil }
			_, err := f.client.SyncShards(t.Context(), "g", list, client.DropUnlisted(), client.DryRun())
			require.NoError(t, err)
			require.Equal(t, []string{"a", "b"}, f.shardNames())
		},
		"drops nothing if the list cannot be read": func(t *testing.T, f *groupFixture) {
			down := errors.New("the database is down")
			_, err := f.client.SyncShards(t.Context(), "g", func(context.Context) ([]string, error) { return nil, down }, client.DropUnlisted())
			require.ErrorIs(t, err, down)
			require.Equal(t, []string{"a", "b"}, f.shardNames())
		},
		"is not applied again by a late retry": func(t *testing.T, f *groupFixture) {
			send := func() *weirv1.SetShardsResponse {
				req := &weirv1.SetShardsRequest{Header: &weirv1.RequestHeader{RequestId: "r"}, Group: "g", Shards: []string{"a"}, AllowDrop: true}
				r, err := weirv1.NewGroupsClient(f.client).SetShards(t.Context(), req)
				require.NoError(t, err)
				return r
			}
			require.Equal(t, []string{"b"}, send().GetDropped())
			f.setShards([]string{"c"})
			require.True(t, send().GetHeader().GetReplayed())
			require.Equal(t, []string{"a", "c"}, f.shardNames())
		},
	} {
		bubble(t, name, func(t *testing.T) { test(t, newGroupFixture(t)) })
	}
}

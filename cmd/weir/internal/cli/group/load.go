package group

import (
	"cmp"
	"context"
	"slices"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
)

// loadsPerSecond returns the recent load of a group's busy shards, by their ids. A worker's certificate may list the shards but not their
// loads, and gets none.
func loadsPerSecond(ctx context.Context, x *call.Call, api *client.Client, group string) (map[uint64]uint64, error) {
	loads := map[uint64]uint64{}
	for d, err := range api.Dispatchers(ctx, &weirv1.ListDispatchersRequest{Read: x.Read(), Changefeed: group, PageSize: largestPage}) {
		if client.Reason(err) == "PERMISSION_DENIED" {
			break
		}
		if err != nil {
			return nil, err
		}
		if d.GetLoadPerSecond() > 0 {
			loads[d.GetId()] = d.GetLoadPerSecond()
		}
	}
	return loads, nil
}

// busiest sorts shards by their load. It returns the first ones, or all for a limit of 0, and whether there are more.
func busiest(all []*weirv1.Shard, loads map[uint64]uint64, limit int) (first []*weirv1.Shard, more bool) {
	slices.SortStableFunc(all, func(a, b *weirv1.Shard) int { return cmp.Compare(loads[b.GetDispatcher()], loads[a.GetDispatcher()]) })
	if limit > 0 && len(all) > limit {
		return all[:limit], true
	}
	return all, false
}

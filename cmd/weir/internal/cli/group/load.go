package group

import (
	"cmp"
	"iter"
	"slices"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
)

// loadsPerSecond returns the recent load of the busy ones among some shards, by their ids. It reads the group's dispatchers, which are in
// the order of those ids, only as far as it needs to. A worker's certificate may list the shards but not their loads, and gets none.
func loadsPerSecond(shards []*weirv1.Shard, dispatchers iter.Seq2[*weirv1.Dispatcher, error]) (map[uint64]uint64, error) {
	loads, last := map[uint64]uint64{}, uint64(0)
	for _, shard := range shards {
		last = max(last, shard.GetDispatcher())
	}
	if last == 0 {
		return loads, nil
	}
	for d, err := range dispatchers {
		if client.Reason(err) == "PERMISSION_DENIED" {
			break
		}
		if err != nil {
			return nil, err
		}
		if d.GetLoadPerSecond() > 0 {
			loads[d.GetId()] = d.GetLoadPerSecond()
		}
		if d.GetId() >= last {
			break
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

package main

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/cluster"
)

// maxBalancingMoves allows for one swap. The load is random, so a worker near the balancer's tolerance may cross it at any time, with or
// without an outage. More moves would mean that the returning servers have misjudged the workers.
const maxBalancingMoves = 2

// restarts counts the shards that have a new token since the outage began, and tells planned moves from interrupted handlers.
func (s *survivor) restarts(ctx context.Context, c *cluster.Cluster) ([]result, error) {
	tokens, err := s.readTokens(ctx)
	if err != nil {
		return nil, err
	}
	moved, err := s.movedShards(ctx, c)
	restarted := 0
	for shard, token := range tokens {
		if s.tokens[shard] != token && !moved[s.tokens[shard]] {
			restarted++
		}
	}
	return []result{
		{"", "handlers that restarted", fmt.Sprintf("%d of %d", restarted, len(tokens)), "0", restarted == 0},
		{
			"", "shards that balancing moved afterwards", fmt.Sprintf("%d of %d", len(moved), len(tokens)),
			fmt.Sprint("at most ", maxBalancingMoves), len(moved) <= maxBalancingMoves,
		},
	}, err
}

// movedShards returns those of the tokens from before the outage whose shard has only been moved since.
func (s *survivor) movedShards(ctx context.Context, c *cluster.Cluster) (map[int64]bool, error) {
	api, err := client.New(client.Config{Addresses: c.Addresses()})
	if err != nil {
		return nil, err
	}
	defer api.Close()
	list, err := weirv1.NewGroupsClient(api).ListShards(ctx, &weirv1.ListShardsRequest{Group: s.name})
	if err != nil {
		return nil, err
	}
	moved := map[int64]bool{}
	for _, shard := range list.GetShards() {
		history, err := weirv1.NewDispatchersClient(api).GetHistory(ctx, &weirv1.GetHistoryRequest{Dispatcher: shard.GetDispatcher()})
		if err != nil {
			return nil, err
		}
		for _, token := range s.tokens {
			if onlyMovedSince(uint64(token), history.GetRecords()) {
				moved[token] = true
			}
		}
	}
	return moved, nil
}

// onlyMovedSince reports whether an operator has ended the placement with the given token, and every later one that has ended.
func onlyMovedSince(token uint64, records []*weirv1.PlacementRecord) (moved bool) {
	for _, r := range records {
		if r.GetEpoch() >= token && r.GetReason() != fsm.EndedByOperator {
			return false
		}
		moved = moved || r.GetEpoch() == token
	}
	return moved
}

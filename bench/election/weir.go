package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/changelog"
	"github.com/weir-project/weir/jepsen/workload"
)

// replicate creates one single-table changefeed per shard, each with its own database, and generates rows until stop is
// called.
func (s *trial) replicate(ctx context.Context) (stop func() error, err error) {
	admin, err := client.New(client.Config{Addresses: s.cluster.Addresses(), By: "election"})
	if err != nil {
		return nil, fmt.Errorf("connect to weir: %w", err)
	}
	defer admin.Close()
	if err := s.serving(ctx, admin); err != nil {
		return nil, err
	}
	feeding, end := context.WithCancel(ctx)
	var all sync.WaitGroup
	errs := make([]error, shards)
	for shard := range shards {
		name := fmt.Sprintf("shard%d", shard)
		log, err := changelog.Create(s.path(name+".wal2json"), changelog.SmallTables(name, 1), s.comparison.seed)
		if err == nil {
			err = log.Touch()
		}
		if err == nil {
			_, err = admin.CreateChangefeed(ctx, &weirv1.CreateChangefeedRequest{
				Name: name, Source: "wal2json:" + s.path(name+".wal2json") + "?follow=true",
				Sink:       "sqlite:" + sinkFile(s.dir, shard) + "?ledger=true",
				SinkFenced: true, Tables: []*weirv1.TableSpec{{Schema: "public", Name: name + "000"}}, Start: &weirv1.Position{Ts: changelog.Start},
			})
		}
		if err != nil {
			end()
			return nil, fmt.Errorf("create changefeed %s: %w", name, err)
		}
		all.Go(func() { errs[shard] = errors.Join(workload.Feed(feeding, log, 40), log.Close()) })
	}
	return func() error {
		end()
		all.Wait()
		return errors.Join(errs...)
	}, nil
}

// serving waits until every agent is live.
func (s *trial) serving(ctx context.Context, admin *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 90*time.Second)
	defer cancel()
	for {
		nodes, err := admin.Nodes(ctx, nil)
		live := 0
		for _, n := range nodes {
			if n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE {
				live++
			}
		}
		if live == len(s.cluster.Agents) {
			return nil
		}
		if ctx.Err() != nil {
			return errors.Join(fmt.Errorf("%d of %d agents are live", live, len(s.cluster.Agents)), err)
		}
		pause(ctx, 100*time.Millisecond)
	}
}

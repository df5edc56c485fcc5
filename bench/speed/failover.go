package main

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/bench/internal/results"
)

const (
	shortLease = 500 * time.Millisecond
	// shortestEtcdLease is the minimum that etcd grants with its default election timeout.
	shortestEtcdLease = 2 * time.Second
	failoverShards    = 20
)

var shortFailover = cost("failover with a 500 ms lease, against etcd's shortest", "s", 0.5)

func weirFailover(ctx context.Context, b *bench) error {
	return b.withGroup(ctx, "ready", func(w *weirCluster) error {
		return w.measureFailover(ctx, shortFailover, w.shardWorker(failoverShards, shortLease))
	})
}

func etcdFailover(ctx context.Context, b *bench) error {
	return b.withEtcd(ctx, func(e *etcdCluster) error {
		return e.measureFailover(ctx, shortFailover, e.shardWorker(failoverShards, shortestEtcdLease))
	})
}

// measureFailover measures the time from the loss of a worker until others own its shards.
func (c *cluster) measureFailover(ctx context.Context, spec results.Spec, work func(context.Context, *shardWorker) error) error {
	return withShardWorkers(ctx, work, func(workers []*shardWorker, owners *ownerTable) error {
		if err := owners.await(ctx, failoverShards); err != nil {
			return err
		}
		time.Sleep(2*time.Second + rand.N(time.Second)) // the result depends on the time since the last renewal
		lost, began := owners.typical(), time.Now()
		workers[lost].crash()
		if err := owners.await(ctx, failoverShards, lost); err != nil {
			return err
		}
		c.record(spec, time.Since(began).Seconds())
		return nil
	})
}

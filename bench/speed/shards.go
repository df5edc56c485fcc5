package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Both systems divide the same shards among the same workers. The workers are goroutines of this process, each with connections of
// its own, and they record in an ownerTable when they gain and lose a shard.
const (
	shardCount   = 1000
	shardWorkers = 10
	shardLease   = 10 * time.Second
)

// shardWorker is one worker of either system.
type shardWorker struct {
	id     int
	owners *ownerTable
	// stop begins a graceful shutdown. crash closes the worker's connections for good, so that the servers hear nothing more.
	stop, crash context.CancelFunc
	dial        func(context.Context, string) (net.Conn, error)
}

// own records that the worker has the shard until ctx is done.
func (w *shardWorker) own(ctx context.Context, shard string) {
	w.owners.set(shard, w.id)
	<-ctx.Done()
	w.owners.release(shard, w.id)
}

type ownerTable struct {
	mu     sync.Mutex
	owner  map[string]int
	counts [shardWorkers]int
	failed error
}

func (t *ownerTable) set(shard string, worker int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old, owned := t.owner[shard]; owned { // a crashed worker, which a real crash would have ended
		t.counts[old]--
	}
	t.owner[shard] = worker
	t.counts[worker]++
}

func (t *ownerTable) release(shard string, worker int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now, owned := t.owner[shard]; owned && now == worker {
		delete(t.owner, shard)
		t.counts[worker]--
	}
}

func (t *ownerTable) fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failed = errors.Join(t.failed, err)
}

func (t *ownerTable) read() (owned int, counts [shardWorkers]int, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.owner), t.counts, t.failed
}

// await waits until n shards are owned, none of them by the workers that have left.
func (t *ownerTable) await(ctx context.Context, n int, left ...int) error {
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		owned, counts, err := t.read()
		switch {
		case err != nil || ctx.Err() != nil:
			return errors.Join(err, ctx.Err())
		case owned == n && !slices.ContainsFunc(left, func(worker int) bool { return counts[worker] > 0 }):
			return nil
		case time.Since(began) > 2*time.Minute:
			return fmt.Errorf("%d shards should be owned, but the workers have %v", n, counts)
		}
	}
}

// typical returns the worker whose number of shards is closest to the mean, of those that have any.
func (t *ownerTable) typical() (worker int) {
	_, counts, _ := t.read()
	distance := func(i int) int { return max(counts[i]-shardCount/shardWorkers, shardCount/shardWorkers-counts[i]) }
	for i := range counts {
		if counts[i] > 0 && (counts[worker] == 0 || distance(i) < distance(worker)) {
			worker = i
		}
	}
	return worker
}

// withShardWorkers starts all workers at once, calls use, and then stops them.
func withShardWorkers(ctx context.Context, work func(context.Context, *shardWorker) error, use func([]*shardWorker, *ownerTable) error) error {
	owners := &ownerTable{owner: make(map[string]int)}
	workers := make([]*shardWorker, shardWorkers)
	var running sync.WaitGroup
	for i := range workers {
		working, stop := context.WithCancel(ctx)
		connected, crash := context.WithCancel(ctx)
		workers[i] = &shardWorker{id: i, owners: owners, stop: stop, crash: crash, dial: dialWhile(connected)}
		running.Go(func() {
			defer crash()
			if err := work(working, workers[i]); err != nil && connected.Err() == nil {
				owners.fail(err)
			}
		})
	}
	err := use(workers, owners)
	for _, w := range workers {
		w.stop()
	}
	running.Wait()
	return err
}

// dialWhile returns a dialer whose connections last until connected is done.
func dialWhile(connected context.Context) func(context.Context, string) (net.Conn, error) {
	return func(_ context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(connected, "tcp", address)
		if err == nil {
			context.AfterFunc(connected, func() { _ = conn.Close() })
		}
		return conn, err
	}
}

// measureShards takes one system through a cold start, an idle period, a worker's shutdown and a worker's crash.
func (c *cluster) measureShards(ctx context.Context, work func(context.Context, *shardWorker) error) error {
	began := time.Now()
	return withShardWorkers(ctx, work, func(workers []*shardWorker, owners *ownerTable) error {
		if err := owners.await(ctx, shardCount); err != nil {
			return err
		}
		c.record(cost("shards: first full assignment", "ms", 0.5), milliseconds(time.Since(began)))

		time.Sleep(6 * time.Second) // etcd's remaining campaigns queue up, and Weir balances
		_, counts, _ := owners.read()
		c.record(cost("shards: busiest worker against the mean", "times", 0), float64(slices.Max(counts[:]))*shardWorkers/shardCount)
		time.Sleep(untilIdle)
		idle := 0.0
		for _, percent := range cpuPercentsDuring(shardLease, c.processes...) { // long enough to include the exchange of history
			idle += percent
		}
		c.record(cpuPercent("shards: idle CPU of all servers", 1), idle)

		leaving := owners.typical()
		began = time.Now()
		workers[leaving].stop()
		if err := owners.await(ctx, shardCount, leaving); err != nil {
			return err
		}
		c.record(cost("shards: handoff at a worker's shutdown", "ms", 0.5), milliseconds(time.Since(began)))

		time.Sleep(time.Second)
		lost := owners.typical()
		began = time.Now()
		workers[lost].crash()
		time.AfterFunc(time.Second, workers[lost].stop) // its connections are closed by then, so it cannot hand anything over
		if err := owners.await(ctx, shardCount, lost); err != nil {
			return err
		}
		c.record(cost("shards: failover with a 10 s lease", "s", 0), time.Since(began).Seconds())
		return nil
	})
}

func shardNames(first, n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = "tenant-" + strconv.Itoa(first+i)
	}
	return names
}

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/shards"
)

// fleet is many workers of package shards inside this process.
type fleet struct {
	*weirCluster
	running sync.WaitGroup
	// The handlers that are running, have started, and have been canceled.
	owned, starts, stops atomic.Int64
	failed               atomic.Pointer[error]
	store                tokenStore
	// handlers has the *shards.Shard of each running handler as its keys.
	handlers sync.Map
	lag      shards.Lag
}

// withFleet ends the workers after use. It kills the servers first, which spares everyone thousands of goodbyes.
func (b *bench) withFleet(ctx context.Context, use func(context.Context, *fleet) error) error {
	return b.withGroup(ctx, "ready", func(w *weirCluster) error {
		f := &fleet{weirCluster: w, store: tokenStore{tokens: map[[2]string]uint64{}}}
		ctx, cancel := context.WithCancel(ctx)
		defer f.running.Wait()
		defer cancel()
		defer w.kill()
		return use(ctx, f)
	})
}

func (f *fleet) start(ctx context.Context, process *shards.Process, group string, count int) {
	config := shards.Config{
		Group: group, Count: count, Name: strconv.FormatUint(f.requests.Add(1), 10), Servers: f.addresses,
		Process: process, LockDir: shards.NoLockDir, Logger: hclog.NewNullLogger(), Lag: f.lag,
		TLS: shards.TLSFiles(f.certificate(group, identity.Worker)),
		// The default would end the benchmark when thousands of workers, stopping together, starve a handler.
		Abort: func(err error) { f.failed.CompareAndSwap(nil, &err) },
	}
	if f.shape.failsafe {
		config.Failsafe = f.store.failsafe(group)
	}
	f.running.Go(func() {
		err := shards.Run(ctx, config, func(ctx context.Context, s *shards.Shard) error {
			f.handlers.Store(s, nil)
			defer f.handlers.Delete(s)
			f.owned.Add(1)
			f.starts.Add(1)
			<-ctx.Done()
			f.owned.Add(-1)
			f.stops.Add(1)
			return nil
		})
		f.failed.CompareAndSwap(nil, &err)
	})
}

// awaitOwned waits until at least n shards have a handler.
func (f *fleet) awaitOwned(ctx context.Context, n int) error {
	for began := time.Now(); f.owned.Load() < int64(n); time.Sleep(10 * time.Millisecond) {
		if err := f.failed.Load(); err != nil {
			return errors.Join(errors.New("a worker has ended"), *err, ctx.Err())
		}
		if time.Since(began) > 2*time.Minute {
			return fmt.Errorf("%d of %d shards have a handler", f.owned.Load(), n)
		}
	}
	return nil
}

func (w *weirCluster) term(ctx context.Context) (uint64, error) {
	status, err := w.admin.Status(ctx, false, nil)
	return status.GetHeader().GetTerm(), err
}

// weirGroups starts three processes at once, of which each joins 2,000 groups.
func weirGroups(ctx context.Context, b *bench) error {
	const groups, count = 2000, 4
	return b.withFleet(ctx, func(ctx context.Context, f *fleet) error {
		before, err := f.term(ctx)
		if err != nil {
			return err
		}
		began := time.Now()
		for range 3 {
			process := new(shards.Process)
			for group := range groups {
				f.start(ctx, process, fmt.Sprint("g", group), count)
			}
		}
		if err := f.awaitOwned(ctx, groups*count); err != nil {
			return err
		}
		f.record(cost("cold start of 2,000 groups with 3 workers each", "s", 30), time.Since(began).Seconds())
		after, err := f.term(ctx)
		if err == nil && after != before {
			err = fmt.Errorf("the cold start has raised the term from %d to %d", before, after)
		}
		return err
	})
}

// fleetMemory is the size up to which the workers' process collects no garbage.
const fleetMemory = 8 << 30

// weirFleet adds the shards after the workers have joined, so that no balancing precedes the idle time.
func weirFleet(ctx context.Context, b *bench) error {
	return b.withFleet(ctx, func(ctx context.Context, f *fleet) error {
		if err := f.join(ctx); err != nil {
			return err
		}
		// A garbage collection would stall all workers at once for seconds, as it cannot in separate processes.
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(fleetMemory))
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
		for group := range f.shape.groups() {
			request := &weirv1.ChangeShardsRequest{Group: fmt.Sprint("g", group), Add: shardNames(0, fleetGroup)}
			if _, err := weirv1.NewGroupsClient(f.admin).ChangeShards(ctx, request); err != nil {
				return err
			}
			if err := f.awaitOwned(ctx, (group-10)*fleetGroup); err != nil {
				return err
			}
		}
		if err := f.awaitOwned(ctx, f.shape.workers); err != nil {
			return err
		}
		if err := f.awaitQuiet(ctx); err != nil {
			return err
		}
		f.recordFleetCPU(f.shape.streamings()...)
		for range f.shape.elections {
			if err := f.loseLeader(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

// join starts the workers of one group after another, as fast as they get their leases.
func (f *fleet) join(ctx context.Context) error {
	began := time.Now()
	for group := range f.shape.groups() {
		if err := f.createNamedGroup(ctx, fmt.Sprint("g", group)); err != nil {
			return err
		}
	}
	var processes []*shards.Process
	const joiningAtOnce = 200
	for i, joined := 0, 0; joined < (f.shape.workers+f.shape.perConnection-1)/f.shape.perConnection; {
		switch {
		case i < f.shape.workers && (i < joined*f.shape.perConnection+joiningAtOnce || i%f.shape.perConnection != 0):
			if i%f.shape.perConnection == 0 {
				processes = append(processes, new(shards.Process))
			}
			f.start(ctx, processes[len(processes)-1], fmt.Sprint("g", i/fleetGroup), 0)
			i++
		case isReady(ctx, processes[joined]):
			joined++
		case time.Since(began) > 2*time.Minute || ctx.Err() != nil:
			return fmt.Errorf("only %d workers have joined", joined*f.shape.perConnection)
		default:
			time.Sleep(10 * time.Millisecond)
		}
	}
	f.record(cost(f.shape.figure("joining"), "s", 0), time.Since(began).Seconds())
	time.Sleep(time.Second)
	return nil
}

func isReady(ctx context.Context, process *shards.Process) bool {
	response := httptest.NewRecorder()
	process.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, "/readyz", nil))
	return response.Code == http.StatusOK
}

// awaitQuiet waits until balancing has ended, and the leader has slowed its ticks.
func (f *fleet) awaitQuiet(ctx context.Context) error {
	for last, began := int64(-1), time.Now(); last != f.starts.Load(); time.Sleep(untilIdle) {
		last = f.starts.Load()
		if time.Since(began) > 3*time.Minute {
			return errors.New("shards keep moving")
		}
	}
	return retry(ctx, "find the leader", f.findLeader)
}

// recordFleetCPU measures for two leases, because heartbeats and garbage collections come in waves.
func (c *cluster) recordFleetCPU(comparisons ...streaming) {
	percents := cpuPercentsDuring(2*shardLease, c.processes...)
	for _, s := range comparisons {
		c.record(cpuPercent(c.shape.figure("idle CPU of the leader")+string(s), 1), percents[c.leader])
		c.record(cpuPercent(c.shape.figure("idle CPU of a follower")+string(s), 0), percents[(c.leader+1)%servers])
	}
}

// loseLeader kills the leader, and starts it again when every lease from before has ended. It counts the handlers that stop until all
// shards have a lease again. Each worker has one handler.
func (f *fleet) loseLeader(ctx context.Context) error {
	before, least := f.stops.Load(), shardLease
	_ = f.processes[f.leader].Kill()
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		left := f.shortestLease()
		least = min(least, left)
		if left > 0 && time.Since(began) > shardLease+time.Second {
			break
		}
		if time.Since(began) > 2*time.Minute || ctx.Err() != nil {
			return fmt.Errorf("the fleet has not recovered from an election, which has stopped %d handlers", f.stops.Load()-before)
		}
	}
	restarted, err := f.startServer(ctx, f.leader)
	if err != nil {
		return err
	}
	f.processes[f.leader] = restarted
	if err := f.awaitQuiet(ctx); err != nil {
		return err
	}
	f.record(cost(f.shape.figure("stopped by an election"), "handlers", 0.1), float64(f.stops.Load()-before))
	f.record(cost(f.shape.figure("longest time without a renewal in an election"), "s", 0), (shardLease - least).Seconds())
	return nil
}

// shortestLease returns the least time that any shard has left, which is zero if one has no handler or no lease.
func (f *fleet) shortestLease() time.Duration {
	if f.owned.Load() < int64(f.shape.workers) {
		return 0
	}
	least := shardLease
	for s := range f.handlers.Range {
		least = min(least, s.(*shards.Shard).Remaining())
	}
	return least
}

func etcdFleet(ctx context.Context, b *bench) error {
	for _, s := range b.shape.streamings() {
		if err := etcdLeases(ctx, b, s); err != nil {
			return err
		}
	}
	return nil
}

// etcdLeases renews each lease as etcd's client does by itself, which is three times per lease.
func etcdLeases(ctx context.Context, b *bench, s streaming) error {
	return b.withEtcd(ctx, func(e *etcdCluster) error {
		ctx, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		var lost atomic.Int64
		for batch := range slices.Chunk(make([]struct{}, b.shape.workers), b.shape.perConnection) {
			client, err := e.dial(e.addresses[e.leader])
			if err != nil {
				return err
			}
			e.clients = append(e.clients, client)
			failures := make([]error, len(batch))
			var granting sync.WaitGroup
			for i := range batch {
				leases := client.Lease
				if s == streamPerWorker {
					leases = clientv3.NewLease(client)
					context.AfterFunc(ctx, func() { _ = leases.Close() })
				}
				granting.Go(func() { failures[i] = holdLease(ctx, leases, &running, &lost) })
			}
			granting.Wait()
			if err := errors.Join(failures...); err != nil {
				return err
			}
		}
		time.Sleep(untilIdle)
		e.recordFleetCPU(s)
		if n := lost.Load(); n > 0 {
			return fmt.Errorf("%d leases have expired", n)
		}
		return nil
	})
}

func holdLease(ctx context.Context, client clientv3.Lease, running *sync.WaitGroup, lost *atomic.Int64) error {
	lease, err := client.Grant(ctx, int64(shardLease.Seconds()))
	if err != nil {
		return err
	}
	renewals, err := client.KeepAlive(ctx, lease.ID)
	if err != nil {
		return err
	}
	running.Go(func() {
		for open := true; open; {
			_, open = <-renewals
		}
		lost.Add(1)
	})
	return nil
}

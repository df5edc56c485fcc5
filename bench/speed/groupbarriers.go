package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/hashicorp/go-hclog"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/bench/internal/results"
	"github.com/weir-project/weir/shards"
)

const (
	fewParties, manyParties = 100, 10_000
	// timedBarriers follow one that warms up.
	timedBarriers = 7
	// barrierPause lets the work after one barrier end before the next.
	barrierPause   = 50 * time.Millisecond
	barrierTimeout = time.Minute
)

// etcd's recipe has two steps. Weir's barrier with an action does the work of both, and is also compared with the first alone.
var (
	barrierOfFew = cost("group barrier over 100 shards", "ms", 0.5)
	enterOfFew   = cost("group barrier: the same against Enter alone", "ms", 0)
)

func weirGroupBarriers(ctx context.Context, b *bench) error {
	for _, count := range []int{fewParties, manyParties} {
		err := b.withGroup(ctx, "ready", func(w *weirCluster) error {
			var passed atomic.Int64
			return withShardWorkers(ctx, w.arrivingWorker(count, &passed), func(_ []*shardWorker, owners *ownerTable) error {
				if err := awaitBalance(ctx, owners, count); err != nil {
					return err
				}
				return w.timeGroupBarriers(ctx, count, &passed)
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// arrivingWorker has shards that arrive at once, and an action that does nothing.
func (w *weirCluster) arrivingWorker(count int, passed *atomic.Int64) func(context.Context, *shardWorker) error {
	return func(ctx context.Context, worker *shardWorker) error {
		config := shards.Config{
			Group: "bench", Count: count, Name: strconv.Itoa(worker.id), Servers: w.addresses, Lease: shardLease, Logger: hclog.NewNullLogger(),
			OnBarrier: func(context.Context, *shards.Shard, shards.Barrier) error { return nil },
		}
		return shards.Run(ctx, config, func(ctx context.Context, s *shards.Shard) error {
			worker.owners.set(s.Name(), worker.id)
			defer worker.owners.release(s.Name(), worker.id)
			for {
				select {
				case <-ctx.Done():
					return nil
				case name := <-s.Barriers():
					if err := s.Arrive(ctx, name, func(context.Context) (string, error) { return "1234567890", nil }); err != nil {
						return err
					}
					passed.Add(1)
				}
			}
		})
	}
}

// awaitBalance waits until every worker takes part, and no shard has moved for a second.
func awaitBalance(ctx context.Context, owners *ownerTable, count int) error {
	var before [shardWorkers]int
	for began := time.Now(); ; time.Sleep(time.Second) {
		if err := owners.await(ctx, count); err != nil {
			return err
		}
		_, counts, _ := owners.read()
		switch {
		case counts == before && slices.Min(counts[:]) > 0:
			return nil
		case time.Since(began) > 2*time.Minute:
			return fmt.Errorf("the shards are not balanced: the workers have %v", counts)
		}
		before = counts
	}
}

func (w *weirCluster) timeGroupBarriers(ctx context.Context, count int, passed *atomic.Int64) error {
	var barriers []*weirv1.GroupBarrier
	var took []float64
	for i := range 1 + timedBarriers {
		passed.Store(0)
		began := time.Now()
		barrier, err := w.admin.RequestBarrier(ctx, "bench", strconv.Itoa(i))
		if err != nil {
			return err
		}
		took = append(took, milliseconds(time.Since(began)))
		if len(barrier.GetArrivals()) != count {
			return fmt.Errorf("the barrier has %d values instead of %d", len(barrier.GetArrivals()), count)
		}
		for passed.Load() < int64(count) {
			if time.Since(began) > barrierTimeout {
				return fmt.Errorf("only %d of %d shards have passed the barrier", passed.Load(), count)
			}
			time.Sleep(time.Millisecond)
		}
		barriers = append(barriers, barrier)
		time.Sleep(barrierPause)
	}
	name, median := "group barrier over "+humanize.Comma(int64(count))+" shards", results.Median(took[1:])
	if count == fewParties {
		w.record(barrierOfFew, median)
		w.record(enterOfFew, median)
	} else {
		w.record(cost(name, "ms", 0), median)
	}
	return w.recordBarrierLog(ctx, name, barriers[1:])
}

// recordBarrierLog counts all that the log has from a barrier's request to its end, even ticks. A barrier needs a command for its request, one
// for each worker and one for its action, and the target leaves room for as many ticks as there are workers.
func (w *weirCluster) recordBarrierLog(ctx context.Context, name string, barriers []*weirv1.GroupBarrier) error {
	const target = 2*shardWorkers + 2
	entries, commands := make([]float64, len(barriers)), make([]float64, len(barriers))
	request := &weirv1.ListEntriesRequest{FromIndex: barriers[0].GetOpenedAt(), ToIndex: barriers[len(barriers)-1].GetEndedAt(), Periodic: true}
	for entry, err := range w.admin.Entries(ctx, request) {
		if err != nil {
			return err
		}
		for i, b := range barriers {
			if b.GetOpenedAt() <= entry.GetIndex() && entry.GetIndex() <= b.GetEndedAt() {
				entries[i]++
				commands[i] += float64(entry.GetCommandCount())
			}
		}
	}
	w.record(cost(name+": log", "entries", target), results.Median(entries))
	w.record(cost(name+": in those entries", "commands", target), results.Median(commands))
	return nil
}

// etcdGroupBarriers gives each worker a connection and a session, which its parties share.
func etcdGroupBarriers(ctx context.Context, b *bench) error {
	return b.withEtcd(ctx, func(e *etcdCluster) error {
		sessions := make([]*concurrency.Session, shardWorkers)
		for i := range sessions {
			session, err := concurrency.NewSession(e.client(i), concurrency.WithTTL(int(shardLease.Seconds())), concurrency.WithContext(ctx))
			if err != nil {
				return err
			}
			sessions[i] = session
		}
		var entered, left []float64
		for i := range 1 + timedBarriers {
			enter, leave, err := e.passDoubleBarrier(sessions, fmt.Sprintf("/barrier/%03d", i))
			if err != nil {
				return err
			}
			entered, left = append(entered, milliseconds(enter)), append(left, milliseconds(enter+leave))
			time.Sleep(barrierPause)
		}
		e.record(barrierOfFew, results.Median(left[1:]))
		e.record(enterOfFew, results.Median(entered[1:]))
		return nil
	})
}

// passDoubleBarrier starts the parties itself, so etcd pays nothing for announcing the barrier or for reporting its end. No party leaves
// before all have returned from Enter, as if an action ran in between.
func (e *etcdCluster) passDoubleBarrier(sessions []*concurrency.Session, key string) (enter, leave time.Duration, err error) {
	watchdog := time.AfterFunc(barrierTimeout, e.close) // the recipe takes no context
	defer watchdog.Stop()
	parties := make([]*recipe.DoubleBarrier, fewParties)
	for i := range parties {
		parties[i] = recipe.NewDoubleBarrier(sessions[i%len(sessions)], key, fewParties)
	}
	enter, err = timeParties(parties, (*recipe.DoubleBarrier).Enter)
	if err == nil {
		leave, err = timeParties(parties, (*recipe.DoubleBarrier).Leave)
	}
	return enter, leave, err
}

func timeParties(parties []*recipe.DoubleBarrier, step func(*recipe.DoubleBarrier) error) (time.Duration, error) {
	var all sync.WaitGroup
	errs, began := make([]error, len(parties)), time.Now()
	for i, party := range parties {
		all.Go(func() { errs[i] = step(party) })
	}
	all.Wait()
	return time.Since(began), errors.Join(errs...)
}

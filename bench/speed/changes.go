package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
)

const (
	// settling outlasts the time for which the scheduler counts a worker as new.
	settling = 35 * time.Second
	// changePause separates two changes.
	changePause = time.Second
)

// changingGroup is a group whose handlers report progress once and then do nothing, so that all the time of a change is Weir's.
type changingGroup struct {
	*weirCluster
	name    string
	count   int
	workers sync.WaitGroup

	mu       sync.Mutex
	handlers map[string]int // by worker
	total    int
	failed   error
}

// weirChanges times the everyday changes of a small group and of a large one, as their handlers see them.
func weirChanges(ctx context.Context, b *bench) error {
	return b.withGroup(ctx, "ready", func(w *weirCluster) error {
		ctx, cancel := context.WithCancel(ctx)
		var groups []*changingGroup
		for _, count := range []int{120, 3_000} {
			g := &changingGroup{weirCluster: w, name: fmt.Sprint("g", count), count: count, handlers: make(map[string]int)}
			for _, worker := range []string{"a", "b", "c"} {
				g.start(ctx, worker)
			}
			groups = append(groups, g)
		}
		time.Sleep(settling)
		err := errors.Join(groups[0].measure(ctx), groups[1].measure(ctx))
		cancel()
		for _, g := range groups {
			g.workers.Wait()
		}
		return err
	})
}

func (g *changingGroup) start(ctx context.Context, worker string) {
	config := shards.Config{Group: g.name, Count: g.count, Resizable: true, Name: worker, Servers: g.addresses, Logger: hclog.NewNullLogger()}
	g.workers.Go(func() {
		err := shards.Run(ctx, config, func(ctx context.Context, s *shards.Shard) error {
			g.add(worker, 1)
			defer g.add(worker, -1)
			s.Progress()
			<-ctx.Done()
			return nil
		})
		g.mu.Lock()
		defer g.mu.Unlock()
		g.failed = errors.Join(g.failed, err)
	})
}

func (g *changingGroup) add(worker string, handlers int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.handlers[worker] += handlers
	g.total += handlers
}

func (g *changingGroup) measure(ctx context.Context) error {
	fourth, stop := context.WithCancel(ctx)
	defer stop()
	nodes, node := weirv1.NewNodesClient(g.admin), g.name+"/d"
	hasShare := func() bool { return g.total == g.count && g.handlers["d"] >= g.count/4*9/10 }
	isEmpty := func() bool { return g.total == g.count && g.handlers["d"] == 0 }
	for _, step := range []struct {
		row      string
		targetMS float64
		change   func() error
		isDone   func() bool
	}{
		{"a fourth worker joins", 1_000, func() error { g.start(fourth, "d"); return nil }, hasShare},
		{"a worker is drained", 700, func() error { return errorOf(nodes.StartDrain(ctx, &weirv1.StartDrainRequest{Name: node})) }, isEmpty},
		{"its drain is cleared", 1_000, func() error { return errorOf(nodes.ClearDrain(ctx, &weirv1.ClearDrainRequest{Name: node})) }, hasShare},
		{"a worker shuts down", 0, func() error { stop(); return nil }, isEmpty},
		{"the count doubles", 3_000, func() error {
			request := &weirv1.ResizeGroupRequest{Name: g.name, Count: uint32(2 * g.count)}
			return errorOf(weirv1.NewGroupsClient(g.admin).ResizeGroup(ctx, request))
		}, func() bool { return g.total == 2*g.count }},
	} {
		began := time.Now()
		err := step.change()
		if err == nil {
			err = g.await(ctx, step.isDone)
		}
		if err != nil {
			return fmt.Errorf("%d shards, %s: %w", g.count, step.row, err)
		}
		g.record(cost(humanize.Comma(int64(g.count))+" shards: "+step.row, "ms", step.targetMS), milliseconds(time.Since(began)))
		time.Sleep(changePause)
	}
	return nil
}

func errorOf[T any](_ T, err error) error { return err }

// await calls isDone with the lock held.
func (g *changingGroup) await(ctx context.Context, isDone func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for ; ; time.Sleep(time.Millisecond) {
		g.mu.Lock()
		done, err := isDone(), errors.Join(g.failed, ctx.Err())
		g.mu.Unlock()
		if done || err != nil {
			return err
		}
	}
}

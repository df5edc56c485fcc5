package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
)

// warmUp is how long the groups work before a row begins, so that their first balancing is over.
const warmUp = 15 * time.Second

func warm(ctx context.Context, groups ...*group) error {
	for _, g := range groups {
		if _, err := g.awaitWork(ctx, 0, nil); err != nil {
			return err
		}
	}
	sleep(ctx, warmUp)
	return ctx.Err()
}

// recovery returns how long after the given time every shard has completed a step, outside the processes that have left.
func (g *group) recovery(ctx context.Context, since time.Duration, left map[int]bool) (longest time.Duration, err error) {
	first, err := g.awaitWork(ctx, since, left)
	for _, step := range first {
		longest = max(longest, step.To-since)
	}
	return longest, err
}

// measureDeaths kills all workers of a group but one, at the same time.
func measureDeaths(ctx context.Context, b *bench) (results []result, err error) {
	groups := []*group{{name: "few", shards: 8, workers: 2}, {name: "many", shards: 50, workers: 25}}
	err = b.withCluster(ctx, "deaths", groups, func() error {
		if err := warm(ctx, groups...); err != nil {
			return err
		}
		for _, g := range groups {
			victims := g.processes[1:]
			left, killed := map[int]bool{}, now()
			for _, p := range victims {
				left[p.PID()] = true
			}
			if err := killAll(victims); err != nil {
				return err
			}
			took, err := g.recovery(ctx, killed, left)
			if err != nil {
				return err
			}
			if took < lease/2 {
				return fmt.Errorf("group %s worked again after %v, so the killed workers had no shards", g.name, took)
			}
			situation := fmt.Sprintf("%d of %d workers killed, without a proof of exit", len(victims), g.workers)
			results = append(results, within(situation, fmt.Sprintf("all %d shards work again after", g.shards), took, lease+2*time.Second))
		}
		return nil
	})
	return results, err
}

func killAll(processes []*cluster.Process) error {
	errs := make([]error, len(processes))
	var killing sync.WaitGroup
	for i, p := range processes {
		killing.Go(func() { _, errs[i] = p.Kill() })
	}
	killing.Wait()
	return errors.Join(errs...)
}

func measureErrors(ctx context.Context, b *bench) (results []result, err error) {
	const situation = "2 % of the steps fail"
	g := &group{name: "flaky", shards: 32, workers: 4, application: application{FailShare: 0.02}}
	err = b.withCluster(ctx, "errors", []*group{g}, func() error {
		if err := warm(ctx, g); err != nil {
			return err
		}
		from := now()
		sleep(ctx, b.duration)
		m, err := g.measure(ctx, interval{From: from, To: now()})
		results = []result{worked(situation, "time that the shards work", m.Share(), 0.95), balanced(situation, g, m.Imbalance)}
		return err
	})
	return results, err
}

// measurePoison counts from the first crash. The first minute does not shrink with the duration, because Weir needs it to find
// the poison shard.
func measurePoison(ctx context.Context, b *bench) (results []result, err error) {
	g := &group{name: "poisoned", shards: 32, workers: 4, application: application{Poison: true}}
	err = b.withCluster(ctx, "poison", []*group{g}, func() error {
		crashed, err := g.awaitCrash(ctx)
		if err != nil {
			return err
		}
		span := interval{From: crashed + time.Minute, To: crashed + time.Minute + b.duration*4/5}
		sleep(ctx, span.To-now())
		m, err := g.measure(ctx, span)
		situation := fmt.Sprintf("one shard kills its process, for %.0f s", (span.To - crashed).Seconds())
		results = []result{worked(situation, "time that the others work, from the second minute on", m.Share(), 0.99)}
		return err
	})
	return results, err
}

// awaitCrash returns when a worker first exited.
func (g *group) awaitCrash(ctx context.Context) (time.Duration, error) {
	for deadline := now() + patience; now() < deadline && ctx.Err() == nil; sleep(ctx, 100*time.Millisecond) {
		for _, p := range g.processes {
			if gone := p.Incarnations()[0].Gone; gone != 0 {
				return time.Duration(gone), nil
			}
		}
	}
	return 0, errors.Join(fmt.Errorf("the poison shard of group %s has killed no worker", g.name), ctx.Err())
}

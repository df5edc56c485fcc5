package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
)

const (
	// handoffsPerFailover spaces the kills, so that the group that is measured does not itself look like a crash loop.
	handoffsPerFailover = 5
	// trialPause lets a restarted worker get shards before the next trial.
	trialPause = 5 * time.Second
)

// takeovers holds how long a group took to replace workers that shut down, and workers that were killed.
type takeovers struct{ handoffs, failovers []time.Duration }

// measureNeighbor takes two equal groups through the same trials, on two clusters at the same time, so that the load of the machine
// affects both alike. One shares its cluster with a group whose steps fail, whose workers crash, and whose handlers are slow to stop.
func measureNeighbor(ctx context.Context, b *bench) ([]result, error) {
	var alone, beside takeovers
	var aloneErr error
	var running sync.WaitGroup
	running.Go(func() {
		healthy := &group{name: "healthy", shards: 12, workers: 3}
		aloneErr = b.withCluster(ctx, "alone", []*group{healthy}, func() error { return alone.measure(ctx, healthy, b.duration) })
	})
	healthy := &group{name: "healthy", shards: 12, workers: 3}
	bad := &group{name: "bad", shards: 64, workers: 4, application: application{FailShare: 0.1, Poison: true, StopTakes: 8 * time.Second}}
	err := b.withCluster(ctx, "beside", []*group{healthy, bad}, func() error {
		deploying, stop := context.WithCancel(ctx)
		var deploy sync.WaitGroup
		defer deploy.Wait()
		defer stop()
		if _, err := bad.awaitCrash(ctx); err != nil {
			return err
		}
		deploy.Go(func() { bad.deployForever(deploying) })
		return beside.measure(ctx, healthy, b.duration)
	})
	running.Wait()
	if err := errors.Join(err, aloneErr); err != nil {
		return nil, err
	}
	const situation = "a healthy group beside a misbehaving one"
	return []result{
		asFast(situation, fmt.Sprintf("median of %d handoffs, against the group alone", len(beside.handoffs)),
			median(beside.handoffs), median(alone.handoffs)),
		asFast(situation, fmt.Sprintf("median of %d failovers, against the group alone", len(beside.failovers)),
			median(beside.failovers), median(alone.failovers)),
	}, nil
}

// deployForever restarts the workers in turn, so that one of them is always draining.
func (g *group) deployForever(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		p := g.processes[i%len(g.processes)]
		p.Stop(patience)
		_ = p.Start() // the supervisor may have been faster
		sleep(ctx, restartDelay)
	}
}

func (t *takeovers) measure(ctx context.Context, g *group, duration time.Duration) error {
	if err := warm(ctx, g); err != nil {
		return err
	}
	for end := now() + duration; now() < end; {
		for range handoffsPerFailover {
			took, err := g.replaceBusiest(ctx, func(p *cluster.Process) { p.Stop(patience) })
			if err != nil {
				return err
			}
			t.handoffs = append(t.handoffs, took)
		}
		took, err := g.replaceBusiest(ctx, func(p *cluster.Process) { _, _ = p.Kill() }) // withCluster reports one that had crashed
		if err != nil {
			return err
		}
		t.failovers = append(t.failovers, took)
	}
	return nil
}

// replaceBusiest ends the worker with the most shards, and returns how long it took until the last of them began its first step on
// another worker. It then starts the worker again.
func (g *group) replaceBusiest(ctx context.Context, end func(*cluster.Process)) (took time.Duration, err error) {
	if err := g.read(); err != nil {
		return 0, err
	}
	began := now()
	victim := slices.MaxFunc(g.processes, func(a, b *cluster.Process) int {
		return len(g.workingAt(a.PID(), began)) - len(g.workingAt(b.PID(), began))
	})
	pid := victim.PID()
	shards := g.workingAt(pid, began)
	if len(shards) == 0 {
		return 0, fmt.Errorf("no shard of group %s works", g.name)
	}
	end(victim)
	first, err := g.awaitWork(ctx, began, map[int]bool{pid: true})
	if err != nil {
		return 0, err
	}
	for _, shard := range shards {
		took = max(took, first[shard].From-began)
	}
	err = victim.Start()
	sleep(ctx, trialPause)
	return took, err
}

func median(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }

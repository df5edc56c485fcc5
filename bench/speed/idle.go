package main

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/internal/testing/process"
)

const idleDispatchers = 1000

// weirIdle measures servers without nodes, and then an agent whose dispatchers have nothing to replicate.
func weirIdle(ctx context.Context, b *bench) error {
	err := b.withWeir(ctx, nil, func(w *weirCluster) error {
		time.Sleep(untilIdle)
		percents := w.cpuPercents(w.processes...)
		w.record(cpuPercent("CPU of an idle leader", 2), percents[w.leader])
		w.record(cpuPercent("CPU of an idle follower", 2), slices.Max(slices.Delete(percents, w.leader, w.leader+1)))
		log, err := w.newChangeLog()
		if err != nil {
			return err
		}
		return w.idleAgent(ctx, "a file", log.uri())
	})
	if err != nil {
		return err
	}
	return b.withWeir(ctx, nil, func(w *weirCluster) error {
		return w.withPostgres(ctx, func(uri string) error { return w.idleAgent(ctx, "PostgreSQL", uri, "--start", "now") })
	})
}

func (w *weirCluster) idleAgent(ctx context.Context, what, source string, flags ...string) error {
	return w.withAgents(ctx, 1, false, func(agents []*process.Process) error {
		if err := w.replicate(ctx, source, idleDispatchers, flags...); err != nil {
			return err
		}
		time.Sleep(3 * time.Second) // each dispatcher stores its first position
		w.record(cpuPercent("CPU of an agent with 1,000 idle dispatchers on "+what, 5), w.cpuPercents(agents...)[0])
		return nil
	})
}

package run

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// Most workloads run under random faults for a set time. These need particular faults at particular moments, such as a pause just as a
// lease expires, so each injects its own until it has reached its minimum counts. This file has what they share.
var (
	_ script = (*admitRace)(nil)
	_ script = (*postgres)(nil)
	_ script = (*fenceFaults)(nil)
	_ script = (*lockout)(nil)
	_ script = (*shardFencing)(nil)
	_ script = (*badWorkerRun)(nil)
)

// liveFile holds the summary of a scripted workload from before its Checks ran. Those results needed the live cluster or its
// databases, so [Recheck] takes them from this file.
const liveFile = "live.json"

// runScript runs a workload's own fault schedule.
func (c *composed) runScript(ctx context.Context, scheduler *fault.Scheduler, s script) error {
	begun := time.Now()
	records, err := scheduler.Script(func() error { return s.inject(ctx, scheduler) })
	c.setting.Seconds = time.Since(begun).Seconds()
	for i := range records {
		if !slices.Contains(c.setting.Faults, records[i].Kind) {
			c.setting.Faults = append(c.setting.Faults, records[i].Kind)
		}
	}
	c.summary.note("%d servers, %d agents with a lease of %v; %d faults in %.0f s",
		c.config.Servers, c.config.Agents, c.Lease, len(records), c.setting.Seconds)
	return err
}

// verifyScript runs a scripted workload's own checks, and saves their results for [Recheck]. Other workloads have none.
func (c *composed) verifyScript(ctx context.Context) error {
	s, ok := c.execution.(script)
	if !ok {
		return nil
	}
	agents, err := c.ledgers()
	if err != nil {
		return err
	}
	return errors.Join(s.verify(ctx, agents), jsonfile.Write(c.path(liveFile), c.summary))
}

// fill is [fault.Scheduler.Fill] with a timeout. It records each goal as a minimum count.
func (env *Environment) fill(ctx context.Context, faults *fault.Scheduler, q *fault.Quota, timeout time.Duration) ([]fault.Record, bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	records, ok := faults.Fill(ctx, q)
	for _, g := range q.Goals {
		name := g.Kind.Name + " faults"
		if !g.CountMisses {
			name += " that hit work in flight"
		}
		env.summary.count(name, float64(g.Reached(records)), float64(g.Count))
	}
	return records, ok
}

// sized chooses a parameter by the size of the run.
func sized[T any](o *Options, full, short T) T {
	if o.Short {
		return short
	}
	return full
}

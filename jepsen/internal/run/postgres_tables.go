package run

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// churnTables adds and drops tables while the changefeed lags behind their schema changes.
func (p *postgres) churnTables(ctx context.Context) error {
	for !p.sinkFaultsDone.Load() && ctx.Err() == nil {
		sleep.For(ctx, 100*time.Millisecond)
	}
	// Rounds are rare, because a paused changefeed has no writes for faults to hit.
	interval := p.plan.minDuration / 2
	for sleep.For(ctx, interval); ctx.Err() == nil; sleep.For(ctx, interval) {
		// A round must not end halfway, with the changefeed paused or a table missing.
		if err := p.churnOnce(context.WithoutCancel(ctx), int(p.churned.Load())); err != nil {
			return err
		}
		p.churned.Add(1)
	}
	return nil
}

// churnOnce pauses the changefeed, changes the source's schema, and adds and drops tables before it resumes. The trigger
// dispatcher then reads schema changes from before those tables were added.
func (p *postgres) churnOnce(ctx context.Context, n int) error {
	const (
		create = "CREATE TABLE guests_# (id int PRIMARY KEY, v text); INSERT INTO guests_# SELECT n, 'first' FROM generate_series(1, 50) n"
		change = "TRUNCATE guests; INSERT INTO guests SELECT n + # FROM generate_series(1, 50) n; ALTER TABLE guests ADD seen_# int DEFAULT #"
	)
	steps := []func() error{
		func() error { return p.setStatus(ctx, "pause", weirv1.ChangefeedStatus_CHANGEFEED_STATUS_PAUSED) },
		func() error { return p.execNumbered(ctx, create, n) },
		func() error { return p.setMember(ctx, fmt.Sprint("guests_", n), true) },
		func() error { return p.setMember(ctx, "guests", false) },
		func() error { return p.execNumbered(ctx, change, n) },
		func() error { return p.setMember(ctx, "guests", true) },
		func() error { return p.execNumbered(ctx, "UPDATE guests_# SET v = 'later' WHERE id % 2 = 0", n) },
		func() error { return p.setStatus(ctx, "resume", weirv1.ChangefeedStatus_CHANGEFEED_STATUS_RUNNING) },
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// setStatus pauses or resumes the changefeed. Faults can interrupt the command, so it is repeated until the changefeed has the
// status. A failed changefeed is left alone.
func (p *postgres) setStatus(ctx context.Context, command string, want weirv1.ChangefeedStatus) error {
	return sleep.Until(ctx, p.plan.arrive, func() error {
		feed, err := p.admin.Changefeed(ctx, benchFeed, nil)
		if err != nil || feed.GetStatus() == want || feed.GetReason() != "" {
			return err
		}
		return p.weir(ctx, "changefeed", command, benchFeed)
	})
}

// setMember adds or drops a table unless an earlier attempt has taken effect.
func (p *postgres) setMember(ctx context.Context, table string, member bool) error {
	return sleep.Until(ctx, p.plan.arrive, func() error {
		all, err := p.Observer.dispatchers(ctx)
		if err != nil || slices.ContainsFunc(all, func(d *weirv1.Dispatcher) bool { return d.GetTable() == table }) == member {
			return err
		}
		if member {
			return p.weir(ctx, "table", "add", benchFeed, "--table", table, "--existing-rows", "replace")
		}
		if err := p.weir(ctx, "table", "drop", benchFeed, "--table", table); err != nil {
			return err
		}
		return fmt.Errorf("the dispatchers of %s are being removed", table)
	})
}

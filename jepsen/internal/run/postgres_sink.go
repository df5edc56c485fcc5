package run

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// injectSinkFaults makes the sink lose commits, one fault at a time.
//
// The remedy for a changefeed that fails this way copies all tables again, which would also repair any rows that other faults
// had lost. These faults therefore come before all others, and each is followed by a comparison of the tables.
func (p *postgres) injectSinkFaults(ctx context.Context, faults *fault.Scheduler) error {
	at := p.downstream.at
	at.Name = "postgres"
	admin, err := at.Open()
	if err != nil {
		return err
	}
	p.onClose(admin.Close)
	p.downstream.db.SetMaxIdleConns(0) // the faults terminate every session
	defer p.downstream.db.SetMaxIdleConns(2)
	sink := &fault.Sink{Admin: admin, Name: p.downstream.at.Name, Link: p.downstream.link}
	kinds := slices.Concat(
		slices.Repeat([]*fault.Kind{sink.Rollback()}, p.plan.rollbacks), slices.Repeat([]*fault.Kind{sink.Replaced()}, p.plan.replacements))
	var records []fault.Record
	for i, kind := range kinds {
		// The first rollback hits the initial copy. Every second one loses only rows, which Weir must write again by itself.
		rowsOnly := i < p.plan.rollbacks && i%2 == 1
		records, err = p.injectSinkFault(ctx, faults, kind, records, rowsOnly)
		if err != nil {
			return err
		}
	}
	p.summary.count("sink-rollback faults", float64(fault.Completed(records, "sink-rollback")), float64(p.plan.rollbacks))
	p.summary.count("sink-replaced faults", float64(fault.Completed(records, "sink-replaced")), float64(p.plan.replacements))
	p.summary.count("rollbacks that Weir repaired by itself", float64(p.repaired), float64(p.plan.rollbacks/2))
	return nil
}

// injectSinkFault injects one fault and recovers from it. It takes and returns the records of all faults so far.
func (p *postgres) injectSinkFault(
	ctx context.Context, faults *fault.Scheduler, kind *fault.Kind, records []fault.Record, rowsOnly bool,
) ([]fault.Record, error) {
	p.holdMigrations.Store(rowsOnly)
	defer p.holdMigrations.Store(false)
	if rowsOnly {
		if err := p.whileQuiet(func() error {
			_, err := p.awaitVerdict(ctx)
			return err
		}); err != nil {
			return nil, err
		}
	}
	goal := fault.Goal{Kind: kind, Count: fault.Completed(records, kind.Name) + 1, CountMisses: true}
	p.sinkFaultEdges.Add(1)
	records, ok := faults.Fill(ctx, &fault.Quota{Goals: []fault.Goal{goal}})
	p.sinkFaultEdges.Add(1)
	if !ok {
		return nil, fmt.Errorf("fault %s has failed", kind.Name)
	}
	return records, p.whileQuiet(func() error { return p.recoverFrom(ctx, kind.Name) })
}

// whileQuiet runs do while the load is suspended.
func (p *postgres) whileQuiet(do func() error) error {
	p.writing.Lock()
	defer p.writing.Unlock()
	return do()
}

// recoverFrom compares the tables if the changefeed is healthy after a fault, and follows its remedy if it has failed.
func (p *postgres) recoverFrom(ctx context.Context, kind string) error {
	feed, err := p.awaitVerdict(ctx)
	if err != nil {
		return err
	}
	if isHealthy(feed) {
		p.repaired++
		_, err := p.compare(ctx, kind)
		return err
	}
	reason := feed.GetHealth().GetReason()
	p.summary.note("after %s: %s", kind, feed.GetHealth().GetDetail())
	if !needsNewCopy(feed) {
		p.summary.violate("after %s the changefeed has failed with %s: %s", kind, reason, feed.GetDetail())
	}
	if err := p.weir(ctx, "changefeed", "remove", benchFeed); err != nil {
		return err
	}
	// The name is taken until the slot has been dropped.
	if err := sleep.Until(ctx, p.plan.arrive, func() error { return p.create(ctx, "--existing-rows", "replace") }); err != nil {
		return err
	}
	// The next faults should hit streaming dispatchers, not only this copy.
	if _, err := p.awaitVerdict(ctx); err != nil {
		return err
	}
	_, err = p.compare(ctx, "the remedy for "+kind)
	return err
}

func isHealthy(feed *weirv1.Changefeed) bool {
	return feed.GetHealth().GetState() == weirv1.HealthState_HEALTH_STATE_OK
}

// needsNewCopy reports whether the changefeed says that it cannot continue with its sink.
func needsNewCopy(feed *weirv1.Changefeed) bool {
	health := feed.GetHealth() // a dispatcher that starts on a replaced sink keeps retrying, so only health has the remedy
	return feed.GetReason() == "SINK_DIVERGED" || feed.GetReason() == "SINK_REPLACED" ||
		(health.GetReason() == "SINK_REPLACED" && strings.Contains(health.GetDetail(), "weir changefeed remove"))
}

// awaitVerdict waits until the changefeed is healthy with a watermark beyond the current end of the WAL, or reports that it
// cannot continue.
func (p *postgres) awaitVerdict(ctx context.Context) (feed *weirv1.Changefeed, err error) {
	var end uint64
	const mark = "SELECT (pg_logical_emit_message(true, 'mark', '') - '0/0')::bigint"
	if err := p.upstream.db.QueryRowContext(ctx, mark).Scan(&end); err != nil {
		return nil, fmt.Errorf("mark the end of the WAL: %w", err)
	}
	err = sleep.Until(ctx, p.plan.arrive, func() (err error) {
		feed, err = p.admin.Changefeed(ctx, benchFeed, nil)
		if err != nil {
			return err
		}
		if feed.GetReason() != "" || needsNewCopy(feed) || (isHealthy(feed) && feed.GetWatermark().GetTs() >= end) {
			return nil
		}
		return fmt.Errorf("the changefeed has neither caught up nor failed: its watermark is %d of %d, and its health {%v}",
			feed.GetWatermark().GetTs(), end, feed.GetHealth())
	})
	return feed, err
}

// compare compares all tables, and records the result with the changefeed's health. The load must be suspended.
func (p *postgres) compare(ctx context.Context, after string) ([]*checker.Report, error) {
	tables, err := p.tables(ctx)
	if err != nil {
		return nil, err
	}
	before, err := p.admin.Changefeed(ctx, benchFeed, nil)
	if err != nil {
		return nil, fmt.Errorf("read the changefeed's health: %w", err)
	}
	c := checker.Comparison{After: after, At: history.Now()}
	for _, table := range tables {
		r, err := equal(ctx, p.upstream.db, p.downstream.db, table)
		if err != nil {
			return nil, err
		}
		c.Tables = append(c.Tables, r)
	}
	now, err := p.admin.Changefeed(ctx, benchFeed, nil)
	c.Healthy = err == nil && isHealthy(before) && isHealthy(now)
	p.comparisons = append(p.comparisons, c)
	return c.Tables, nil
}

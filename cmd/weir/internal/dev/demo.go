package dev

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	data "github.com/weir-project/weir/cmd/weir/internal/demo"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/position"
)

// The demo's changefeed.
const (
	feedName   = "shop"
	feedSchema = "public"
	splitTable = "pgbench_accounts"
	splitInto  = 4
	// splitCandidates is the number of key quantiles from which the split step picks its key.
	splitCandidates = 10 * splitInto
	// syncEvery puts five sync points into the log.
	syncEvery = 1 << 20
)

// feedTables lists the tables that exist at the start of the log. The log creates orders and order_items.
func feedTables() []string {
	return []string{splitTable, "pgbench_tellers", "pgbench_branches", "pgbench_history"}
}

// finalTables lists the tables that exist at the end. order_items is renamed to lines and then dropped.
func finalTables() []string { return append(feedTables(), "orders") }

func goneTables() []string { return []string{"order_items", "lines"} }

// settleLimit bounds the wait for the dispatchers to run at the beginning and to catch up at the end.
const settleLimit = 120 * time.Second

// demo replicates a recorded change log while injecting faults, and checks the result.
type demo struct {
	cfg   *Config
	fleet *fleet
	api   *client.Client
	out   *screen
	plan  plan
	feed  *feeder
	// dir holds the demo's files: the complete log, the growing copy that agents read, and the sink database.
	dir, log, growing, replica string
	final                      map[string][]byte
	splitKeys                  []string // candidate split keys of splitTable
	began                      time.Time
	seen                       behaviours
}

// newDemo unpacks the data.
func newDemo(ctx context.Context, cfg *Config, f *fleet, p *client.Client, out *screen) (*demo, error) {
	dir := filepath.Join(f.dir, feedName)
	d := &demo{
		cfg: cfg, fleet: f, api: p, out: out, plan: newPlan(cfg.Seed), dir: dir, began: time.Now(),
		log: filepath.Join(dir, "upstream.ndjson"), growing: filepath.Join(dir, "feed.ndjson"), replica: filepath.Join(dir, "replica.db"),
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		if errors.Is(err, os.ErrExist) {
			return nil, advice.Errorf("directory %s holds an earlier demo", f.dir).
				Next("use another, or omit --demo to restart its cluster")
		}
		return nil, fmt.Errorf("create directory: %w", err)
	}
	raw, err := data.Log()
	if err != nil {
		return nil, err
	}
	d.final, err = data.Final()
	if err != nil {
		return nil, err
	}
	d.feed, err = newFeeder(raw, cfg.Pace)
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(d.log, raw, 0o600); err != nil {
		return nil, fmt.Errorf("unpack change log: %w", err)
	}
	if err := os.WriteFile(d.growing, nil, 0o600); err != nil {
		return nil, fmt.Errorf("create the growing log: %w", err)
	}
	return d, ctx.Err()
}

// logf prints a line with the elapsed time.
func (d *demo) logf(format string, args ...any) {
	d.out.line("%6.1f s  "+format, append([]any{time.Since(d.began).Seconds()}, args...)...)
}

// run runs the demo and returns an error if a step or check fails.
func (d *demo) run(ctx context.Context) error {
	d.out.line("\ndemo %s: seed %d, %d lines with %d transactions over %s; repeat it with --seed %d",
		feedName, d.cfg.Seed, len(d.feed.lines), len(d.feed.transactions), d.cfg.Pace, d.cfg.Seed)
	if err := d.create(ctx); err != nil {
		return fmt.Errorf("create the changefeed: %w", err)
	}
	err := until(ctx, settleLimit, func(ctx context.Context) (bool, error) {
		all, err := d.dispatchers(ctx)
		return len(all) == splitInto+len(feedTables()) && running(all), err // with the trigger
	})
	if err != nil {
		return fmt.Errorf("wait until every dispatcher runs: %w", err)
	}
	d.logf("the scheduler has placed every dispatcher; the feed begins")
	d.began = time.Now()
	faults, err := d.perform(ctx)
	if err != nil {
		return err
	}
	d.seen = faults.seen
	return d.verify(ctx, faults)
}

func (d *demo) conclusion() []string { return d.seen.lines() }

// perform feeds the log, displays progress and injects faults until every dispatcher has caught up.
func (d *demo) perform(ctx context.Context) (faultResults, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	d.feed.hold(0)
	var background sync.WaitGroup
	background.Go(func() { d.show(ctx) })
	background.Go(func() {
		if err := d.feed.run(ctx, d.growing); err != nil {
			cancel(err)
		}
	})
	faults, err := d.faults(ctx)
	if err == nil {
		d.logf("every planned fault has been injected and healed; the rest of the log follows")
		err = d.awaitCaughtUp(ctx)
	}
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	cancel(nil)
	background.Wait()
	return faults, err
}

// awaitCaughtUp waits until every dispatcher has reached the end of the log.
func (d *demo) awaitCaughtUp(ctx context.Context) error {
	end := d.feed.end()
	var behind string
	err := until(ctx, d.cfg.Pace+settleLimit, func(ctx context.Context) (bool, error) {
		all, err := d.dispatchers(ctx)
		if err != nil || d.feed.fraction() < 1 {
			return false, err
		}
		behind = ""
		for _, one := range all {
			if gone := slices.Contains(goneTables(), one.GetTable()); gone || one.GetPhase() != weirv1.Phase_PHASE_RUNNING ||
				show.ToPosition(one.GetProgress().GetPosition()).Less(end) {
				behind += fmt.Sprintf(" %d (%s)", one.GetId(), show.Phase(one.GetPhase()))
			}
		}
		return behind == "", nil
	})
	if err != nil {
		return fmt.Errorf("wait until every dispatcher is at the end of the log: these are behind:%s: %w", behind, err)
	}
	d.logf("every dispatcher is at the end of the log, position %s", end)
	return nil
}

// create creates the changefeed on the growing log, with split keys taken from the complete log.
func (d *demo) create(ctx context.Context) error {
	tables := make([]*weirv1.TableSpec, 0, len(feedTables()))
	for _, name := range feedTables() {
		spec := &weirv1.TableSpec{Schema: feedSchema, Name: name}
		if name == splitTable {
			keys, err := wal2json.SplitKeys(ctx, wal2json.Scheme+":"+d.log, dispatcher.TableName{Schema: feedSchema, Name: name}, splitInto)
			if err != nil {
				return err
			}
			d.splitKeys, err = wal2json.SplitKeys(ctx, wal2json.Scheme+":"+d.log, dispatcher.TableName{Schema: feedSchema, Name: name},
				splitCandidates)
			if err != nil {
				return err
			}
			for _, k := range keys {
				spec.SplitKeys = append(spec.SplitKeys, []byte(k))
			}
		}
		tables = append(tables, spec)
	}
	_, err := d.api.CreateChangefeed(ctx, &weirv1.CreateChangefeedRequest{
		Name: feedName, Source: wal2json.Scheme + ":" + d.growing + "?follow=true", Sink: sqlite.Scheme + ":" + d.replica + "?ledger=true",
		SinkFenced: true, Start: position.Encode(d.feed.start()), Tables: tables, SyncPointEvery: syncEvery,
		Patterns: &weirv1.TablePatterns{Include: []string{feedSchema + ".*"}}, // the log creates further tables
	})
	return err
}

// dispatchers lists the demo's dispatchers in id order.
func (d *demo) dispatchers(ctx context.Context) (all []*weirv1.Dispatcher, err error) {
	for one, err := range d.api.Dispatchers(ctx, &weirv1.ListDispatchersRequest{Changefeed: feedName}) {
		if err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, nil
}

func running(all []*weirv1.Dispatcher) bool {
	return !slices.ContainsFunc(all, func(one *weirv1.Dispatcher) bool { return one.GetPhase() != weirv1.Phase_PHASE_RUNNING })
}

// verify checks the replica and the ledgers and prints the results. The error lists all violations.
func (d *demo) verify(ctx context.Context, faults faultResults) (err error) {
	db, err := sql.Open("sqlite", "file:"+d.replica+"?mode=ro&_pragma=busy_timeout(10000)")
	if err != nil {
		return fmt.Errorf("open the replica: %w", err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	var violations []string
	g := show.NewGrid("TABLE", "ROWS", "MISSING", "EXTRA", "DIFFERENT")
	var examples []string
	for _, table := range finalTables() {
		c, err := compare(ctx, db, table, d.final[table])
		if err != nil {
			return err
		}
		g.Add(table, fmt.Sprint(c.Rows), fmt.Sprint(c.Missing), fmt.Sprint(c.Extra), fmt.Sprint(c.Different))
		examples = append(examples, c.Examples...)
		if !c.Equal() {
			violations = append(violations, "table "+table+" differs from the upstream's")
		}
	}
	d.out.line("\nthe replica %s against the upstream's final tables:", d.replica)
	d.out.grid(g, "")
	for _, e := range examples {
		d.out.line("  %s", e)
	}
	ledger, err := readLedger(ctx, db)
	if err != nil {
		return err
	}
	evidence := findHandovers(ledger)
	barrierViolations, err := d.checkBarriers(ctx, db, ledger)
	if err != nil {
		return err
	}
	violations = append(violations, barrierViolations...)
	violations = append(violations, d.evidence(&evidence, faults)...)
	if err := d.history(ctx, faults.moved); err != nil {
		return err
	}
	if len(violations) > 0 {
		return errors.New(strings.Join(violations, "; "))
	}
	d.out.line("\npassed: the replica equals the source, each barrier was written once and in order, every fault was injected, "+
		"no old owner wrote after the next one (seed %d)", d.cfg.Seed)
	return nil
}

// evidence prints a summary of the sink's ledger and returns the violations in it.
func (d *demo) evidence(e *Evidence, faults faultResults) (violations []string) {
	d.out.line("\nfaults injected during replication:")
	for _, w := range faults.summaries {
		d.out.line("  %s", w)
	}
	d.out.line("the sink's write ledger:")
	d.out.line("  %d accepted batches with %d changes, %d handovers between epochs", e.Batches, e.Rows, len(e.Handovers))
	smallest, ok := e.Smallest()
	if !ok {
		return []string{"no handover was seen"}
	}
	d.out.line("  smallest gap between the last write of an old epoch and the first of the next: %s", smallest)
	if least := 1 + len(faults.victims); len(e.Handovers) < least {
		violations = append(violations, fmt.Sprintf("saw %d handovers, want at least %d", len(e.Handovers), least))
	}
	if smallest.Gap <= 0 {
		violations = append(violations, "an old owner wrote after the next one: "+smallest.String())
	}
	if e.Backwards > 0 {
		violations = append(violations, fmt.Sprintf("%d accepted writes carried an epoch below one that had written before", e.Backwards))
	}
	if !slices.ContainsFunc(e.Handovers, func(h Handover) bool { return h.From == faults.from && h.To == faults.to }) {
		violations = append(violations,
			fmt.Sprintf("the sink saw no handover from epoch %s to epoch %s, which is the move", show.Token(faults.from), show.Token(faults.to)))
	}
	return violations
}

func (d *demo) history(ctx context.Context, id uint64) error {
	h, err := d.api.History(ctx, id, nil)
	if err != nil {
		return fmt.Errorf("history of dispatcher %d: %w", id, err)
	}
	d.out.line("\nownership history of dispatcher %d:", id)
	d.out.grid(show.HistoryGrid(show.History(h)), "none")
	return nil
}

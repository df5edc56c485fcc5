package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/weir-project/weir/bench/internal/results"
	"github.com/weir-project/weir/jepsen/database"
)

// trialTimeout ends a trial whose replicator is stuck.
const trialTimeout = 10 * time.Minute

type options struct {
	weir, dir, docs, run        string
	rounds, rows, changes, idle int
	tables                      int
	steady                      time.Duration
}

// transactions is the length of the steady load.
func (o *options) transactions() int { return int(o.steady * rate / time.Second) }

func main() {
	var o options
	flag.StringVar(&o.weir, "weir", "../bin/weir", "the weir binary")
	flag.StringVar(&o.dir, "dir", os.TempDir(), "directory for all data, on the disk to measure")
	flag.StringVar(&o.docs, "docs", "", "update performance.md in this directory")
	flag.StringVar(&o.run, "run", "", "run only the trials that match this regular expression, such as 'copy|lag/weir'")
	flag.IntVar(&o.rounds, "rounds", 5, "number of interleaved rounds")
	flag.IntVar(&o.rows, "rows", 1_000_000, "rows to copy")
	flag.IntVar(&o.tables, "tables", 300, "small tables to copy; a second trial has ten times as many")
	flag.IntVar(&o.changes, "changes", 300_000, "changes in the backlog; the tpcb and generated backlogs have a tenth as many transactions")
	flag.IntVar(&o.idle, "idle", 0, "idle tables to replicate while measuring lag")
	flag.DurationVar(&o.steady, "steady", 5*time.Second, "duration of the steady load for lag and CPU")
	flag.Parse()
	if err := run(context.Background(), &o); err != nil {
		fmt.Fprintln(os.Stderr, "rows:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o *options) (err error) {
	if o.rounds < 1 || o.rows < 1000 || o.tables < 1 || o.changes < 3 || o.idle < 0 || o.transactions() < 1 || flag.NArg() > 0 {
		return errors.New("-rounds, -rows, -tables, -changes, -idle or -steady is too small, or there are arguments; see -h")
	}
	selected, err := regexp.Compile(o.run)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	trials, lines := plan(o)
	trials = slices.DeleteFunc(trials, func(t trial) bool { return !selected.MatchString(t.name) })
	if len(trials) == 0 {
		return errors.New("-run matches no trial; their names begin with copy, backlog, lag and cpu")
	}
	o.weir, err = filepath.Abs(o.weir)
	if err != nil {
		return err
	}
	b := &testbed{options: o, servers: make(map[role]*database.Server)}
	b.dir, err = os.MkdirTemp(o.dir, "weir-rows-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	if err := os.Chmod(b.dir, 0o755); err != nil { //nolint:gosec // the databases run under their own accounts
		return err
	}
	report := results.New("rows", "PostgreSQL")
	for range o.rounds {
		measured, err := b.round(ctx, trials)
		if err != nil {
			return err
		}
		record(report, lines, measured)
		slices.Reverse(trials)
	}
	fmt.Print(report.Table())
	if o.docs == "" {
		return nil
	}
	return report.Publish(o.docs)
}

// round returns the figures of each trial.
func (b *testbed) round(ctx context.Context, trials []trial) (map[string]figures, error) {
	measured := make(map[string]figures)
	for _, t := range trials {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, trialTimeout)
		f, err := t.workload(limited, b, t.replicator, t.sink)
		cancel()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", t.name, err)
		}
		measured[t.name] = f
		fmt.Fprintf(os.Stderr, "%s took %v:", t.name, time.Since(began).Round(100*time.Millisecond))
		for _, name := range slices.Sorted(maps.Keys(f)) {
			fmt.Fprintf(os.Stderr, " %s %.2f", name, f[name])
		}
		fmt.Fprintln(os.Stderr)
	}
	return measured, nil
}

func record(report *results.Report, lines []comparison, measured map[string]figures) {
	for _, line := range lines {
		if f := measured[line.weir]; f != nil {
			report.Record(line.spec, results.Weir, f[line.figure])
			if f := measured[line.baseline]; f != nil {
				report.Record(line.spec, results.Baseline, f[line.figure])
			}
		}
	}
}

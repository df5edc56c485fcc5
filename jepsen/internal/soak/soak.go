package soak

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/internal/report"
	"github.com/weir-project/weir/jepsen/internal/run"
)

// Config configures a soak.
type Config struct {
	// Folder holds the run directories. Existing runs count toward Total.
	Folder string
	// Total is the combined duration of all runs. Each is the duration of fault injection per run.
	Total, Each time.Duration
	// Workloads are used in rotation.
	Workloads []string
	// MinRuns extends the soak beyond Total until each workload has run this many times.
	MinRuns int
	// Clusters is the number of concurrent runs, at least one. Each needs most of a CPU, or its servers lose contact without
	// any fault.
	Clusters int
	// Seed chooses workloads, faults and the seeds of the runs.
	Seed uint64
	// Binary is the program under test. If it is empty, the soak builds one in Folder and keeps it for a resumption.
	Binary string
	// Plaintext turns TLS off.
	Plaintext bool
	// Play executes one run and returns [run.ErrFailed] if it failed. It is called concurrently if Clusters exceeds 1.
	Play func(ctx context.Context, o *run.Options) error
	// Out receives progress messages and the summary.
	Out io.Writer
}

// Run executes runs until Total is reached or ctx is done. It returns [run.ErrFailed] if any run in Folder failed, including
// earlier ones.
func Run(ctx context.Context, c *Config) error {
	if err := os.MkdirAll(c.Folder, 0o750); err != nil {
		return fmt.Errorf("make soak directory: %w", err)
	}
	if err := c.build(ctx); err != nil {
		return err
	}
	return errors.Join(c.runAll(ctx), c.end())
}

func (c *Config) printf(format string, args ...any) { _, _ = fmt.Fprintf(c.Out, format+"\n", args...) }

// build compiles the binary under test unless it exists, so that a resumed soak uses the same build.
func (c *Config) build(ctx context.Context) error {
	if c.Binary != "" {
		return nil
	}
	c.Binary = filepath.Join(c.Folder, "weir")
	if _, err := os.Stat(c.Binary); err == nil {
		return nil
	}
	c.printf("building the program under test")
	_, err := process.Build(ctx, c.Folder)
	return err
}

// runWithRetry retries an inconclusive run once. If the retry passes, the first attempt does not count.
func (c *Config) runWithRetry(ctx context.Context, p plan) error {
	first, err := c.runOnce(ctx, p)
	if err != nil || first == "" {
		return err
	}
	s, err := run.ReadSummary(first)
	if err != nil || !s.Inconclusive() {
		return err
	}
	c.printf("soak: the run missed a minimum count or a deadline, possibly because of machine load; retrying once")
	second, err := c.runOnce(ctx, p)
	if err != nil || second == "" {
		return err
	}
	s, err = run.ReadSummary(second)
	if err != nil || s.ViolationCount() > 0 || len(s.MissedMinimums()) > 0 {
		return err
	}
	return run.MarkRetried(first, filepath.Base(second))
}

// runOnce executes a run and returns its directory if it completed. Only harness failures are errors.
func (c *Config) runOnce(ctx context.Context, p plan) (dir string, err error) {
	out := c.Out
	if c.Clusters > 1 {
		out = &prefixWriter{to: c.Out, seed: p.seed}
	}
	o := &run.Options{
		Seed: p.seed, Workload: p.workload, Faults: p.faults, Aged: p.aged, Time: c.Each, Binary: c.Binary, Dir: c.Folder, Keep: true, Out: out,
		Require: p.required, Plaintext: c.Plaintext,
		Kept: func(in string) error {
			dir = in
			return keep(in)
		},
	}
	if err := c.Play(ctx, o); err != nil && !errors.Is(err, run.ErrFailed) && ctx.Err() == nil {
		return "", fmt.Errorf("soak, run of seed %d: %w; rerun: %s", p.seed, err, o.Rerun("run"))
	}
	return dir, nil
}

// keep writes a run's report and, if the run passed, deletes its raw evidence.
func keep(dir string) error {
	if _, err := report.Page(dir); err != nil {
		return err
	}
	s, err := run.ReadSummary(dir)
	if err != nil || s.ViolationCount() > 0 || len(s.MissedMinimums()) > 0 {
		return err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("tidy run directory: %w", err)
	}
	for _, f := range files {
		switch f.Name() {
		case run.SummaryFile, report.PageName, "run.json", "faults.jsonl":
		default:
			if err := os.RemoveAll(filepath.Join(dir, f.Name())); err != nil {
				return fmt.Errorf("tidy run directory: %w", err)
			}
		}
	}
	return nil
}

// end writes and prints the report of the whole soak.
func (c *Config) end() error {
	all, err := report.ReadMany(c.Folder)
	if err != nil {
		return err
	}
	all.Print(c.Out)
	enough := c.reportProcedures(all)
	page, err := report.Page(c.Folder)
	if err != nil {
		return err
	}
	c.printf("report: %s", page)
	for _, b := range all.Runs {
		if b.Summary.ViolationCount() > 0 || len(b.Summary.MissedMinimums()) > 0 {
			return run.ErrFailed
		}
	}
	if len(all.UnreachedStates()) > 0 || !enough {
		return run.ErrFailed
	}
	return nil
}

package soak

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/report"
	"github.com/weir-project/weir/jepsen/run"
)

// Config says how long to go on, and with what.
type Config struct {
	// Folder keeps the runs. Those that are there already count.
	Folder string
	// Total is how long all runs together take, Each how long faults come in one of them.
	Total, Each time.Duration
	// Workloads are those that take turns.
	Workloads []string
	// MinRuns extends the soak beyond Total until each workload has run this many times.
	MinRuns int
	// Clusters is how many runs go on side by side; zero: one. Each takes most of a processor: what a machine has not got makes
	// servers lose contact without any fault.
	Clusters int
	// Seed chooses workloads, faults and the seeds of the runs.
	Seed uint64
	// Binary is the program under test; empty: it is built once, into Folder.
	Binary string
	// Plaintext turns TLS off.
	Plaintext bool
	// Play is one run; it returns [run.ErrFailed] if the run found something. With several clusters it is called by several
	// goroutines.
	Play func(ctx context.Context, o *run.Options) error
	// Out is what people read.
	Out io.Writer
}

// Run plays until all runs together have taken their time, or the context ends. It returns [run.ErrFailed] if any of them
// failed, also one of an earlier call.
func Run(ctx context.Context, c *Config) error {
	if err := os.MkdirAll(c.Folder, 0o750); err != nil {
		return fmt.Errorf("make soak folder: %w", err)
	}
	if err := c.build(ctx); err != nil {
		return err
	}
	return errors.Join(c.playAll(ctx), c.end())
}

func (c *Config) say(format string, args ...any) { _, _ = fmt.Fprintf(c.Out, format+"\n", args...) }

// build makes the program under test, unless an earlier call has: all runs of a soak are of one build.
func (c *Config) build(ctx context.Context) error {
	if c.Binary != "" {
		return nil
	}
	c.Binary = filepath.Join(c.Folder, "weir")
	if _, err := os.Stat(c.Binary); err == nil {
		return nil
	}
	c.say("building the program under test")
	_, err := cluster.Build(ctx, c.Folder)
	return err
}

// playTwice plays a run, and once more if a busy machine may be why it failed. If it is all right then, the first time does
// not count.
func (c *Config) playTwice(ctx context.Context, p plan) error {
	first, err := c.play(ctx, p)
	if err != nil || first == "" {
		return err
	}
	s, err := run.ReadSummary(first)
	if err != nil || !s.Doubtful() {
		return err
	}
	c.say("soak: it did too little or took too long, for which a busy machine can be the reason: once more")
	second, err := c.play(ctx, p)
	if err != nil || second == "" {
		return err
	}
	if s, err = run.ReadSummary(second); err != nil || s.Broken() > 0 || len(s.Lacks()) > 0 {
		return err
	}
	return run.Excuse(first, filepath.Base(second))
}

// play is one run; it returns the folder of one that came to its end. That it found something is no error; that the harness
// could not go on is.
func (c *Config) play(ctx context.Context, p plan) (folder string, err error) {
	out := c.Out
	if c.Clusters > 1 {
		out = &titled{to: c.Out, seed: p.seed}
	}
	o := &run.Options{
		Seed: p.seed, Workload: p.workload, Faults: p.faults, Aged: p.aged, Time: c.Each, Binary: c.Binary, Dir: c.Folder, Keep: true, Out: out,
		Require: p.required, Plaintext: c.Plaintext,
		Kept: func(in string) error { folder = in; return keep(in) },
	}
	if err := c.Play(ctx, o); err != nil && !errors.Is(err, run.ErrFailed) && ctx.Err() == nil {
		return "", fmt.Errorf("soak, run of seed %d: %w; again: %s", p.seed, err, o.Rerun("run"))
	}
	return folder, nil
}

// keep writes a run's page. Of a clean run it removes what only its checks needed.
func keep(folder string) error {
	if _, err := report.Page(folder); err != nil {
		return err
	}
	s, err := run.ReadSummary(folder)
	if err != nil || s.Broken() > 0 || len(s.Lacks()) > 0 {
		return err
	}
	files, err := os.ReadDir(folder)
	if err != nil {
		return fmt.Errorf("tidy run folder: %w", err)
	}
	for _, f := range files {
		switch f.Name() {
		case run.SummaryFile, report.PageName, "run.json", "faults.jsonl":
		default:
			if err := os.RemoveAll(filepath.Join(folder, f.Name())); err != nil {
				return fmt.Errorf("tidy run folder: %w", err)
			}
		}
	}
	return nil
}

// end writes the page over all runs and prints what it says.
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
	c.say("report: %s", page)
	for _, b := range all.Runs {
		if b.Summary.Broken() > 0 || len(b.Summary.Lacks()) > 0 {
			return run.ErrFailed
		}
	}
	if len(all.Unseen()) > 0 || !enough {
		return run.ErrFailed
	}
	return nil
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weir-project/weir/jepsen/internal/release"
	"github.com/weir-project/weir/jepsen/internal/report"
	"github.com/weir-project/weir/jepsen/internal/run"
	"github.com/weir-project/weir/jepsen/internal/soak"
)

type reportCommand struct {
	Directory string `arg:"" type:"existingdir" help:"A run directory, or the parent of several."`
}

// page writes the HTML report of a directory and prints its path.
func page(dir string) error {
	path, err := report.Page(dir)
	if err == nil {
		_, err = fmt.Fprintln(os.Stdout, "report:", path)
	}
	return err
}

type rerunCommand struct {
	Directory string `arg:"" type:"existingdir" help:"A run directory."`
}

// run repeats a run from its recorded command line, optionally with another binary.
func (c *rerunCommand) run(binary string) error {
	s, err := run.ReadSummary(c.Directory)
	if err != nil {
		return err
	}
	_, line, found := strings.Cut(s.Rerun, "cmd/jepsen ")
	if !found {
		return fmt.Errorf("%s has no valid rerun command: %q", c.Directory, s.Rerun)
	}
	if binary != "" {
		line, _, _ = strings.Cut(line, " --binary ")
		line += " --binary " + binary
	}
	if _, err := fmt.Fprintln(os.Stdout, "rerun: jepsen", line); err != nil {
		return err
	}
	if start(strings.Fields(line)) != 0 {
		return run.ErrFailed
	}
	return nil
}

type soakCommand struct {
	Hours     float64       `default:"4" help:"Total duration of all runs, including those before an interruption."`
	Each      time.Duration `default:"2m" help:"Duration of fault injection per run."`
	Workloads []string      `placeholder:"NAME,..." help:"Workloads to rotate through. Default: all."`
	MinRuns   int           `placeholder:"N" help:"Continue beyond --hours until each workload has run N times."`
	Clusters  int           `placeholder:"N" help:"Number of concurrent runs. Default: one per two CPUs."`
}

func (c *soakCommand) run(ctx context.Context, o *run.Options) error {
	if len(c.Workloads) == 0 {
		for _, w := range run.Workloads() {
			c.Workloads = append(c.Workloads, w.Name)
		}
		c.Workloads = append(c.Workloads, run.PostgresWorkload)
	}
	if c.Clusters == 0 {
		c.Clusters = runtime.NumCPU() / 2
	}
	// Build the release while the first runs mostly wait. The run that needs it reports any error.
	var building sync.WaitGroup
	defer building.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	building.Go(func() { _, _ = release.Newest.Build(ctx) })
	return soak.Run(ctx, &soak.Config{
		Folder: filepath.Join(o.Dir, "soak"), Total: time.Duration(c.Hours * float64(time.Hour)), Each: c.Each, Workloads: c.Workloads,
		MinRuns: c.MinRuns, Clusters: c.Clusters, Seed: o.Seed, Binary: o.Binary, Plaintext: o.Plaintext, Play: runInSubprocess, Out: o.Out,
	})
}

// runInSubprocess executes a run in a child process, so that a harness crash aborts only that run of a soak.
func runInSubprocess(ctx context.Context, o *run.Options) error {
	args := []string{"run", "--workload", o.Workload}
	if o.Workload == run.PostgresWorkload {
		args = []string{o.Workload}
	}
	args = append(args, "--keep", "--seed", strconv.FormatUint(o.Seed, 10), "--time", o.Time.String(), "--binary", o.Binary, "--dir", o.Dir)
	if len(o.Faults) > 0 {
		args = append(args, "--faults", strings.Join(o.Faults, ","))
	}
	if len(o.Require) > 0 {
		args = append(args, "--require", strings.Join(o.Require, ","))
	}
	if o.Plaintext {
		args = append(args, "--plaintext")
	}
	if o.Aged {
		args = append(args, "--aged")
	}
	runtime.LockOSThread() // Pdeathsig is tied to this thread
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
	cmd.Stdout, cmd.Stderr = o.Out, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = time.Minute
	ended := cmd.Run()
	dirs, err := filepath.Glob(filepath.Join(o.Dir, fmt.Sprintf("*-seed%d", o.Seed)))
	if err != nil {
		return fmt.Errorf("find run directory: %w", err)
	}
	for _, dir := range slices.Backward(dirs) { // newest first: a run may have been retried
		if _, err := os.Stat(filepath.Join(dir, run.SummaryFile)); err != nil {
			continue
		}
		if err := o.Kept(dir); err != nil {
			return err
		}
		if ended != nil {
			return run.ErrFailed
		}
		return nil
	}
	return fmt.Errorf("the run left no summary: %w", cmp.Or(ended, errors.New("unknown cause")))
}

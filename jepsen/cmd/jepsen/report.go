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
	"github.com/weir-project/weir/jepsen/report"
	"github.com/weir-project/weir/jepsen/run"
	"github.com/weir-project/weir/jepsen/soak"
)

type reportCommand struct {
	Folder string `arg:"" type:"existingdir" help:"A run's folder, or one with the folders of several runs."`
}

// page draws a folder and says where.
func page(folder string) error {
	path, err := report.Page(folder)
	if err == nil {
		_, err = fmt.Fprintln(os.Stdout, "report:", path)
	}
	return err
}

type rerunCommand struct {
	Folder string `arg:"" type:"existingdir" help:"The folder of a run."`
}

// run reads the line that did the run and does it again. Another program under test may be named.
func (c *rerunCommand) run(binary string) error {
	s, err := run.ReadSummary(c.Folder)
	if err != nil {
		return err
	}
	_, line, found := strings.Cut(s.Rerun, "cmd/jepsen ")
	if !found {
		return fmt.Errorf("%s does not say how its run was started: %q", c.Folder, s.Rerun)
	}
	if binary != "" {
		line, _, _ = strings.Cut(line, " --binary ")
		line += " --binary " + binary
	}
	if _, err := fmt.Fprintln(os.Stdout, "again: jepsen", line); err != nil {
		return err
	}
	if start(strings.Fields(line)) != 0 {
		return run.ErrFailed
	}
	return nil
}

type soakCommand struct {
	Hours     float64       `default:"4" help:"How long all runs together take; those of an interrupted soak count."`
	Each      time.Duration `default:"2m" help:"How long faults come in one run."`
	Workloads []string      `placeholder:"NAME,..." help:"Those that take turns. Default: all."`
	MinRuns   int           `placeholder:"N" help:"Continue beyond --hours until each workload has run N times."`
	Clusters  int           `placeholder:"N" help:"How many runs go on side by side. Default: one for every two processors."`
}

func (c *soakCommand) run(ctx context.Context, o *run.Options) error {
	if len(c.Workloads) == 0 {
		for _, w := range run.Workloads() {
			c.Workloads = append(c.Workloads, w.Name)
		}
	}
	if c.Clusters == 0 {
		c.Clusters = runtime.NumCPU() / 2
	}
	// Build the release while the first runs mostly wait. The run that needs it reports any error.
	var building sync.WaitGroup
	defer building.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	building.Go(func() { _, _ = release.Build(ctx) })
	return soak.Run(ctx, &soak.Config{
		Folder: filepath.Join(o.Dir, "soak"), Total: time.Duration(c.Hours * float64(time.Hour)), Each: c.Each, Workloads: c.Workloads,
		MinRuns: c.MinRuns, Clusters: c.Clusters, Seed: o.Seed, Binary: o.Binary, Plaintext: o.Plaintext, Play: apart, Out: o.Out,
	})
}

// apart plays a run as a process of its own, which ends with this one: what breaks the harness ends one run, not the soak.
func apart(ctx context.Context, o *run.Options) error {
	args := []string{
		"run", "--keep", "--seed", strconv.FormatUint(o.Seed, 10), "--workload", o.Workload, "--time", o.Time.String(), "--binary", o.Binary, "--dir", o.Dir,
	}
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
	runtime.LockOSThread() // the child gets its signal when this thread ends
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
	cmd.Stdout, cmd.Stderr = o.Out, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = time.Minute
	ended := cmd.Run()
	folders, err := filepath.Glob(filepath.Join(o.Dir, fmt.Sprintf("*-seed%d", o.Seed)))
	if err != nil {
		return fmt.Errorf("find the folder of the run: %w", err)
	}
	for _, folder := range slices.Backward(folders) { // the newest one: a run may be played twice
		if _, err := os.Stat(filepath.Join(folder, run.SummaryFile)); err != nil {
			continue
		}
		if err := o.Kept(folder); err != nil {
			return err
		}
		if ended != nil {
			return run.ErrFailed
		}
		return nil
	}
	return fmt.Errorf("the run left no summary: %w", cmp.Or(ended, errors.New("nobody knows why")))
}

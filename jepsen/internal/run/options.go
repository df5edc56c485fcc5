package run

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/internal/fault"
)

// Options are common to all runs.
type Options struct {
	// Seed determines the requests and the fault schedule.
	Seed uint64
	// Short selects the reduced run for CI.
	Short bool
	// Trials is the number of failover trials per failure mode. Zero selects the default.
	Trials int
	// Postgres is 18 if the source of pg-e2e is PostgreSQL 18 instead of the system's version.
	Postgres int
	// Workload, Faults and Time configure a composed run. Empty Faults selects all available kinds that are not opt-in. Time
	// also sizes pg-e2e and shard-fencing, unless it is zero.
	Workload string
	Faults   []string
	Time     time.Duration
	// Require names further kinds of faults. Each must be injected at least once, if it is available.
	Require []string
	// Plaintext turns TLS off in a composed run.
	Plaintext bool
	// Aged makes agents and clients outlive the request retention before the first fault.
	Aged bool
	// needs lists the rare states that a case must reach.
	needs []string
	// rerun overrides the command line that repeats the run.
	rerun string
	// Binary is the program under test. If it is empty, the run builds one.
	Binary string
	// Dir is the parent of the run directories.
	Dir string
	// Keep retains the directory of a successful run.
	Keep bool
	// Kept is an optional callback that receives a retained run directory once it is complete.
	Kept func(dir string) error
	// Out receives progress messages and the summary.
	Out io.Writer
}

// faultNames returns Faults and Require together, as [fault.Find] takes them.
func (o *Options) faultNames() []string {
	switch {
	case len(o.Require) == 0:
		return o.Faults
	case len(o.Faults) == 0:
		return append(kindNames(nil), o.Require...)
	case slices.Equal(o.Faults, []string{"none"}):
		return o.Require
	default:
		return slices.Concat(o.Faults, o.Require)
	}
}

// required returns the kinds that Require stands for.
func (o *Options) required() []string {
	if len(o.Require) == 0 {
		return nil
	}
	return kindNames(o.Require)
}

func kindNames(patterns []string) (names []string) {
	kinds, _ := fault.Find(patterns) // Compose has rejected unknown names
	for _, k := range kinds {
		names = append(names, k.Name)
	}
	return names
}

// printf prints a line to Out, ignoring write errors.
func (o *Options) printf(format string, args ...any) { _, _ = fmt.Fprintf(o.Out, format+"\n", args...) }

// ErrFailed reports that a run found a violation or missed a minimum count.
var ErrFailed = errors.New("the run failed")

// prepareDir creates the run directory and locates or builds the binary under test.
func (o *Options) prepareDir(ctx context.Context, name string) (dir, binary string, err error) {
	dir, err = filepath.Abs(filepath.Join(o.Dir, fmt.Sprintf("%s-%s-seed%d", time.Now().Format("20060102-150405"), name, o.Seed)))
	if err != nil {
		return "", "", fmt.Errorf("name run directory: %w", err)
	}
	if err := os.MkdirAll(o.Dir, 0o750); err != nil {
		return "", "", fmt.Errorf("make run directory: %w", err)
	}
	if err := os.Mkdir(dir, 0o750); err != nil {
		return "", "", fmt.Errorf("make run directory: %w; the same run was started in this second", err)
	}
	if o.Binary != "" {
		binary, err = filepath.Abs(o.Binary)
		if err != nil {
			return "", "", fmt.Errorf("find the program under test: %w", err)
		}
		if _, err := os.Stat(binary); err != nil {
			return "", "", fmt.Errorf("find the program under test: %w", err)
		}
		return dir, binary, nil
	}
	o.printf("building the program under test")
	binary, err = process.Build(ctx, dir)
	return dir, binary, err
}

// Rerun returns the command line that repeats the named run.
func (o *Options) Rerun(name string) string {
	line := fmt.Sprintf("go run ./jepsen/cmd/jepsen %s --seed %d", name, o.Seed)
	if o.Workload != "" {
		line += o.composedRerun()
	}
	if o.Workload == "" && o.Time > 0 {
		line += " --time " + o.Time.String()
	}
	if o.Short {
		line += " --short"
	}
	if o.Postgres == 18 {
		line += " --postgres 18"
	}
	if o.Trials != 0 {
		line += fmt.Sprintf(" --trials %d", o.Trials)
	}
	if o.Binary != "" {
		line += " --binary " + o.Binary
	}
	return line
}

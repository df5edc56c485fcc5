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

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/fault"
)

// Options are common to all runs.
type Options struct {
	// Seed decides what is asked for and who is killed when.
	Seed uint64
	// Short is the share of a continuous build.
	Short bool
	// Trials is how often failover hits an owner in each way; zero: its own number.
	Trials int
	// Workload, Faults and Time are what `run` puts together; no faults: all that work here.
	Workload string
	Faults   []string
	Time     time.Duration
	// Require names further kinds of faults, each of which must come at least once if it works here.
	Require []string
	// Plaintext turns TLS off in a composed run.
	Plaintext bool
	// Aged makes agents and clients outlive the request retention before the first fault.
	Aged bool
	// needs are the rare states that a case is made for.
	needs []string
	// Binary is the program under test; empty: it is built.
	Binary string
	// Dir is where run folders are made.
	Dir string
	// Keep keeps the run's folder although all was well.
	Keep bool
	// Kept is called with the folder of a run that is kept, when all is written; may be nil.
	Kept func(folder string) error
	// Out is what people read.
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

// say prints a line for people; that it cannot be printed is no reason to end a run.
func (o *Options) say(format string, args ...any) { _, _ = fmt.Fprintf(o.Out, format+"\n", args...) }

// ErrFailed says that a run found a violation or did too little.
var ErrFailed = errors.New("the run failed")

// folder makes the run's folder and the program under test.
func (o *Options) folder(ctx context.Context, name string) (dir, binary string, err error) {
	dir, err = filepath.Abs(filepath.Join(o.Dir, fmt.Sprintf("%s-%s-seed%d", time.Now().Format("20060102-150405"), name, o.Seed)))
	if err != nil {
		return "", "", fmt.Errorf("name run folder: %w", err)
	}
	if err := os.MkdirAll(o.Dir, 0o750); err != nil {
		return "", "", fmt.Errorf("make run folder: %w", err)
	}
	if err := os.Mkdir(dir, 0o750); err != nil {
		return "", "", fmt.Errorf("make run folder: %w; the same run was started in this second", err)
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
	o.say("building the program under test")
	binary, err = cluster.Build(ctx, dir)
	return dir, binary, err
}

// Rerun is the line that does the run of that name again.
func (o *Options) Rerun(name string) string {
	line := fmt.Sprintf("go run ./jepsen/cmd/jepsen %s --seed %d", name, o.Seed)
	if o.Workload != "" {
		line += o.composedRerun()
	}
	if o.Short {
		line += " --short"
	}
	if o.Trials != 0 {
		line += fmt.Sprintf(" --trials %d", o.Trials)
	}
	if o.Binary != "" {
		line += " --binary " + o.Binary
	}
	return line
}

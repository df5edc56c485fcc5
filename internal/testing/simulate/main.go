// Command simulate runs random fault schedules on simulated clusters and aggregates the results. Each seed runs in its own
// process and replays exactly: the same sink calls at the same instants.
//
// It builds the tests of internal/testing/bubble with a runtime that derives every choice inside a testing/synctest bubble
// from the seed (see changes), and runs them on one core without garbage collection. It is not part of the weir binary.
//
//	make sim ONLY=clusters ARGS='-first 1 -seeds 2000'
//	make sim ONLY=worlds ARGS='-first 1 -seeds 250'
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"
)

// settings holds the flags.
type settings struct {
	first, seeds uint64
	// twice reruns every nth seed to check determinism.
	twice  uint64
	jobs   int
	stop   int
	length time.Duration
	// limit bounds a run's real time and memory its address space in MiB, because a livelock never advances fake time.
	limit  time.Duration
	memory int
	plain  bool
	// worlds selects the worlds of applications instead of the schedules of faults, and timeline prints all that happens in them.
	worlds, timeline bool
	// services selects the worlds of a service and its callers.
	services bool
	binary   string
}

func main() { os.Exit(run(os.Args[1:])) }

func run(args []string) int {
	s, err := parse(args, os.Stderr)
	if err != nil {
		return 2
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := simulate(ctx, s, os.Stdout); err != nil {
		printf(os.Stderr, "%v\n", err)
		return 1
	}
	return 0
}

// printf ignores write errors.
func printf(out io.Writer, format string, args ...any) { _, _ = fmt.Fprintf(out, format, args...) }

// remove deletes a temporary directory, best effort.
func remove(dir string) { _ = os.RemoveAll(dir) }

func parse(args []string, out io.Writer) (s settings, err error) {
	f := flag.NewFlagSet("simulate", flag.ContinueOnError)
	f.SetOutput(out)
	f.Uint64Var(&s.first, "first", 1, "the first seed")
	f.Uint64Var(&s.seeds, "seeds", 2000, "number of seeds")
	f.Uint64Var(&s.twice, "twice", 100, "rerun every nth seed to check determinism; 0 disables")
	f.IntVar(&s.jobs, "jobs", runtime.NumCPU(), "number of parallel runs")
	f.IntVar(&s.stop, "stop", 3, "stop after this many failures")
	f.DurationVar(&s.length, "time", 10*time.Second, "simulated time during which faults are injected")
	f.DurationVar(&s.limit, "limit", 5*time.Minute, "real-time limit per run")
	f.IntVar(&s.memory, "memory", 6000, "address space limit per run, in MiB")
	f.BoolVar(&s.plain, "plain", false, "use the unpatched runtime, without exact replay")
	f.BoolVar(&s.worlds, "worlds", false, "check the availability of shard groups in worlds of misbehaving applications; ignores -time")
	f.BoolVar(&s.services, "services", false, "check what the callers of a service see in such worlds; ignores -time")
	f.BoolVar(&s.timeline, "timeline", false, "print the whole timeline of a world that fails")
	f.StringVar(&s.binary, "binary", "", "path of the test binary, which is built if missing")
	if err := f.Parse(args); err != nil {
		return s, err
	}
	if s.first == 0 || s.jobs < 1 {
		err = errors.New("-first and -jobs must be at least 1")
		printf(out, "%v\n", err)
	}
	return s, err
}

// simulate builds the test and runs all seeds.
func simulate(ctx context.Context, s settings, out io.Writer) error {
	if s.binary == "" {
		dir, err := os.MkdirTemp("", "weir-simulate")
		if err != nil {
			return fmt.Errorf("create a directory for the test binary: %w", err)
		}
		defer remove(dir)
		s.binary = dir + "/bubble.test"
	}
	if err := build(ctx, s, out); err != nil {
		return err
	}
	t := newTally(s, out)
	t.runAll(ctx)
	t.report()
	return t.verdict(ctx)
}

// Availability measures how well the examples keep serving through deploys, resizes and the loss of all servers. It runs real servers,
// workers and a database. docs/internals/performance.md describes the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/jepsen/history"
)

// fullDuration is the length of the outage for which the targets are stated.
const fullDuration = 5 * time.Minute

// bench holds the settings.
type bench struct {
	weir, dir string
	duration  time.Duration
}

// row is one situation, on clusters of its own.
type row struct {
	name    string
	measure func(context.Context, *bench) ([]result, error)
}

var rows = []row{{"service", measureService}, {"chat", measureChat}, {"failsafe", measureFailsafe}}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "availability:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	b := &bench{}
	var names []string
	for _, r := range rows {
		names = append(names, r.name)
	}
	weir := flag.String("weir", "", "the weir binary")
	only := flag.String("only", strings.Join(names, ","), "the rows to measure")
	keep := flag.Bool("keep", false, "keep the logs and records even if all targets are met")
	flag.DurationVar(&b.duration, "duration", fullDuration, "how long the servers are down in the row failsafe")
	flag.Parse()
	if *weir == "" {
		return errors.New("-weir is required; `make bench ONLY=availability` builds and passes the binary")
	}
	if b.duration < time.Minute {
		return errors.New("-duration must be at least 1m, so that the outage outlasts a lease")
	}
	chosen := map[int]bool{}
	for name := range strings.SplitSeq(*only, ",") {
		if !slices.Contains(names, name) {
			return fmt.Errorf("no row is named %q; choose from %s", name, strings.Join(names, ", "))
		}
		chosen[slices.Index(names, name)] = true
	}
	var pathErr, dirErr error
	b.weir, pathErr = filepath.Abs(*weir)
	b.dir, dirErr = os.MkdirTemp("", "weir-availability-")
	if err := errors.Join(pathErr, dirErr); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "measuring %s; the logs and records are in %s\n", *only, b.dir)
	results, err := b.measure(ctx, slices.Sorted(maps.Keys(chosen)))
	fmt.Print(table(results))
	if err := errors.Join(err, missed(results)); err != nil || *keep {
		return err
	}
	return os.RemoveAll(b.dir)
}

// measure runs one row at a time, because they measure milliseconds. A row that fails does not stop the others.
func (b *bench) measure(ctx context.Context, chosen []int) (all []result, failures error) {
	for _, i := range chosen {
		results, err := rows[i].measure(ctx, b)
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", rows[i].name, err))
		}
		all = append(all, results...)
		fmt.Fprintf(os.Stderr, "%s has ended\n", rows[i].name)
	}
	return all, failures
}

func now() time.Duration { return time.Duration(history.Now()) }

// sleep waits unless the benchmark is interrupted.
func sleep(ctx context.Context, d time.Duration) { _ = clock.Sleep(ctx, clock.SystemTimers{}, d) }

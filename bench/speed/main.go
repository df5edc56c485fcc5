// Speed compares Weir's control plane with etcd on the same work. bench/README.md describes the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/version"

	"github.com/weir-project/weir/bench/internal/results"
)

// workload measures one round of each system on a cluster that it starts. etcd is nil if there is nothing to compare with.
type workload struct {
	name       string
	weir, etcd func(context.Context, *bench) error
}

var workloads = []workload{
	{"admissions", weirAdmissions, etcdAdmissions},
	{"batches", weirBatches, etcdBatches},
	{"moves", weirMoves, etcdMoves},
	{"reads", weirReads, etcdReads},
	{"nodes", weirNodes, etcdNodes},
	{"failover", weirFailover, etcdFailover},
	{"exit", weirExit, etcdExit},
	{"shards", weirShards, etcdShards},
	{"changes", weirChanges, nil},
	{"group-barriers", weirGroupBarriers, etcdGroupBarriers},
	{"many-shards", weirManyShards, nil},
	{"million-shards", weirMillionShards, nil},
	{"groups", weirGroups, nil},
	{"lag", weirLag, nil},
	{"status", weirStatus, nil},
	{"election-health", weirElectionHealth, nil},
	{"fleet", weirFleet, etcdFleet},
	{"restart", weirRestart, etcdRestart},
	{"watch", weirWatch, nil},
	{"idle", weirIdle, nil},
	{"barriers", weirBarriers, nil},
	{"scaling", weirScaling, nil},
}

// bench holds the settings and the results.
type bench struct {
	weir, etcd string // the binaries
	weirFlags  []string
	dir        string
	duration   time.Duration
	size       int
	clients    int // 0: all levels of concurrency
	rounds     int
	shape      fleetShape
	portOffset int // lets a second cluster run beside the first
	profiles   bool
	keep       bool
	scaled     bool // the scaling workload has run
	report     *results.Report
}

func main() {
	debug.SetGCPercent(400) // the clients share the CPUs with the servers
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "speed:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	if group := os.Getenv(workerEnv); group != "" {
		return runWorker(ctx, group)
	}
	b := &bench{report: results.New("speed", "etcd "+version.Version)}
	var names []string
	for _, w := range workloads {
		names = append(names, w.name)
	}
	flag.StringVar(&b.weir, "weir", "", "the weir binary")
	flag.StringVar(&b.etcd, "etcd", "", "the etcd binary; if empty, only Weir is measured")
	flag.StringVar(&b.dir, "dir", os.TempDir(), "a directory on the disk to measure")
	flag.DurationVar(&b.duration, "duration", time.Second, "the length of one measurement under load; idle ones take twice as long")
	flag.IntVar(&b.clients, "clients", 0, "measure admissions only with 1, 16, 64 or 256 clients, for profiling")
	flag.IntVar(&b.size, "size", 1_000_000, "dispatchers and keys in the restart and scaling workloads, and shards in million-shards and status")
	b.shape.addFlags()
	flag.BoolVar(&b.profiles, "profiles", false, "have the servers of Weir serve profiles, two ports above their API")
	flag.BoolVar(&b.keep, "keep", false, "keep the servers' data and log even after a success")
	weirFlags := flag.String("weir-flags", "", "further flags for weir server")
	only := flag.String("only", strings.Join(names, ","), "the workloads to run")
	flag.IntVar(&b.rounds, "rounds", 5, "the number of rounds")
	docs := flag.String("docs", "", "update performance.md in this directory")
	stalls := flag.Duration("stalls", 0, "instead of measuring, check for this long that short leases survive a stalling disk (as root)")
	flag.Parse()
	if b.weir == "" {
		return errors.New("-weir is required; `make bench ONLY=speed` builds and passes both binaries")
	}
	if err := b.shape.validate(*only); err != nil {
		return err
	}
	b.weirFlags = strings.Fields(*weirFlags)
	if *stalls > 0 {
		return b.checkStalls(ctx, *stalls)
	}
	for name := range strings.SplitSeq(*only, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return fmt.Errorf("no workload is named %q; choose from %s", name, strings.Join(names, ", "))
		}
		if err := b.interleave(ctx, workloads[i], b.rounds); err != nil {
			return err
		}
	}
	fmt.Print(b.report.Table())
	if *docs == "" {
		return nil
	}
	return b.report.Publish(*docs)
}

// interleave runs the systems in turns and alternates which goes first, so that drift of the machine affects both alike.
func (b *bench) interleave(ctx context.Context, w workload, rounds int) error {
	turns := []func(context.Context, *bench) error{w.weir}
	if w.etcd != nil && b.etcd != "" {
		turns = append(turns, w.etcd)
	}
	for round := range rounds {
		fmt.Fprintf(os.Stderr, "== %s, round %d of %d\n", w.name, round+1, rounds)
		for _, turn := range turns {
			if err := turn(ctx, b); err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
		}
		slices.Reverse(turns)
	}
	return nil
}

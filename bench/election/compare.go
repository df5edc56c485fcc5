package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/fault"
	"github.com/weir-project/weir/jepsen/hosts"
	"github.com/weir-project/weir/jepsen/report"
)

// comparison holds the command-line options.
type comparison struct {
	dir        string
	etcd, weir string
	self       string
	reportOnly bool
	each       time.Duration
	seed       uint64
}

// compare runs every contender under the same faults and checkers, and writes one report.
func compare(ctx context.Context, args []string) error {
	f := flag.NewFlagSet("election", flag.ContinueOnError)
	c := &comparison{}
	f.StringVar(&c.dir, "dir", filepath.Join("..", "tmp", "election"), "output directory; earlier runs in it are replaced")
	f.StringVar(&c.etcd, "etcd", "", "path of the etcd binary (default: build it)")
	f.StringVar(&c.weir, "weir", "", "path of the weir binary (default: build it)")
	f.DurationVar(&c.each, "time", 3*time.Minute, "how long each contender is under faults")
	f.Uint64Var(&c.seed, "seed", 1, "seed of the fault schedule")
	f.BoolVar(&c.reportOnly, "played", false, "only regenerate the report from earlier runs")
	if err := f.Parse(args); err != nil {
		return err
	}
	if err := c.prepare(ctx); err != nil {
		return err
	}
	if !c.reportOnly {
		if code, done, why := hosts.Isolate(); done {
			os.Exit(code)
		} else if why != "" {
			return fmt.Errorf("partitions require a network namespace per process: %s", why)
		}
	}
	var runs []*report.Run
	for _, subject := range contenders() {
		dir := filepath.Join(c.dir, subject.name)
		if !c.reportOnly {
			if err := c.runContender(ctx, subject, dir); err != nil {
				return fmt.Errorf("%s: %w", subject.title, err)
			}
		}
		r, err := report.Read(dir)
		if err != nil {
			return err
		}
		r.Measured = true
		runs = append(runs, r)
		printResults(r)
	}
	return c.writeReport(runs)
}

func (c *comparison) prepare(ctx context.Context) (err error) {
	c.self, err = os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	c.dir, err = filepath.Abs(c.dir)
	if err != nil {
		return fmt.Errorf("resolve directory: %w", err)
	}
	if err := os.MkdirAll(c.dir, 0o750); err != nil {
		return fmt.Errorf("create directory: %w", err)
	}
	for _, p := range []struct {
		program    *string
		name, from string
	}{{&c.etcd, "etcd", "go.etcd.io/etcd/server/v3"}, {&c.weir, "weir", "./cmd/weir"}} {
		if *p.program != "" || c.reportOnly {
			continue
		}
		*p.program = filepath.Join(c.dir, "bin", p.name)
		if hosts.Isolated() { // already built outside the network namespace
			continue
		}
		build := exec.CommandContext(ctx, "go", "build", "-o", *p.program, p.from)
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		if p.name == "weir" {
			build.Dir = ".." // its dependencies are those of the main module
		}
		fmt.Println("building", p.name)
		if out, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("build %s (run this in the directory bench/): %w\n%s", p.name, err, out)
		}
	}
	return nil
}

// faultKinds returns the faults to inject: a worker that owns a shard is killed, paused, or partitioned from the servers in
// one or both directions, for 0.5 to 3 leases. Another worker always remains to take over.
func faultKinds(s *fault.Environment) ([]*fault.Kind, error) {
	kinds, missing, err := fault.Choose(s, []string{"kill-agent", "pause-agent", "isolate-agent", "one-way-agent"})
	if err != nil {
		return nil, err
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("the comparison needs faults that this machine cannot inject: %q", missing)
	}
	var list []*fault.Kind
	for _, k := range kinds {
		own := *k
		own.Least, own.Most = ttl*time.Second/2, 3*ttl*time.Second
		own.Aim = func(ctx context.Context, s *fault.Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
			free = slices.DeleteFunc(slices.Clone(free), func(p *cluster.Process) bool { return p.Role != cluster.AgentRole })
			owners := slices.DeleteFunc(slices.Clone(free), func(p *cluster.Process) bool { return !writes(s.Cluster.Ledger(p.Name)) })
			if len(free) < 2 {
				return nil
			}
			return k.Aim(ctx, s, owners, r)
		}
		list = append(list, &own)
	}
	return list, nil
}

// writes reports whether a worker's ledger changed in the last 500 ms, which indicates that it owns a shard.
func writes(ledger string) bool {
	info, err := os.Stat(ledger)
	return err == nil && time.Since(info.ModTime()) < 500*time.Millisecond
}

// writeReport writes the HTML report for all runs.
func (c *comparison) writeReport(runs []*report.Run) error {
	path := filepath.Join(c.dir, report.PageName)
	page, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("write page: %w", err)
	}
	err = report.Write(page, "How often two owners could write one shard", method(c.each), runs...)
	if err := errors.Join(err, page.Close()); err != nil {
		return err
	}
	fmt.Println("report:", path)
	return nil
}

// method returns the description of the method for the report.
func method(each time.Duration) []string {
	return []string{
		fmt.Sprintf("Three servers, three workers and six shards each, all as processes of one machine, "+
			"under the same kinds of faults from the same seed for %v: "+
			"a worker that owns a shard is killed, paused (SIGSTOP), or partitioned from the servers in one direction or both, "+
			"for half a lease to three. The lease is %d s for all, the shortest that etcd grants.", each, ttl),
		"An owner could write from its first write to the last instant at which its ownership check passed. " +
			"Two owners of one shard overlap if the next one began before that; the old one may have been paused in between. " +
			"Workers record timestamps from one clock before and after each write. All runs use the same checker.",
		"etcd does not promise that a lease provides mutual exclusion; its documentation advises having the sink compare revisions. " +
			"The second variant checks ownership with etcd before every write, and the third also uses such a sink.",
		"Not measured: throughput, failover time, networks and clocks of several machines.",
	}
}

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weir-project/weir/jepsen/checker"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/fault"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/hosts"
	"github.com/weir-project/weir/jepsen/report"
	"github.com/weir-project/weir/jepsen/run"
)

// contender is an ownership mechanism under test.
type contender struct {
	name, title   string
	verify, fence bool
	weir          bool
}

func contenders() []contender {
	return []contender{
		{name: "etcd", title: "etcd: session and election"},
		{name: "etcd-asked", title: "etcd: ownership checked before every write", verify: true},
		{name: "etcd-fenced", title: "etcd: ownership checked before every write, revisions compared by the sink", verify: true, fence: true},
		{name: "weir", title: "Weir", weir: true},
	}
}

// trial is one run of a contender.
type trial struct {
	comparison *comparison
	subject    contender
	dir        string
	net        *hosts.Net
	cluster    *cluster.Cluster
	recorder   *history.Recorder
	setting    run.Setting
}

// runContender runs a contender under faults and writes the results to a directory.
func (c *comparison) runContender(ctx context.Context, subject contender, dir string) (err error) {
	s := &trial{comparison: c, subject: subject, dir: dir}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("clear directory: %w", err)
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("create directory: %w", err)
	}
	cfg := cluster.Config{Dir: dir, Binary: c.self, Servers: 3, Agents: 3, Env: []string{
		etcdEnv + "=" + c.etcd, sinksEnv + "=" + dir, verifyEnv + "=" + flagged(subject.verify), fenceEnv + "=" + flagged(subject.fence),
	}}
	if subject.weir {
		cfg.Binary, cfg.Env = c.weir, nil
	} else if err := createSinks(ctx, dir); err != nil {
		return err
	}
	s.net, err = hosts.New(cfg.Names(), []uint16{cluster.RaftPort, cluster.GRPCPort}, c.seed)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.net.Close()) }()
	cfg.Hosts = s.net
	s.cluster, err = cluster.New(cfg)
	if err != nil {
		return err
	}
	defer s.cluster.Stop(5 * time.Second)
	s.recorder, err = history.NewRecorder(s.path("history.jsonl"))
	if err != nil {
		return err
	}
	if err := s.cluster.Start(); err != nil {
		return err
	}
	stop := func() error { return nil }
	if subject.weir {
		stop, err = s.replicate(ctx)
		if err != nil {
			return err
		}
	}
	fmt.Printf("%s: %v of faults, directory %s\n", subject.title, c.each, dir)
	if err := errors.Join(s.injectFaults(ctx), stop()); err != nil {
		return err
	}
	s.cluster.Stop(10 * time.Second)
	_, err = s.recorder.Close()
	return errors.Join(err, s.check(ctx))
}

func flagged(on bool) string {
	if on {
		return "1"
	}
	return "0"
}

func (s *trial) path(name string) string { return filepath.Join(s.dir, name) }

// injectFaults waits until every worker is writing, and then runs the fault schedule.
func (s *trial) injectFaults(ctx context.Context) error {
	for _, w := range s.cluster.Agents {
		if err := s.writes(ctx, w.Name); err != nil {
			return err
		}
	}
	env := &fault.Environment{
		Cluster: s.cluster, Net: s.net, Leader: func(context.Context) string { return "" },
		Lease: ttl * time.Second, Heartbeat: ttl * time.Second / 8,
	}
	kinds, err := faultKinds(env)
	if err != nil {
		return err
	}
	s.setting = run.Setting{
		Workload: s.subject.title, Seed: s.comparison.seed, Seconds: s.comparison.each.Seconds(), LeaseMS: ttl * 1000, Begun: history.Now(),
	}
	for _, k := range kinds {
		s.setting.Faults = append(s.setting.Faults, k.Name)
	}
	bounded, cancel := context.WithTimeout(ctx, s.comparison.each)
	defer cancel()
	scheduler := &fault.Scheduler{
		Scene: env, Kinds: kinds, Seed: s.comparison.seed, Recorder: s.recorder, LogFile: s.path("faults.jsonl"),
	}
	if _, err := scheduler.Run(bounded); err != nil {
		return err
	}
	pause(ctx, 2*ttl*time.Second) // observe the recovery from the last fault
	return ctx.Err()
}

// writes waits until a worker's ledger shows a write.
func (s *trial) writes(ctx context.Context, worker string) error {
	const timeout = 90 * time.Second
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline) && ctx.Err() == nil; pause(ctx, 100*time.Millisecond) {
		agents, err := evidence.ReadLedgers([]string{s.cluster.Ledger(worker)})
		if err == nil && len(agents.Calls) > 0 {
			return nil
		}
		if crashed := s.cluster.Crashed(); len(crashed) > 0 {
			return errors.New(crashed[0])
		}
	}
	return errors.Join(ctx.Err(), fmt.Errorf("after %v, worker %s has written nothing; see %s", timeout, worker, s.path(worker+".log")))
}

// check runs the checkers on the ledgers and sinks.
func (s *trial) check(ctx context.Context) error {
	s.setting.Ended = history.Now()
	var ledgers []string
	for _, p := range s.cluster.Processes() {
		s.setting.Lives = append(s.setting.Lives, p.Incarnations()...)
	}
	for _, w := range s.cluster.Agents {
		ledgers = append(ledgers, s.cluster.Ledger(w.Name))
	}
	agents, err := evidence.ReadLedgers(ledgers)
	if err != nil {
		return err
	}
	sum := &run.Summary{
		Run: "election", Seed: s.comparison.seed, Folder: s.dir, Outcomes: map[string]int{},
		Rerun: fmt.Sprintf("cd bench && go run ./election -time %v -seed %d", s.comparison.each, s.comparison.seed),
	}
	sum.Add(checker.Gates(agents, s.setting.Lives))
	for shard := range shards {
		entries, err := s.accepted(ctx, shard)
		if err != nil {
			return err
		}
		sum.Add(checker.SinkOrder(fmt.Sprintf("shard %d", shard), entries))
	}
	return errors.Join(s.save(run.SummaryFile, sum), s.save("run.json", s.setting))
}

// accepted returns the writes that a shard's sink accepted.
func (s *trial) accepted(ctx context.Context, shard int) (list []evidence.Entry, err error) {
	if s.subject.weir {
		db, err := evidence.OpenSink(sinkFile(s.dir, shard))
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, db.Close()) }()
		return db.Entries(ctx)
	}
	db, err := openSink(ctx, sinkFile(s.dir, shard), false)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, db.db.Close()) }()
	return db.entries(ctx, fmt.Sprintf("shard %d", shard))
}

func (s *trial) save(name string, value any) error {
	raw, err := json.MarshalIndent(value, "", "  ")
	if err == nil {
		err = os.WriteFile(s.path(name), raw, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// printResults prints a contender's results.
func printResults(r *report.Run) {
	fmt.Println(" ", r.Setting.Workload)
	for _, f := range report.Facts(r) {
		fmt.Printf("    %10s  %s\n", f.Value, f.Name)
	}
}

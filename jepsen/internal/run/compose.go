package run

import (
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/release"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// Setting describes a composed run and is stored as run.json. Times are CLOCK_BOOTTIME in nanoseconds.
type Setting struct {
	Workload string   `json:"workload"`
	Faults   []string `json:"faults"`
	Seed     uint64   `json:"seed"`
	// Needs lists the rare states that the run must reach.
	Needs []string `json:"needs,omitempty"`
	// Aged is set if the cluster was aged before the first fault.
	Aged *Aging `json:"aged,omitempty"`
	// Required lists the kinds that had to be injected at least once. Those that are not among Faults were unavailable.
	Required []string `json:"required,omitempty"`
	// TLS is set if the cluster used mutual TLS.
	TLS bool `json:"tls,omitempty"`
	// Release is the binary that the servers started with, in a run with upgrades.
	Release string `json:"release,omitempty"`
	// Restores are the points at which the log was rewound.
	Restores history.Restores `json:"restores,omitempty"`
	// Seconds is the duration of fault injection.
	Seconds float64 `json:"seconds"`
	// Binary is the binary under test. Build is its revision, if known.
	Binary  string `json:"binary"`
	Build   string `json:"build,omitempty"`
	Profile string `json:"profile"`
	LeaseMS int64  `json:"lease_ms"`
	Begun   int64  `json:"begun"`
	// Mended is when the last fault had been healed, and Ended when the processes had stopped.
	Mended    int64         `json:"mended"`
	Ended     int64         `json:"ended"`
	Processes []ProcessInfo `json:"processes"`
	// Lives lists the incarnations of all processes.
	Lives []cluster.Incarnation `json:"lives"`
	Rerun string                `json:"rerun"`
}

// ProcessInfo is a process's name, role and address.
type ProcessInfo struct {
	Name    string       `json:"name"`
	Role    cluster.Role `json:"role"`
	Address string       `json:"address,omitempty"`
}

// composed is one run: a workload, the kinds of faults to inject, and the cluster that both act on. Its steps are:
//
//  1. prepare creates the workload's changefeeds and clients.
//  2. perform runs the load and the faults side by side, heals the faults, and waits for the cluster to converge.
//  3. end collects what only a live cluster can tell, restarts each server, stops the cluster, and saves the evidence.
//  4. runChecks runs the checkers on the run directory alone, so that `jepsen check` can repeat this step later.
//
// Weir's failures are recorded as violations, and the run goes on. An error from a step ends the run without a summary.
type composed struct {
	*Environment
	workload     *Workload
	deployed     *deployment
	execution    Execution
	kinds        []*fault.Kind
	leaders      *leaderMonitor
	faultEnv     *fault.Environment
	setting      Setting
	busy         schedulingDelay
	stopMonitors func()
}

// Compose runs a workload under faults, heals them, and runs the checkers on the run directory.
func Compose(ctx context.Context, o *Options) error {
	w, err := workloadNamed(o.Workload)
	if err != nil {
		return err
	}
	if _, err := fault.Find(o.faultNames()); err != nil {
		return err
	}
	if w.scripted {
		return fmt.Errorf("workload %s has its own fault schedule: run it without --faults, --require and --aged", w.Name)
	}
	return compose(ctx, o, w)
}

// compose is the runner of every workload.
func compose(ctx context.Context, o *Options, w *Workload) (err error) {
	d := &deployment{disks: storage{}}
	defer func() { err = errors.Join(err, d.close(ctx)) }()
	b, err := startHarness(ctx, o, w.runName(), func(cfg *cluster.Config) error { return d.configure(ctx, o, w, cfg) })
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	c := &composed{workload: w, deployed: d, stopMonitors: func() {}}
	defer func() { c.stopMonitors() }()
	c.Environment, err = newEnvironment(ctx, b, d.net)
	if err != nil {
		return err
	}
	if err := c.prepare(ctx); err != nil {
		return err
	}
	if err := c.perform(ctx); err != nil {
		return c.summary.explain(err)
	}
	if err := c.end(ctx); err != nil {
		return c.summary.explain(err)
	}
	if err := c.verifyScript(ctx); err != nil {
		return c.summary.explain(err)
	}
	if err := runChecks(ctx, w, c.summary); err != nil {
		return err
	}
	b.removeBinary()
	return c.summary.finish(o)
}

// awaitLevel waits until the new cluster has raised its feature level to at least that of the previous release. The servers of that
// release already respond before they have done so.
func (c *composed) awaitLevel(ctx context.Context) error {
	return sleep.Until(ctx, 30*time.Second, func() error {
		status, err := c.admin.Status(ctx, false, nil)
		if err == nil && status.GetLevel() < release.Newest.Level {
			return fmt.Errorf("the new cluster is still at feature level %d", status.GetLevel())
		}
		return err
	})
}

// chooseFaults builds the faults' environment and selects the kinds that are available in it.
func (c *composed) chooseFaults(ctx context.Context) error {
	err := c.awaitLevel(ctx)
	if err != nil {
		return err
	}
	c.leaders = newLeaderMonitor(c.Observer)
	c.leaders.poll(ctx)
	c.faultEnv = &fault.Environment{
		Cluster: c.cluster, Net: c.net, Disks: c.deployed.disks, Admin: c.admin, Leader: c.leaders.leader, InContact: c.leaders.inContact,
		Lease: c.Lease, Heartbeat: c.Heartbeat, KeepsLog: c.deployed.keepsLog, Forbids: c.workload.Forbids,
		TLS: c.cluster.TLS(), Release: c.deployed.release, NoRelease: c.deployed.noRelease, Dial: c.dialControl, Restored: c.Observer.restored,
	}
	if c.net != nil {
		for _, a := range c.cluster.Agents {
			c.net.TrackHeartbeats(a.Name, cluster.GRPCPort)
		}
	}
	if c.workload.scripted {
		return nil
	}
	var skipped []string
	c.kinds, skipped, err = fault.Choose(c.faultEnv, c.options.faultNames())
	if err != nil {
		return err
	}
	for _, why := range skipped {
		c.summary.note("skipped: %s", why)
	}
	return nil
}

func (c *composed) prepare(ctx context.Context) error {
	if c.cluster.TLS() {
		c.summary.note("mutual TLS on %s", strings.Join(c.cluster.Addresses(), ", "))
	} else {
		c.summary.note("plaintext on loopback addresses: %s", c.deployed.plaintext)
	}
	if err := c.chooseFaults(ctx); err != nil {
		return err
	}
	c.setting = Setting{
		Workload: c.workload.Name, Seed: c.Seed, Seconds: c.options.Time.Seconds(), Binary: c.cluster.Binary(), Profile: c.config.Profile,
		Build: revision(c.cluster.Binary()), LeaseMS: c.Lease.Milliseconds(), Rerun: c.summary.Rerun, Begun: history.Now(),
		Needs: c.options.needs, Required: c.options.required(), TLS: c.cluster.TLS(), Release: c.deployed.release,
	}
	for _, k := range c.kinds {
		c.setting.Faults = append(c.setting.Faults, k.Name)
	}
	for i, p := range c.cluster.Processes() {
		process := ProcessInfo{Name: p.Name, Role: p.Role}
		if i < len(c.servers) {
			process.Address = c.servers[i].Address
		}
		c.setting.Processes = append(c.setting.Processes, process)
	}
	if err := c.save(); err != nil {
		return err
	}
	c.execution = c.workload.New(c.Environment)
	if err := c.execution.Prepare(ctx); err != nil {
		return fmt.Errorf("prepare workload %s: %w", c.workload.Name, err)
	}
	if c.options.Aged {
		return c.age(ctx)
	}
	return nil
}

func (c *composed) save() error { return jsonfile.Write(c.path("run.json"), &c.setting) }

// overtime is how long a run is extended at most for required faults that have not begun.
const overtime = 3 * time.Minute

// perform runs the workload under faults, then waits for the cluster to converge.
func (c *composed) perform(ctx context.Context) error {
	status := &progress{of: c, begun: time.Now()}
	scheduler := &fault.Scheduler{Scene: c.faultEnv, Seed: c.Seed, Recorder: c.recorder, LogFile: c.path("faults.jsonl"), Tell: status.onFault}
	c.startMonitors(ctx, scheduler)
	work, stop := context.WithCancel(ctx)
	defer stop()
	err := concurrently(work, c.execution.Load, every(10*time.Second, status.print), func(ctx context.Context) error {
		defer stop()
		err := c.inject(ctx, scheduler)
		if err == nil {
			sleep.For(ctx, 2*time.Second) // so that the targets of the last faults also get load after their recovery
		}
		c.setting.Mended, c.setting.Restores = history.Now(), c.Observer.timeline()
		return err
	})
	if err := errors.Join(err, ctx.Err()); err != nil {
		return fmt.Errorf("workload %s: %w", c.workload.Name, err)
	}
	c.options.printf("all faults are healed; waiting for the cluster to converge")
	if err := c.execution.Settle(ctx); err != nil {
		return fmt.Errorf("settle workload %s: %w", c.workload.Name, err)
	}
	return nil
}

// inject runs the workload's fault schedule, or else a random one for the configured time.
func (c *composed) inject(ctx context.Context, scheduler *fault.Scheduler) error {
	if s, ok := c.execution.(script); ok {
		return c.runScript(ctx, scheduler, s)
	}
	scheduler.Kinds, scheduler.Events, scheduler.EventTimeout = c.kinds, c.events(), c.options.Time/15
	for _, name := range c.setting.Required {
		if at := slices.IndexFunc(c.kinds, func(k *fault.Kind) bool { return k.Name == name }); at >= 0 {
			scheduler.Required = append(scheduler.Required, c.kinds[at])
		}
	}
	scheduler.Spacing = c.options.Time / time.Duration(len(scheduler.Required)+3)
	ctx, cancel := context.WithTimeout(ctx, c.options.Time+overtime)
	defer cancel()
	return concurrently(ctx, func(ctx context.Context) error {
		defer cancel()
		sleep.For(ctx, c.options.Time)
		scheduler.Extend(ctx)
		return nil
	}, func(ctx context.Context) error {
		_, err := scheduler.Run(ctx)
		return c.recordRecovery(err)
	})
}

// startMonitors observes the cluster and restarts exited processes until stopMonitors is called.
func (c *composed) startMonitors(ctx context.Context, scheduler *fault.Scheduler) {
	ctx, stop := context.WithCancel(ctx)
	var all sync.WaitGroup
	for _, do := range []func(context.Context){
		c.leaders.run, c.Observer.run, c.busy.run, func(ctx context.Context) { c.supervise(ctx, scheduler) },
	} {
		all.Go(func() { do(ctx) })
	}
	c.stopMonitors = sync.OnceFunc(func() {
		stop()
		all.Wait()
	})
}

// end collects evidence from the live cluster and stops it.
func (c *composed) end(ctx context.Context) error {
	if err := c.Observer.last(ctx); err != nil {
		c.summary.recordTimeout(err)
	}
	if err := c.execution.Collect(ctx); err != nil {
		return fmt.Errorf("collect from workload %s: %w", c.workload.Name, err)
	}
	owners, err := c.owners(ctx)
	if err != nil {
		c.summary.recordTimeout(err)
	}
	if err := c.restartServers(ctx); err != nil {
		return err
	}
	c.checkIdleClient(ctx)
	c.stopMonitors()
	c.summary.note("%s", c.busy.String())
	c.stop()
	c.checkAgentExits()
	if err := c.deployed.disks.close(ctx); err != nil {
		return err
	}
	c.setting.Ended, c.setting.Lives = history.Now(), c.incarnations()
	if _, err := c.recorder.Close(); err != nil {
		return err
	}
	return errors.Join(
		c.Observer.save(), c.leaders.save(c.path("states.jsonl")), jsonfile.WriteLines(c.path("owners.jsonl"), owners),
		c.save(),
	)
}

// revision returns a binary's VCS revision or module version, or "".
func revision(binary string) string {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return s.Value
		}
	}
	return info.Main.Version
}

// composedRerun returns the flags that reproduce a composed run.
func (o *Options) composedRerun() string {
	line := fmt.Sprintf(" --workload %s --time %v", o.Workload, o.Time)
	if len(o.Faults) > 0 {
		line += " --faults " + strings.Join(o.Faults, ",")
	}
	if len(o.Require) > 0 {
		line += " --require " + strings.Join(o.Require, ",")
	}
	if o.Plaintext {
		line += " --plaintext"
	}
	if o.Aged {
		line += " --aged"
	}
	return line
}

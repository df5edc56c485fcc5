package run

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
)

// Workload defines the load of a composed run and its checkers.
type Workload struct {
	// Name is the value for --workload. Does is a one-line description.
	Name, Does string
	// Tune optionally adjusts the cluster configuration.
	Tune func(*cluster.Config)
	New  func(*Environment) Execution
	// Checks run in addition to the common checkers.
	Checks []Check
	// Forbids excludes the fault kinds that the workload or its checkers cannot handle.
	Forbids fault.Needs

	// scripted is set if New returns a [script]. Such a workload runs in plaintext on loopback addresses, with weir's default
	// settings unless it tunes them, and Checks lists all its checkers.
	scripted bool
	// failStop lets the processes of a scripted workload exit on purpose. Any other exit is a violation.
	failStop bool
	// install optionally builds further programs in the run's directory, and adds them to the configuration.
	install func(context.Context, *Options, *cluster.Config) error
	// isolated gives a scripted workload network namespaces and TLS, like the others.
	isolated bool
}

// Allows reports whether the workload can run with a kind of fault.
func (w *Workload) Allows(k *fault.Kind) bool { return k.Needs&w.Forbids == 0 }

// Execution is one run of a workload. The runner calls its methods in the order in which they are listed.
type Execution interface {
	// Prepare creates changefeeds and clients before the first fault.
	Prepare(ctx context.Context) error
	// Load generates load until ctx is done. Failures caused by faults are not errors.
	Load(ctx context.Context) error
	// Settle waits for convergence after all faults are healed. Failing to converge is recorded as a violation. An error
	// means that the harness failed.
	Settle(ctx context.Context) error
	// Collect saves evidence from the live cluster to the run directory.
	Collect(ctx context.Context) error
}

// script is a workload with its own fault schedule, which ends at minimum counts instead of after a set time.
type script interface {
	Execution
	// inject runs the schedule while Load runs.
	inject(ctx context.Context, faults *fault.Scheduler) error
	// verify runs after the cluster has stopped. It covers evidence outside the run directory, such as database servers.
	verify(ctx context.Context, agents *evidence.Agents) error
}

// Check is a checker. It reads only the run directory, so that a retained run can be checked again.
type Check func(ctx context.Context, rec *recording, s *Summary) error

// Workloads returns the workloads that run under any choice of faults.
func Workloads() []*Workload {
	return []*Workload{
		ownership(), ownershipUnfenced(), admission(), reads(), delivery(), barriers(), watches(), rollingOperations(),
	}
}

// scriptedWorkloads returns the workloads that have their own fault schedule.
func scriptedWorkloads() []*Workload {
	return []*Workload{
		admitRaceWorkload(), postgresWorkload(), fenceWorkload(false), lockoutWorkload(), mixedWorkers.workload(false),
		resizedOutbox.workload(false), failsafeOutbox.workload(false), badWorkerWorkload(),
	}
}

// Scripted reports whether the named workload has its own fault schedule. It then also has a command of that name.
func Scripted(name string) bool {
	return slices.ContainsFunc(scriptedWorkloads(), func(w *Workload) bool { return w.Name == name })
}

// workloadNamed finds a workload.
func workloadNamed(name string) (*Workload, error) {
	all := append(slices.Concat(Workloads(), scriptedWorkloads()), fenceWorkload(true), mixedWorkers.workload(true), resizedOutbox.controls.workload(true))
	at := slices.IndexFunc(all, func(w *Workload) bool { return w.Name == name })
	if at < 0 {
		return nil, fmt.Errorf("unknown workload %q; see `jepsen list`", name)
	}
	return all[at], nil
}

// checks returns all checkers of the workload.
func (w *Workload) checks() []Check {
	if w.scripted {
		return w.Checks
	}
	return append([]Check{checkHistory, checkHashes, checkLedgers, checkFaults, checkHarness, checkAvailability, checkRare}, w.Checks...)
}

// runName is the name of the workload's runs in summaries and directory names.
func (w *Workload) runName() string {
	if w.scripted {
		return w.Name
	}
	return "run"
}

package run

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/fault"
)

// Workload defines the load of a composed run and its checkers.
type Workload struct {
	// Name is the value for --workload. Does is a one-line description.
	Name, Does string
	// Tune optionally adjusts the cluster configuration.
	Tune func(*cluster.Config)
	New  func(*Stage) (Play, error)
	// Checks run in addition to the common checkers.
	Checks []Check
	// Forbids excludes the fault kinds that the workload or its checkers cannot handle.
	Forbids fault.Needs
}

// Allows reports whether the workload can run with a kind of fault.
func (w *Workload) Allows(k *fault.Kind) bool { return k.Needs&w.Forbids == 0 }

// Play is one execution of a workload.
type Play interface {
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

// Check is a checker. It reads only the run directory, so that a retained run can be checked again.
type Check func(ctx context.Context, folder string, s *Summary) error

// Workloads returns all workloads.
func Workloads() []*Workload {
	return []*Workload{
		ownership(), ownershipBare(), admission(), reads(), delivery(), barriers(), watches(), rollingOperations(),
	}
}

// workloadNamed finds a workload.
func workloadNamed(name string) (*Workload, error) {
	all := Workloads()
	at := slices.IndexFunc(all, func(w *Workload) bool { return w.Name == name })
	if at < 0 {
		return nil, fmt.Errorf("workload %q is not known; `jepsen list` names them all", name)
	}
	return all[at], nil
}

// commonChecks returns the checkers of every composed run.
func commonChecks() []Check {
	return []Check{checkHistory, checkHashes, checkLedgers, checkFaults, checkHarness, checkAvailability, checkRare}
}

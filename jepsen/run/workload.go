package run

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/fault"
)

// Workload is what goes on while things break, and how it is judged.
type Workload struct {
	// Name is what --workload takes, Does one sentence for people.
	Name, Does string
	// Tune changes the cluster that it needs; may be nil.
	Tune func(*cluster.Config)
	New  func(*Stage) (Play, error)
	// Checks judge a run of it, beside those that every run is judged by.
	Checks []Check
	// Forbids excludes the kinds of faults that it cannot run with, or that its checkers cannot judge.
	Forbids fault.Needs
}

// Allows reports whether the workload can run with a kind of fault.
func (w *Workload) Allows(k *fault.Kind) bool { return k.Needs&w.Forbids == 0 }

// Play is one performance of a workload.
type Play interface {
	// Prepare makes changefeeds and clients; nothing is broken yet.
	Prepare(ctx context.Context) error
	// Load goes on until the context ends. Whatever breaks is no error of its own.
	Load(ctx context.Context) error
	// Settle is called when everything is mended: within a bound all must run, arrive and be answered. What does not is a
	// violation, for which the stage has a summary; an error is a fault of the harness.
	Settle(ctx context.Context) error
	// Collect writes what the checks need and only the live cluster can tell into the run's folder.
	Collect(ctx context.Context) error
}

// Check judges from the files of a run's folder alone, so that a kept run can be judged again.
type Check func(ctx context.Context, folder string, s *Summary) error

// Workloads are all that `run` can play.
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

// commonChecks judge every run.
func commonChecks() []Check {
	return []Check{checkHistory, checkHashes, checkLedgers, checkFaults, checkHarness, checkAvailability, checkRare}
}

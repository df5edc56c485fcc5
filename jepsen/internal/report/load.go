package report

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/run"
)

// State is a sample of the servers' status, recorded on each change.
type State struct {
	At      int64             `json:"at"`
	Leader  string            `json:"leader"`
	Term    uint64            `json:"term"`
	Applied map[string]uint64 `json:"applied"`
}

// Run is the contents of a run directory. Missing files yield empty lists.
type Run struct {
	Folder     string
	Summary    *run.Summary
	Setting    run.Setting
	Operations []*history.Operation
	Agents     *evidence.Agents
	Faults     []fault.Record
	States     []State
	Tenancies  []run.Placement
	Operators  []checker.Operator
	// Begin and End are the earliest and latest recorded times.
	Begin, End int64

	nodes []string
}

// Read reads a run directory. Only summary.json is required.
func Read(dir string) (*Run, error) {
	r := &Run{Folder: dir}
	var err error
	r.Summary, err = run.ReadSummary(dir)
	if err != nil {
		return nil, err
	}
	steps := []error{
		readJSON(r.path("run.json"), &r.Setting), readJSON(r.path("operators.json"), &r.Operators),
		readLines(r.path("states.jsonl"), &r.States), readLines(r.path("owners.jsonl"), &r.Tenancies),
		readLines(r.path("faults.jsonl"), &r.Faults),
	}
	if err := errors.Join(steps...); err != nil {
		return nil, err
	}
	slices.SortStableFunc(r.Faults, func(a, b fault.Record) int { return cmp.Compare(a.Begun, b.Begun) })
	r.Operations, err = history.Read(r.path("history.jsonl"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	ledgers, err := filepath.Glob(r.path("*.ledger.jsonl"))
	if err != nil {
		return nil, fmt.Errorf("find ledgers: %w", err)
	}
	r.Agents, err = evidence.ReadLedgers(ledgers)
	if err != nil {
		return nil, err
	}
	r.bound()
	return r, nil
}

func (r *Run) path(name string) string { return filepath.Join(r.Folder, name) }

// bound sets Begin and End.
func (r *Run) bound() {
	r.Begin, r.End = math.MaxInt64, 0
	see := func(instants ...int64) {
		for _, at := range instants {
			if at != 0 {
				r.Begin, r.End = min(r.Begin, at), max(r.End, at)
			}
		}
	}
	see(r.Setting.Begun, r.Setting.Ended)
	for _, op := range r.Operations {
		see(op.Call, op.Return)
	}
	for i := range r.Agents.Calls {
		see(r.Agents.Calls[i].Begun, r.Agents.Calls[i].Returned)
	}
	for _, e := range r.Agents.Edges {
		see(e.NoticedAt)
	}
	for _, f := range r.Faults {
		see(f.Begun, f.Mended)
	}
	for _, s := range r.States {
		see(s.At)
	}
	if r.End == 0 {
		r.Begin = 0
	}
}

// Nodes returns the sorted names of the run's agents.
func (r *Run) Nodes() []string {
	if r.nodes != nil {
		return r.nodes
	}
	seen := map[string]bool{}
	for _, e := range r.Agents.Edges {
		seen[e.Node] = true
	}
	for i := range r.Agents.Calls {
		seen[r.Agents.Calls[i].Node] = true
	}
	for _, p := range r.Tenancies {
		seen[p.Node] = true
	}
	r.nodes = sortedNames(seen)
	return r.nodes
}

// Servers returns the sorted names of the run's servers.
func (r *Run) Servers() []string {
	seen := map[string]bool{}
	for _, s := range r.States {
		for name := range s.Applied {
			seen[name] = true
		}
	}
	return sortedNames(seen)
}

// sortedNames sorts n2 before n10.
func sortedNames(set map[string]bool) []string {
	var list []string
	for name := range set {
		if name != "" {
			list = append(list, name)
		}
	}
	slices.SortFunc(list, func(a, b string) int {
		if len(a) != len(b) {
			return len(a) - len(b)
		}
		return strings.Compare(a, b)
	})
	return list
}

// optional ignores the error of a missing file.
func optional(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

func readJSON(path string, into any) error { return optional(jsonfile.Read(path, into)) }

func readLines[T any](path string, into *[]T) (err error) {
	*into, err = jsonfile.ReadLines[T](path)
	return optional(err)
}

package run

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// recording is a run directory, with the files that every workload writes. The checkers share it, so they must not change it.
type recording struct {
	dir       string
	setting   Setting
	operators []checker.Operator
	agents    *evidence.Agents
	faults    []fault.Record
	leaders   []checker.LeaderChange
}

func readRecording(dir string) (*recording, error) {
	r := &recording{dir: dir}
	ledgers, err := filepath.Glob(r.path("*.ledger.jsonl"))
	if err != nil {
		return nil, fmt.Errorf("find ledgers: %w", err)
	}
	if err := errors.Join(jsonfile.Read(r.path("run.json"), &r.setting), jsonfile.Read(r.path("operators.json"), &r.operators)); err != nil {
		return nil, err
	}
	var ledgersErr, faultsErr error
	r.agents, ledgersErr = evidence.ReadLedgers(ledgers)
	if len(r.setting.Faults) > 0 { // a run without faults may lack the file
		r.faults, faultsErr = jsonfile.ReadLines[fault.Record](r.path("faults.jsonl"))
	}
	states, err := jsonfile.ReadLines[state](r.path("states.jsonl"))
	for _, one := range states {
		r.leaders = append(r.leaders, checker.LeaderChange{At: one.At, Leader: one.Leader})
	}
	return r, errors.Join(ledgersErr, faultsErr, err)
}

func (r *recording) path(name string) string { return filepath.Join(r.dir, name) }

// history reads the operations anew for each checker, because some checkers change them.
func (r *recording) history() ([]*history.Operation, error) {
	return history.Read(r.path("history.jsonl"))
}

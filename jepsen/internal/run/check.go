package run

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// runChecks runs the common and the workload's checkers on a run directory.
func runChecks(ctx context.Context, w *Workload, s *Summary) error {
	for _, check := range w.checks() {
		if err := check(ctx, s.Folder, s); err != nil {
			return fmt.Errorf("check %s: %w", s.Folder, err)
		}
	}
	return nil
}

func checkHistory(_ context.Context, dir string, s *Summary) error {
	ops, err := history.Read(filepath.Join(dir, "history.jsonl"))
	if err != nil {
		return err
	}
	var listed []checker.Operator
	if err := jsonfile.Read(filepath.Join(dir, "operators.json"), &listed); err != nil {
		return err
	}
	setting, err := ReadSetting(dir)
	if err != nil {
		return err
	}
	s.outcomes(ops)
	setting.Restores.Rebase(ops)
	s.add(checker.RealTime(ops), checker.UniqueEffects(ops), checker.OneOperator(ops, listed))
	return nil
}

func checkHashes(_ context.Context, dir string, s *Summary) error {
	var hashes []checker.Hash
	if err := jsonfile.Read(filepath.Join(dir, "hashes.json"), &hashes); err != nil {
		return err
	}
	s.add(checker.Hashes(hashes))
	return nil
}

func checkLedgers(_ context.Context, dir string, s *Summary) error {
	setting, err := ReadSetting(dir)
	if err != nil {
		return err
	}
	agents, err := ledgersOf(dir)
	if err != nil {
		return err
	}
	owners, err := jsonfile.ReadLines[Placement](filepath.Join(dir, "owners.jsonl"))
	if err != nil {
		return err
	}
	var ended []checker.EndedPlacement
	for _, o := range owners {
		ended = append(ended, checker.EndedPlacement{Dispatcher: o.Dispatcher, Epoch: evidence.Epoch(o.Epoch), Ended: o.Ended, Reason: o.Reason})
	}
	s.add(checker.Gates(agents, setting.Lives), checker.Revocations(agents, ended), checker.Starts(agents, nil, nil))
	return nil
}

// ledgersOf reads the ledgers of a run's agents.
func ledgersOf(dir string) (*evidence.Agents, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.ledger.jsonl"))
	if err != nil {
		return nil, fmt.Errorf("find ledgers: %w", err)
	}
	return evidence.ReadLedgers(paths)
}

// checkFaults checks the minimum counts of faults, including those that hit work in flight.
func checkFaults(_ context.Context, dir string, s *Summary) error {
	setting, err := ReadSetting(dir)
	if err != nil {
		return err
	}
	if len(setting.Faults) == 0 {
		return nil
	}
	records, err := jsonfile.ReadLines[fault.Record](filepath.Join(dir, "faults.jsonl"))
	if err != nil {
		return err
	}
	hit, together, there := 0, 0, 0
	for i := range records {
		if records[i].Unreal == "" {
			there++
		} else {
			s.note("fault %d was not verified (%s): %s", records[i].N, records[i].Detail, records[i].Unreal)
		}
		if records[i].Hit() {
			hit++
		}
		if records[i].Overlaps > 0 || records[i].Trigger != "" {
			together++
		}
	}
	s.count("faults", float64(len(records)), minimumFaults(setting.Seconds, records))
	s.count("verified faults", float64(there), float64(len(records)))
	for _, kind := range setting.Required {
		if slices.Contains(setting.Faults, kind) {
			s.count("required fault "+kind, float64(fault.Completed(records, kind)), 1)
		}
	}
	const enough = 20 // below this many faults, the fractions vary too much for the usual minimums
	n := float64(len(records) - missedDuringHold(records, setting.Restores))
	hits, least := n/5, 0.0
	if n >= enough {
		hits, least = n/2, n/5 // on average, nearly half of the faults overlap
	}
	s.count("faults that hit work in flight", float64(hit), hits)
	s.count("faults that overlapped or were triggered", float64(together), least)
	return countPausesAtExpiry(dir, records, s)
}

// missedDuringHold counts the faults that hit nothing in the 37 s after a restore. A restored cluster places no dispatchers in
// that time, so there were no sink calls to hit.
func missedDuringHold(records []fault.Record, restores history.Restores) (n int) {
	const hold = int64(37 * time.Second)
	var until int64
	for i := range records {
		if r := &records[i]; restores.Before(r.Begun) != restores.Before(r.Mended) {
			until = r.Mended + hold
		} else if r.Begun < until && !r.Hit() {
			n++
		}
	}
	return n
}

// minimumFaults returns the number of faults that a run must have: one for every ten seconds. A procedure or a snapshot-rejoin
// holds other faults up for as long as the cluster takes, so each counts for at most ten seconds of the run.
func minimumFaults(seconds float64, records []fault.Record) float64 {
	const period = 10
	kinds := fault.Catalogue()
	for i := range records {
		r := &records[i]
		if r.Kind == fault.SnapshotRejoin || slices.ContainsFunc(kinds, func(k *fault.Kind) bool { return k.Name == r.Kind && k.Procedure }) {
			seconds -= max(0, time.Duration(r.Mended-r.Begun).Seconds()-period)
		}
	}
	return max(0, math.Floor(seconds/period))
}

// countPausesAtExpiry counts the pauses that began or ended at a lease expiry, as their fault intended.
func countPausesAtExpiry(dir string, records []fault.Record, s *Summary) error {
	agents, err := ledgersOf(dir)
	if err != nil {
		return err
	}
	stops, near := 0, 0
	for _, r := range records {
		if len(r.Instants) == 0 {
			continue
		}
		stops++
		if slices.ContainsFunc(r.Instants, func(at int64) bool { return checker.NearLeaseEnd(agents, r.Targets[0], at, nearby) }) {
			near++
		}
	}
	if stops > 0 {
		s.count(fmt.Sprintf("of %d pauses aimed at a lease expiry, those within %v of it", stops, nearby), float64(near), float64(stops/4))
	}
	return nil
}

// ReadSetting reads run.json from a run directory.
func ReadSetting(dir string) (*Setting, error) {
	s := &Setting{}
	return s, jsonfile.Read(filepath.Join(dir, "run.json"), s)
}

package run

import (
	"context"
	"fmt"
	"math"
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
	rec, err := readRecording(s.Folder)
	if err != nil {
		return fmt.Errorf("check %s: %w", s.Folder, err)
	}
	for _, check := range w.checks() {
		if err := check(ctx, rec, s); err != nil {
			return fmt.Errorf("check %s: %w", s.Folder, err)
		}
	}
	return nil
}

func checkHistory(_ context.Context, rec *recording, s *Summary) error {
	ops, err := rec.history()
	if err != nil {
		return err
	}
	s.outcomes(ops)
	rec.setting.Restores.Rebase(ops)
	s.add(checker.RealTime(ops), checker.UniqueEffects(ops), checker.OneOperator(ops, rec.operators))
	return nil
}

func checkHashes(_ context.Context, rec *recording, s *Summary) error {
	var hashes []checker.Hash
	if err := jsonfile.Read(rec.path("hashes.json"), &hashes); err != nil {
		return err
	}
	s.add(checker.Hashes(hashes))
	return nil
}

func checkLedgers(_ context.Context, rec *recording, s *Summary) error {
	owners, err := jsonfile.ReadLines[Placement](rec.path("owners.jsonl"))
	if err != nil {
		return err
	}
	var ended []checker.EndedPlacement
	for _, o := range owners {
		ended = append(ended, checker.EndedPlacement{Dispatcher: o.Dispatcher, Epoch: evidence.Epoch(o.Epoch), Ended: o.Ended, Reason: o.Reason})
	}
	s.add(checker.Gates(rec.agents, rec.setting.Lives), checker.Revocations(rec.agents, ended), checker.Starts(rec.agents, nil, nil))
	return nil
}

// checkFaults checks the minimum counts of faults, including those that hit work in flight.
func checkFaults(_ context.Context, rec *recording, s *Summary) error {
	setting, records := &rec.setting, rec.faults
	if len(setting.Faults) == 0 {
		return nil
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
	countPausesAtExpiry(rec, s)
	return nil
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
func countPausesAtExpiry(rec *recording, s *Summary) {
	stops, near := 0, 0
	for _, r := range rec.faults {
		if len(r.Instants) == 0 {
			continue
		}
		stops++
		if slices.ContainsFunc(r.Instants, func(at int64) bool { return checker.NearLeaseEnd(rec.agents, r.Targets[0], at, nearby) }) {
			near++
		}
	}
	if stops > 0 {
		s.count(fmt.Sprintf("of %d pauses aimed at a lease expiry, those within %v of it", stops, nearby), float64(near), float64(stops/4))
	}
}

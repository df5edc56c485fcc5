package run

import (
	"cmp"
	"slices"
	"time"

	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// A successor that Weir's fence keeps waiting looks like any other slow write. This file therefore excuses a slow write only for two
// reasons, and only for as long as those explain it: a fault has separated the worker from the database, or an earlier owner was
// interrupted in the middle of a write.

const (
	// takeoverBound is how long the open transaction of an earlier owner may block a successor. The commands of `weir run` do not
	// terminate it, so they wait for the default idle timeout of a fenced transaction.
	takeoverBound = shardLease + time.Second
	// interruptionMemory is how long after its start an interrupted write may still hold a lock: it can wait for a takeover itself, and
	// then be idle.
	interruptionMemory = 2*takeoverBound + slowWrite
)

// contestedTokens returns the placements that began while an earlier owner of one of their keys may have had an open transaction.
func contestedTokens(placements map[string][][]evidence.Call) map[evidence.Epoch]bool {
	contested := map[evidence.Epoch]bool{}
	for _, ofShard := range placements {
		for i, calls := range ofShard {
			first := &calls[0]
			if slices.ContainsFunc(ofShard[:i], func(earlier []evidence.Call) bool { return mayHoldLock(earlier, first.Begun) }) {
				contested[first.Epoch] = true
			}
		}
	}
	return contested
}

// mayHoldLock reports whether an owner's latest write before the given time was recent, and had not succeeded by then. A write that
// has failed at the worker can still be open at the server.
func mayHoldLock(calls []evidence.Call, at int64) bool {
	begun, _ := slices.BinarySearchFunc(calls, at, func(c evidence.Call, at int64) int { return cmp.Compare(c.Begun, at) })
	if begun == 0 {
		return false
	}
	latest := &calls[begun-1]
	return time.Duration(at-latest.Begun) < interruptionMemory && (latest.Outcome != "accepted" || latest.Returned > at)
}

// excusedWaits describes the excused parts of a slow write as a handler that is stuck, which Weir may or may not count as running.
// That leaves out the times in which the worker was unreachable: Weir knows of those, and must move the shard.
func (g *groupRecords) excusedWaits(write interval, w *availability.Worker, takeover bool) (waits []availability.Ownership) {
	reasons := g.databaseFaults(write, w)
	if takeover {
		reasons = append(reasons, interval{From: write.From, To: write.From + takeoverBound})
	}
	for _, reason := range reasons {
		wait := interval{From: max(write.From, reason.From), To: min(write.To, reason.To)}
		for _, part := range wait.Without(w.Unreachable) {
			waits = append(waits, availability.Ownership{Worker: w.ID, Held: part, Stuck: true})
		}
	}
	return waits
}

// databaseFaults returns the partitions that may have separated a write from the database. TCP doubles its delay between
// retransmissions, so the write can stay blocked after a partition for as long as it was during it.
func (g *groupRecords) databaseFaults(write interval, w *availability.Worker) (faults []interval) {
	for i := range g.faults {
		r := &g.faults[i]
		blocked := interval{From: max(g.at(r.Begun), write.From), To: g.at(r.Mended)}
		separates := r.Kind == "halves" || (actionOf(r) == "isolate" && slices.Contains(r.Targets, w.Name))
		if separates && blocked.Length() > 0 {
			faults = append(faults, interval{From: blocked.From, To: blocked.To + blocked.Length()})
		}
	}
	return faults
}

package checker

import (
	"cmp"
	"slices"
	"strconv"
)

// stageSyncPoint is the stage of sync points in the sink ledger.
const stageSyncPoint = 3

// syncPointKey returns the name of a sync point in the agents' ledgers.
func syncPointKey(ts uint64) string { return strconv.FormatUint(ts, 10) }

// justifiedSkips returns the sync points that the leader was right to skip, by syncPointKey.
//
// The leader may skip a sync point that waits for a table copy or for an earlier schema change. A changefeed that reads a
// change log copies nothing. So a skip is justified only if an earlier schema change was still unwritten, or if the previous
// sync point was skipped with justification.
func justifiedSkips(r *Report, feed string, barriers []Barrier, written map[position]bool, log *ExpectedBarriers) map[string]bool {
	justified := map[string]bool{}
	for _, e := range slices.SortedFunc(slices.Values(barriers), func(a, b Barrier) int { return cmp.Compare(a.TS, b.TS) }) {
		if e.Result != "skipped" {
			continue
		}
		if written[position{e.TS, stageSyncPoint}] {
			r.violate("%s: the sync point at %d was skipped, but is recorded at the sink", feed, e.TS)
		}
		heldUp := slices.ContainsFunc(barriers, func(change Barrier) bool {
			return change.Statement != "" && change.TS <= e.TS && change.Opened < e.Written && e.Written < change.Written
		})
		if heldUp || justified[syncPointKey(e.TS-log.Every)] {
			justified[syncPointKey(e.TS)] = true
		}
	}
	r.figure("sync points that were skipped", int64(len(justified)))
	return justified
}

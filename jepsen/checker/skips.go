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

// excusedSkips returns the sync points that were skipped with good cause, by syncPointKey. A change log has no copies, so the
// first of a series must have been waiting for an earlier schema change that was still unwritten.
func excusedSkips(r *Report, feed string, events []Event, written map[position]bool, log *EventLog) map[string]bool {
	excused := map[string]bool{}
	for _, e := range slices.SortedFunc(slices.Values(events), func(a, b Event) int { return cmp.Compare(a.TS, b.TS) }) {
		if e.Result != "skipped" {
			continue
		}
		if written[position{e.TS, stageSyncPoint}] {
			r.violate("%s: the sync point at %d was skipped, but is recorded at the sink", feed, e.TS)
		}
		heldUp := slices.ContainsFunc(events, func(change Event) bool {
			return change.Statement != "" && change.TS <= e.TS && change.Opened < e.Written && e.Written < change.Written
		})
		if heldUp || excused[syncPointKey(e.TS-log.Every)] {
			excused[syncPointKey(e.TS)] = true
		}
	}
	r.figure("sync points that were skipped", int64(len(excused)))
	return excused
}

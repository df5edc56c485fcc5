package checker

import (
	"time"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// In the evidence of a shard group, a table is a shard, and an entry's session is the worker that wrote it.

// Window is an interval of CLOCK_BOOTTIME in nanoseconds.
type Window struct{ From, To int64 }

// ShardProgress checks that, within each window, no shard goes without a committed write for longer than bound.
func ShardProgress(shards []string, entries []evidence.Entry, windows []Window, bound time.Duration) *Report {
	r := &Report{Check: "every shard makes progress"}
	var longest time.Duration
	for _, w := range windows {
		latest := map[string]int64{}
		reach := func(shard string, at int64) {
			since := max(latest[shard], w.From)
			gap := time.Duration(at - since)
			if gap > bound {
				r.violateAt(since, "shard %s had no write for %v after %d; %v is the bound", shard, gap, since, bound)
			}
			r.Looked++
			longest = max(longest, gap)
			latest[shard] = at
		}
		for i := range entries {
			if e := &entries[i]; w.From <= e.At && e.At <= w.To {
				reach(e.Table, e.At)
			}
		}
		for _, shard := range shards {
			reach(shard, w.To)
		}
	}
	r.figure("longest without a write ms", longest.Milliseconds())
	return r
}

// ShardEvidence compares the workers' ledgers with the database, for each placement. The checks of ownership read only the
// ledgers, and those of tokens only the database, so a write that is missing from either could hide a violation.
func ShardEvidence(agents *evidence.Agents, entries []evidence.Entry) *Report {
	r := &Report{Check: "ledgers and database agree"}
	type tally struct{ acknowledged, unknown, committed int }
	tallies := map[Owner]*tally{}
	of := func(o Owner) *tally {
		if tallies[o] == nil {
			tallies[o] = &tally{}
		}
		return tallies[o]
	}
	for i := range agents.Calls {
		c := &agents.Calls[i]
		switch t := of(Owner{Table: c.Table, Node: c.Node, Epoch: c.Epoch}); c.Outcome {
		case "accepted":
			t.acknowledged++
		case "fenced":
		default:
			t.unknown++
		}
	}
	for i := range entries {
		e := &entries[i]
		of(Owner{Table: e.Table, Node: e.Session, Epoch: e.Epoch}).committed++
	}
	for o, t := range tallies {
		r.Looked++
		if t.committed < t.acknowledged || t.committed > t.acknowledged+t.unknown {
			r.violate("shard %s under epoch %v on %s: %d writes were committed, but %d were acknowledged and %d have an unknown outcome",
				o.Table, o.Epoch, o.Node, t.committed, t.acknowledged, t.unknown)
		}
	}
	return r
}

package checker

import (
	"iter"
	"maps"
	"slices"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// Barrier is a finished barrier as reported by the cluster, with the log index of each transition.
type Barrier struct {
	TS          uint64 `json:"ts"`
	Stage       string `json:"stage"`
	Result      string `json:"result"`
	Statement   string `json:"statement,omitempty"`
	Opened      uint64 `json:"opened"`
	Granted     uint64 `json:"granted"`
	Written     uint64 `json:"written"`
	Ended       uint64 `json:"ended"`
	Permissions uint64 `json:"permissions"`
}

// ExpectedBarriers describes the barriers of a change log: a sync point at each multiple of Every in (From, To), and each table's
// truncates.
type ExpectedBarriers struct {
	Every, From, To uint64
	Truncates       map[string][]uint64
}

// Barriers checks a changefeed's barriers against the sink ledger, the agent ledgers and the cluster's records:
//
//   - Each barrier is written once, after all earlier rows of the affected tables and before any later row.
//   - No dispatcher passes a barrier that has not been written.
//   - No barrier is missing or left open.
//
// The exception is a sync point that the leader skipped because a schema change held it up. That one must not be written.
func Barriers(
	feed string, barriers []Barrier, operators []Operator, entries []evidence.Entry, steps []evidence.Step, log *ExpectedBarriers,
) *Report {
	r := &Report{Check: "barriers are written once and in order"}
	written := map[position]bool{}
	var last position                                                // the latest barrier
	newest, furthest := map[string]position{}, map[string]position{} // per table: latest barrier, highest write
	for i := range entries {
		e := &entries[i]
		at := position{e.TS, e.Stage}
		switch e.Op {
		case "ddl":
			r.Looked++
			if written[at] {
				r.violateAt(e.At, "%s: the barrier at %d was written again by entry %d", feed, at.ts, e.ID)
			} else if at.compare(last) <= 0 {
				r.violateAt(e.At, "%s: entry %d is the barrier at %d, written after that at %d", feed, e.ID, at.ts, last.ts)
			}
			written[at], last = true, latest(last, at)
			for table := range log.affected(at, furthest) {
				if far := furthest[table]; far.compare(at) > 0 {
					r.violateAt(e.At, "%s: entry %d is the barrier at %d, written when table %s was at %d already", feed, e.ID, at.ts, table, far.ts)
				}
				newest[table] = at
			}
		case "write":
			r.Looked++
			if before := newest[e.Table]; e.Rows > 0 && at.compare(before) <= 0 {
				r.violateAt(e.At, "%s, %s: entry %d has rows up to %d, written after the barrier at %d", feed, e.Table, e.ID, at.ts, before.ts)
			}
			furthest[e.Table] = latest(furthest[e.Table], at)
		}
	}
	skipped := justifiedSkips(r, feed, barriers, written, log)
	complete(r, feed, barriers, written, skipped, log)
	passes(r, feed, slices.DeleteFunc(slices.Clone(steps), func(s evidence.Step) bool { return skipped[s.Key] }))
	overlaps(r, barriers, operators)
	return r
}

// affected yields the tables that a barrier affects: those it truncates, or else all tables written so far.
func (l *ExpectedBarriers) affected(at position, all map[string]position) iter.Seq[string] {
	return func(yield func(string) bool) {
		some := false
		for _, table := range slices.Sorted(maps.Keys(l.Truncates)) {
			if at.stage == stageDDL && slices.Contains(l.Truncates[table], at.ts) {
				some = true
				if !yield(table) {
					return
				}
			}
		}
		for table := range all {
			if !some && !yield(table) {
				return
			}
		}
	}
}

// stageDDL is the stage of schema changes in the sink ledger.
const stageDDL = 2

func latest(a, b position) position {
	if a.compare(b) < 0 {
		return b
	}
	return a
}

// complete checks that every expected barrier was written and that the cluster recorded it as written.
func complete(r *Report, feed string, barriers []Barrier, written map[position]bool, skipped map[string]bool, log *ExpectedBarriers) {
	recorded := map[uint64]Barrier{}
	for _, e := range barriers {
		recorded[e.TS] = e
		if skipped[syncPointKey(e.TS)] && e.Result == "skipped" {
			continue
		}
		writtenInOrder(r, feed, e)
	}
	writtenAt := map[uint64]bool{}
	for at := range written {
		writtenAt[at.ts] = true
	}
	due := map[uint64]string{}
	for ts := (log.From/log.Every + 1) * log.Every; ts < log.To; ts += log.Every {
		due[ts] = "sync point"
	}
	for _, list := range log.Truncates {
		for _, ts := range list {
			due[ts] = "truncate"
		}
	}
	for _, ts := range slices.Sorted(maps.Keys(due)) {
		r.Looked++
		if !writtenAt[ts] && (due[ts] != "sync point" || !skipped[syncPointKey(ts)]) {
			r.violate("%s: the %s at %d was never written", feed, due[ts], ts)
		}
		if _, known := recorded[ts]; !known {
			r.violate("%s: the cluster lists no finished %s at %d", feed, due[ts], ts)
		}
	}
	r.figure("events due", int64(len(due)))
}

// writtenInOrder checks the cluster's record of one barrier.
func writtenInOrder(r *Report, feed string, e Barrier) {
	if e.Result != "written" {
		r.violate("%s: the barrier at %d ended as %s", feed, e.TS, e.Result)
	}
	if e.Opened > e.Granted || e.Granted > e.Written || e.Written > e.Ended {
		r.violate("%s: the barrier at %d was opened at entry %d, granted at %d, written at %d and finished at %d",
			feed, e.TS, e.Opened, e.Granted, e.Written, e.Ended)
	}
}

// overlaps counts the barriers that overlapped a move, split or merge, which is the race under test.
func overlaps(r *Report, barriers []Barrier, operators []Operator) {
	var during, again int64
	for _, e := range barriers {
		if slices.ContainsFunc(operators, func(o Operator) bool {
			return o.Kind != "add" && o.Since <= e.Ended && (o.Ended == 0 || o.Ended >= e.Opened)
		}) {
			during++
		}
		if e.Permissions > 1 {
			again++
		}
	}
	r.figure("events that overlapped an operator", during)
	r.figure("events whose permission was given again", again)
}

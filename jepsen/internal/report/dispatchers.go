package report

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// This file builds the dispatchers' rows of the timeline. A row shows, for one dispatcher, who could write its keys according
// to the agents, whom the cluster had placed it on, and the sink calls and operators in between.
//
// A long run has far more sink calls than a screen has pixels, and the page must stay small. Two things reduce the data:
//
//   - A list of bars is a flat list of numbers with a fixed count per bar, not a list of objects. page.js reads each list with
//     that stride.
//   - Consecutive calls of one node are merged into one bar, except in the detail windows around a violation.
//
// In all lists, from and to are timeline times (see timelineBuilder.at), node is an index into timeline.Nodes, and epoch is the
// epoch without its generation.

// dispatcherRow is the timeline row of one dispatcher.
type dispatcherRow struct {
	ID    uint64 `json:"id"`
	Table string `json:"table"`
	// Owners has (from, to, node, epoch) for each interval in which an agent could write, according to its ledger.
	Owners []int64 `json:"owners"`
	// Placed has (from, to, node, epoch) for each placement in the cluster's history.
	Placed []int64 `json:"placed,omitempty"`
	// Calls has (from, to, node, count) for each group of merged sink calls.
	Calls []int64 `json:"calls"`
	// Odd has (from, to, node, outcome) for each call that the sink did not accept. outcome is an index into failureOutcomes.
	Odd []int64 `json:"odd,omitempty"`
	// Overlaps has (from, to) for each interval in which two owners could write.
	Overlaps []int64 `json:"overlaps,omitempty"`
	// Operators has (from, to, id) for each operator. Kinds has the kind and result of each, in the same order.
	Operators []int64  `json:"operators,omitempty"`
	Kinds     []string `json:"kinds,omitempty"`
}

// maxCallBars limits the bars for sink calls on a page.
const maxCallBars = 60_000

// dispatchers returns a row for each dispatcher, with those that explain a violation first.
func (tb *timelineBuilder) dispatchers() []dispatcherRow {
	rows := map[uint64]*dispatcherRow{}
	row := func(id uint64, table string) *dispatcherRow {
		if rows[id] == nil {
			rows[id] = &dispatcherRow{ID: id, Owners: []int64{}, Calls: []int64{}}
		}
		if rows[id].Table == "" {
			rows[id].Table = table
		}
		return rows[id]
	}
	intervals := checker.OwnershipIntervals(tb.run.Agents, tb.run.Setting.Lives)
	for _, t := range intervals {
		r := row(t.Dispatcher, t.Table)
		r.Owners = append(r.Owners, tb.at(t.From), tb.at(t.To), tb.node(t.Node), int64(t.Epoch.Sequence()))
	}
	for _, p := range overlaps(intervals) {
		for _, id := range slices.Compact([]uint64{p.before.Dispatcher, p.next.Dispatcher}) {
			rows[id].Overlaps = append(rows[id].Overlaps, tb.at(p.next.From), tb.at(p.before.To))
		}
	}
	for _, p := range tb.run.Tenancies {
		if p.Node != "" {
			r := row(p.Dispatcher, p.Table)
			epoch := int64(evidence.Epoch(p.Epoch).Sequence())
			r.Placed = append(r.Placed, tb.at(p.Began), tb.at(orEnd(p.Ended, tb.run.End)), tb.node(p.Node), epoch)
		}
	}
	commits := newCommitTimes(tb.run)
	for _, o := range tb.run.Operators {
		if from := commits.at(o.Since); from != 0 {
			r := row(o.Dispatcher, "")
			r.Operators = append(r.Operators, tb.at(from), tb.at(orEnd(commits.at(o.Ended), tb.run.End)), int64(o.ID))
			r.Kinds = append(r.Kinds, o.Kind+" "+o.Result)
		}
	}
	tb.addCalls(rows)
	return slices.SortedFunc(deref(maps.Values(rows)), func(a, b dispatcherRow) int {
		return cmp.Or(cmp.Compare(tb.priority(&b), tb.priority(&a)), cmp.Compare(a.ID, b.ID))
	})
}

// priority ranks dispatchers with overlapping owners highest, then those named in a violation.
func (tb *timelineBuilder) priority(r *dispatcherRow) int {
	switch {
	case len(r.Overlaps) > 0:
		return 2
	case slices.Contains(tb.named, r.ID):
		return 1
	}
	return 0
}

func deref(rows func(func(*dispatcherRow) bool)) func(func(dispatcherRow) bool) {
	return func(yield func(dispatcherRow) bool) {
		for r := range rows {
			if !yield(*r) {
				return
			}
		}
	}
}

// orEnd returns at, or end if at is 0, which marks an interval that was still open at the end of the run.
func orEnd(at, end int64) int64 {
	if at == 0 {
		return end
	}
	return at
}

// overlap is two owners of the same keys, where the later one began before the earlier one had ended.
type overlap struct{ before, next *checker.OwnershipInterval }

// overlaps finds all overlaps among intervals that are sorted by epoch.
func overlaps(intervals []*checker.OwnershipInterval) []overlap {
	var list []overlap
	type place struct{ sink, table string }
	tables := map[place][]*checker.OwnershipInterval{}
	for _, t := range intervals {
		at := place{t.Sink, t.Table}
		for _, before := range tables[at] {
			if t.From <= before.To && before.Span.Overlaps(t.Span) {
				list = append(list, overlap{before, t})
			}
		}
		tables[at] = append(tables[at], t)
	}
	return list
}

// addCalls fills in Calls and Odd of all rows. It first merges calls that are at most 1 ms apart, and doubles that distance
// until the bars fit in maxCallBars.
func (tb *timelineBuilder) addCalls(rows map[uint64]*dispatcherRow) {
	order := make([]*evidence.Call, len(tb.run.Agents.Calls))
	for i := range order {
		order[i] = &tb.run.Agents.Calls[i]
	}
	slices.SortFunc(order, func(a, b *evidence.Call) int {
		return cmp.Or(cmp.Compare(a.Dispatcher, b.Dispatcher), cmp.Compare(a.Begun, b.Begun))
	})
	for distance := int64(1_000_000); ; distance *= 2 {
		for _, r := range rows {
			r.Calls, r.Odd = r.Calls[:0], r.Odd[:0]
		}
		n := 0
		for _, c := range order {
			if r := rows[c.Dispatcher]; r != nil { // a dispatcher whose calls were all denied may have no row
				n += tb.addCall(r, c, distance/1000)
			}
		}
		if n <= maxCallBars || distance > tb.run.End-tb.run.Begin {
			return
		}
	}
}

// addCall adds a call to a row, and returns the number of bars that this added to Calls. The call extends the last bar if that
// is of the same node and ended at most distance microseconds earlier.
func (tb *timelineBuilder) addCall(r *dispatcherRow, c *evidence.Call, distance int64) int {
	from, to, node := tb.at(c.Begun), tb.at(max(c.Begun, c.Returned)), tb.node(c.Node)
	outcome := slices.Index(failureOutcomes(), outcomeOf(c))
	if outcome >= 0 {
		r.Odd = append(r.Odd, from, to, node, int64(outcome))
	}
	inDetail := slices.ContainsFunc(tb.detail, func(s span) bool { return s.holds(c.Begun) })
	if !inDetail && len(r.Calls) > 0 {
		const toField, nodeField, countField, barSize = 1, 2, 3, 4
		last := r.Calls[len(r.Calls)-barSize:]
		if last[nodeField] == node && from-last[toField] <= distance {
			last[toField] = max(last[toField], to)
			last[countField]++
			return 0
		}
	}
	r.Calls = append(r.Calls, from, to, node, 1)
	return 1
}

// failureOutcomes lists the outcomes of calls that the timeline highlights. page.js depends on their order.
func failureOutcomes() []string { return []string{"fenced", "failed", "unfinished"} }

func outcomeOf(c *evidence.Call) string {
	switch {
	case c.Unfinished():
		return "unfinished"
	case c.Outcome == "accepted" || c.Outcome == "fenced":
		return c.Outcome
	default:
		return "failed"
	}
}

// closestHandover finds the shortest gap between two owners of a dispatcher on different nodes. A run without violations
// bookmarks it, as the moment at which the run came closest to one.
func (tb *timelineBuilder) closestHandover() (mark, bool) {
	last := map[uint64]*checker.OwnershipInterval{}
	var found *checker.OwnershipInterval
	least := int64(0)
	for _, t := range checker.OwnershipIntervals(tb.run.Agents, tb.run.Setting.Lives) {
		if b := last[t.Dispatcher]; b != nil && b.Table == t.Table && b.Node != t.Node {
			if gap := t.From - b.To; gap > 0 && (found == nil || gap < least) {
				found, least = t, gap
			}
		}
		last[t.Dispatcher] = t
	}
	if found == nil {
		return mark{}, false
	}
	return mark{At: tb.at(found.From), Text: "closest handover: " + duration(least) + " between two owners of " + found.Table}, true
}

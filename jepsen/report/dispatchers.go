package report

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weir-project/weir/jepsen/checker"
	"github.com/weir-project/weir/jepsen/evidence"
)

// dispatcherRow is a dispatcher's timeline row: its writers, placements and operators.
type dispatcherRow struct {
	ID    uint64 `json:"id"`
	Table string `json:"table"`
	// Owners holds (from, to, node, epoch) tuples from the agent ledgers.
	Owners []int64 `json:"owners"`
	// Placed holds the same tuples from the cluster's placement history.
	Placed []int64 `json:"placed,omitempty"`
	// Calls has rows of from, to, node, number of calls to the sink.
	Calls []int64 `json:"calls"`
	// Odd has rows of from, to, node, place in [oddOutcomes]: calls that the sink did not accept.
	Odd []int64 `json:"odd,omitempty"`
	// Overlaps has rows of from, to: two owners could write.
	Overlaps []int64 `json:"overlaps,omitempty"`
	// Operators has rows of from, to, id.
	Operators []int64  `json:"operators,omitempty"`
	Kinds     []string `json:"kinds,omitempty"`
}

// maxCallRows limits the call rows of a page. Beyond it, adjacent calls are coalesced.
const maxCallRows = 60_000

func (d *drawer) dispatchers() []dispatcherRow {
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
	tenures := checker.Tenures(d.run.Agents, d.run.Setting.Lives)
	for _, t := range tenures {
		r := row(t.Dispatcher, t.Table)
		r.Owners = append(r.Owners, d.at(t.From), d.at(t.To), d.node(t.Node), int64(t.Epoch.Sequence()))
	}
	for _, p := range overlaps(tenures) {
		for _, id := range slices.Compact([]uint64{p.before.Dispatcher, p.next.Dispatcher}) {
			rows[id].Overlaps = append(rows[id].Overlaps, d.at(p.next.From), d.at(p.before.To))
		}
	}
	for _, p := range d.run.Tenancies {
		if p.Node != "" {
			r := row(p.Dispatcher, p.Table)
			r.Placed = append(r.Placed, d.at(p.Began), d.at(orEnd(p.Ended, d.run.End)), d.node(p.Node), int64(evidence.Epoch(p.Epoch).Sequence()))
		}
	}
	entries := newEntries(d.run)
	for _, o := range d.run.Operators {
		if from := entries.at(o.Since); from != 0 {
			r := row(o.Dispatcher, "")
			r.Operators = append(r.Operators, d.at(from), d.at(orEnd(entries.at(o.Ended), d.run.End)), int64(o.ID))
			r.Kinds = append(r.Kinds, o.Kind+" "+o.Result)
		}
	}
	d.calls(rows)
	return slices.SortedFunc(deref(maps.Values(rows)), func(a, b dispatcherRow) int {
		return cmp.Or(cmp.Compare(d.interest(&b), d.interest(&a)), cmp.Compare(a.ID, b.ID))
	})
}

// interest ranks dispatchers with overlapping owners highest, then those named in a violation.
func (d *drawer) interest(r *dispatcherRow) int {
	switch {
	case len(r.Overlaps) > 0:
		return 2
	case slices.Contains(d.named, r.ID):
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

func orEnd(at, end int64) int64 {
	if at == 0 {
		return end
	}
	return at
}

// pair is two owners of one range, of whom the later one began before the other had ended.
type pair struct{ before, next *checker.Tenure }

func overlaps(tenures []*checker.Tenure) []pair {
	var list []pair
	type place struct{ sink, table string }
	tables := map[place][]*checker.Tenure{}
	for _, t := range tenures {
		at := place{t.Sink, t.Table}
		for _, before := range tables[at] {
			if t.From <= before.To && before.Span.Overlaps(t.Span) {
				list = append(list, pair{before, t})
			}
		}
		tables[at] = append(tables[at], t)
	}
	return list
}

// calls adds the sink calls, doubling the coalescing distance until they fit in maxCallRows.
func (d *drawer) calls(rows map[uint64]*dispatcherRow) {
	order := make([]*evidence.Call, len(d.run.Agents.Calls))
	for i := range order {
		order[i] = &d.run.Agents.Calls[i]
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
				n += d.call(r, c, distance/1000)
			}
		}
		if n <= maxCallRows || distance > d.run.End-d.run.Begin {
			return
		}
	}
}

// call adds one call; it returns how many rows that took.
func (d *drawer) call(r *dispatcherRow, c *evidence.Call, distance int64) int {
	from, to, node := d.at(c.Begun), d.at(max(c.Begun, c.Returned)), d.node(c.Node)
	odd := slices.Index(oddOutcomes(), outcomeOf(c))
	if odd >= 0 {
		r.Odd = append(r.Odd, from, to, node, int64(odd))
	}
	sharp := slices.ContainsFunc(d.sharp, func(s span) bool { return s.holds(c.Begun) })
	if n := len(r.Calls); !sharp && n > 0 && r.Calls[n-2] == node && from-r.Calls[n-3] <= distance {
		r.Calls[n-3] = max(r.Calls[n-3], to)
		r.Calls[n-1]++
		return 0
	}
	r.Calls = append(r.Calls, from, to, node, 1)
	return 1
}

// oddOutcomes lists the highlighted call outcomes. page.js depends on their order.
func oddOutcomes() []string { return []string{"fenced", "failed", "unfinished"} }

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

// narrowest finds where two owners came closest without overlapping.
func (d *drawer) narrowest() (mark, bool) {
	last := map[uint64]*checker.Tenure{}
	var found *checker.Tenure
	least := int64(0)
	for _, t := range checker.Tenures(d.run.Agents, d.run.Setting.Lives) {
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
	return mark{At: d.at(found.From), Text: "closest handover: " + duration(least) + " between two owners of " + found.Table}, true
}

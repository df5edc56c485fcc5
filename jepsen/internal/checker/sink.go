package checker

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// written is the latest accepted entry of a span.
type written struct {
	span    evidence.Span
	epoch   evidence.Epoch
	claim   uint64
	ts      uint64
	stage   int64
	at      int64
	session string
}

// SinkOrderName is the name of the check [SinkOrder].
const SinkOrderName = "tokens at the sink never go back"

// SinkOrder checks the sink ledger: fencing tokens never decrease on overlapping ranges, each epoch has one writer, and a
// range's resume position never decreases.
func SinkOrder(sink string, entries []evidence.Entry) *Report {
	r := &Report{Check: SinkOrderName}
	tables := map[string][]*written{}
	var gaps []int64
	for _, e := range entries {
		r.Looked++
		mine := (*written)(nil)
		for _, w := range tables[e.Table] {
			if w.span == e.Span {
				mine = w
			}
			if w.span.Overlaps(e.Span) {
				gaps = afterOther(r, sink, w, &e, gaps)
			}
		}
		if mine == nil {
			mine = &written{span: e.Span}
			tables[e.Table] = append(tables[e.Table], mine)
		}
		if e.Op == "ddl-known" { // a replayed barrier is logged at its old position and changes nothing
			e.TS, e.Stage = mine.ts, mine.stage
		}
		if (position{e.TS, e.Stage}).compare(position{mine.ts, mine.stage}) < 0 {
			r.violateAt(e.At, "%s, %s: entry %d goes back from position %d to %d", sink, e.Table, e.ID, mine.ts, e.TS)
		}
		*mine = written{e.Span, e.Epoch, e.Claim, e.TS, e.Stage, e.At, e.Session}
	}
	recordDistribution(r, "gap ns between owners at the sink", gaps)
	return r
}

// afterOther checks entry e against w, the latest entry of a span that overlaps it. If e is the first write of a newer owner,
// it appends the time between the two to gaps.
func afterOther(r *Report, sink string, w *written, e *evidence.Entry, gaps []int64) []int64 {
	switch {
	case e.Epoch < w.epoch || (e.Epoch == w.epoch && e.Claim < w.claim):
		r.violateAt(e.At, "%s, %s: entry %d of token (%v, %d) was accepted after one of (%v, %d)",
			sink, e.Table, e.ID, e.Epoch, e.Claim, w.epoch, w.claim)
	case e.Epoch == w.epoch && e.Session != w.session:
		r.violateAt(e.At, "%s, %s: epoch %v was used by %s and by %s", sink, e.Table, e.Epoch, w.session, e.Session)
	case e.Epoch > w.epoch:
		gap := e.At - w.at
		if gap <= 0 {
			r.violateAt(e.At, "%s, %s: epoch %v wrote %v before the last write of epoch %v", sink, e.Table, e.Epoch, time.Duration(-gap), w.epoch)
		}
		return append(gaps, gap)
	}
	return gaps
}

// Delivery checks exactly-once delivery by comparing the change counts of the sink and the log.
func Delivery(sink string, entries []evidence.Entry, want *changelog.Replica) *Report {
	r := &Report{Check: "each change is delivered once"}
	got := map[string]int64{}
	for _, e := range entries {
		if e.Op == "write" {
			got[e.Table] += e.Rows
		}
	}
	total := int64(0)
	for _, table := range slices.Sorted(maps.Keys(want.Changes)) {
		r.Looked++
		total += want.Changes[table]
		if got[table] != want.Changes[table] {
			r.violate("%s, %s: the log has %d changes, the sink accepted %d", sink, table, want.Changes[table], got[table])
		}
	}
	r.figure("changes delivered", total)
	return r
}

// AtLeastOnceDelivery checks at-least-once delivery. A merged dispatcher resumes from its slowest source and redelivers changes of the
// others. Such duplicates are only counted.
func AtLeastOnceDelivery(sink string, entries []evidence.Entry, want *changelog.Replica) *Report {
	r := &Report{Check: "each change is delivered at least once"}
	got := map[string]int64{}
	for i := range entries {
		if entries[i].Op == "write" {
			got[entries[i].Table] += entries[i].Rows
		}
	}
	again := int64(0)
	for _, table := range slices.Sorted(maps.Keys(want.Changes)) {
		r.Looked++
		again += got[table] - want.Changes[table]
		if got[table] < want.Changes[table] {
			r.violate("%s, %s: the log has %d changes, the sink accepted %d", sink, table, want.Changes[table], got[table])
		}
	}
	r.figure("changes that were delivered again", again)
	return r
}

// Widened reports whether a range was written after a smaller range inside it, as happens after a merge.
func Widened(entries []evidence.Entry) bool {
	seen := map[string][]evidence.Span{}
	for i := range entries {
		e := &entries[i]
		if slices.ContainsFunc(seen[e.Table], func(s evidence.Span) bool { return s != e.Span && e.Span.Covers(s) }) {
			return true
		}
		if !slices.Contains(seen[e.Table], e.Span) {
			seen[e.Table] = append(seen[e.Table], e.Span)
		}
	}
	return false
}

// Contents checks the rows of one table.
func Contents(sink, table string, want, got map[string]map[string]string) *Report {
	r := &Report{Check: "sink rows match the change log", Looked: len(want)}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		row, there := got[key]
		switch {
		case !there:
			r.violate("%s, %s: row %q is missing", sink, table, key)
		case !maps.Equal(row, want[key]):
			r.violate("%s, %s: row %q differs: %s", sink, table, key, difference(want[key], row))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(got)) {
		if _, wanted := want[key]; !wanted {
			r.violate("%s, %s: row %q should not be there", sink, table, key)
		}
	}
	return r
}

func difference(want, got map[string]string) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if value, there := got[name]; !there || value != want[name] {
			parts = append(parts, fmt.Sprintf("%s is %q, not %q", name, value, want[name]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(got)) {
		if _, wanted := want[name]; !wanted {
			parts = append(parts, "column "+name+" should not be there")
		}
	}
	return strings.Join(parts, ", ")
}

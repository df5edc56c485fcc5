package bubble

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// delivery tracks each range's gap-free progress in the sink's ledger.
type delivery struct {
	events     bool
	ranges     map[place][]reached
	violations []string
}

// reached is the latest row of a range. An unwritten range may start anywhere.
type reached struct {
	span  fsm.Span
	row   uint64
	known bool
}

// checkDelivery checks that each owner of a range continues where its predecessor stopped: every ts has its row, and no row is
// written that the sink's resume position already covers. events is true if schema changes replace some rows.
func checkDelivery(calls []effect, events bool) *delivery {
	d := &delivery{events: events, ranges: map[place][]reached{}}
	for i := range calls {
		switch e := &calls[i]; {
		case !e.accepted || e.place.trigger:
		case e.kind == dispatcher.CallClaim:
			d.claim(e.place)
		case e.last > 0:
			d.write(e)
		}
	}
	return d
}

// claim carves a range out of those that it overlaps, inheriting their progress.
func (d *delivery) claim(at place) {
	own := reached{span: at.span}
	var rest []reached
	whole := d.ranges[at.whole()]
	slices.SortFunc(whole, func(a, b reached) int { return compareStart(a.span, b.span) })
	covered := at.span.Start
	for _, r := range whole {
		if !r.span.Overlaps(at.span) {
			rest = append(rest, r)
			continue
		}
		if r.known && r.span.Start <= covered && (!own.known || r.row < own.row) {
			own.row, own.known = r.row, true
		}
		covered = r.span.End
		if r.span.Start < at.span.Start {
			rest = append(rest, reached{fsm.Span{Start: r.span.Start, End: at.span.Start}, r.row, r.known})
		}
		if at.span.End != "" && (r.span.End == "" || at.span.End < r.span.End) {
			rest = append(rest, reached{fsm.Span{Start: at.span.End, End: r.span.End}, r.row, r.known})
		}
	}
	d.ranges[at.whole()] = append(rest, own)
}

func compareStart(a, b fsm.Span) int {
	switch {
	case a.Start < b.Start:
		return -1
	case a.Start > b.Start:
		return 1
	default:
		return 0
	}
}

func (d *delivery) write(e *effect) {
	whole := d.ranges[e.place.whole()]
	i := slices.IndexFunc(whole, func(r reached) bool { return r.span == e.place.span })
	if i < 0 {
		return // a stale owner's write, which checkLedger reports
	}
	if next := d.next(e.place, whole[i].row); whole[i].known && e.first > next {
		d.violations = append(d.violations,
			fmt.Sprintf("rows from %d to %d never reached %+v: %s resumes at %d", next, e.first-1, e.place, e.node, e.first))
	}
	if !e.stored.Less(fsm.At(e.first)) {
		d.violations = append(d.violations,
			fmt.Sprintf("%s repeats rows from %d on, although %+v has all rows up to %v", e.node, e.first, e.place, e.stored))
	}
	whole[i].row, whole[i].known = max(whole[i].row, e.last), true
}

// next is the ts of the row after one.
func (d *delivery) next(at place, row uint64) uint64 {
	for ts := row + 1; ; ts++ {
		change, found := changeAt(at.feed, ts)
		if !d.events || !found || !change.Concerns(at.table.Ref()) {
			return ts
		}
	}
}

// missing returns the ranges of a table that have not reached the end of the log.
func (d *delivery) missing(at place, last uint64) []string {
	var violations []string
	for _, r := range d.ranges[at.whole()] {
		if r.span.Overlaps(at.span) && r.known && r.row < last {
			violations = append(violations, fmt.Sprintf("%+v has rows up to %d in %v, and the log goes to %d", at, r.row, r.span, last))
		}
	}
	return violations
}

func TestDeliveryCheckerFindsLostAndRepeatedRows(t *testing.T) {
	at := place{feed: "f", table: dispatcher.TableName{Schema: tableSchema, Name: "f.0"}}
	left, right := at, at
	left.span.End, right.span.Start = "m", "m"
	claim := func(p place) effect { return effect{kind: dispatcher.CallClaim, place: p, accepted: true} }
	write := func(p place, first, last uint64) effect {
		return effect{kind: dispatcher.CallWrite, place: p, first: first, last: last, accepted: true}
	}
	refused := write(at, 9, 9)
	refused.accepted = false
	repeated := write(at, 3, 4)
	repeated.stored = fsm.At(3)
	good := []effect{
		claim(at), write(at, 3, 8), refused, claim(left), claim(right), write(right, 9, 12),
		write(left, 7, 29), claim(at), write(at, 13, 29), write(at, 31, 40),
	}
	d := checkDelivery(good, true)
	require.Empty(t, d.violations)
	require.Empty(t, d.missing(at, 40))
	require.Len(t, d.missing(at, 41), 1)
	require.Len(t, checkDelivery(good, false).violations, 1, "without events there is a row at 30")
	for _, bad := range [][]effect{
		{claim(at), write(at, 1, 3), write(at, 5, 6)},
		{claim(at), write(at, 1, 3), claim(at), repeated},
		{claim(at), write(at, 1, 3), claim(right), write(right, 5, 6)},
		{claim(left), write(left, 1, 3), claim(right), write(right, 1, 9), claim(at), write(at, 10, 11)},
	} {
		require.NotEmpty(t, checkDelivery(bad, true).violations, fmt.Sprint(bad))
	}
}

package bubble

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// tableSchema is that of every table.
const tableSchema = "public"

// barrierHistory summarizes the barriers in the sink's ledger.
type barrierHistory struct {
	written    map[string]map[fsm.Position]int // how often each took effect, by changefeed
	known      int                             // repeated writes that the sink deduplicated
	violations []string

	events   map[string][]*dispatcher.DDL // in the order of their effects
	progress map[place]spanProgress
}

// spanProgress is the progress of one place.
type spanProgress struct {
	start fsm.Position // of the newest claim
	row   uint64       // the newest row
}

// checkBarriers checks that barriers take effect once, in log order, and in order with their tables' rows. late identifies
// tables added by users: one added during a barrier's write starts after the barrier and does not participate.
func checkBarriers(calls []effect, late func(dispatcher.TableName) bool) *barrierHistory {
	h := &barrierHistory{
		written: map[string]map[fsm.Position]int{}, events: map[string][]*dispatcher.DDL{}, progress: map[place]spanProgress{},
	}
	for i := range calls {
		e := &calls[i]
		at := h.progress[e.place]
		switch {
		case !e.accepted:
			continue
		case e.kind == dispatcher.CallClaim:
			at.start = e.start
		case e.kind == dispatcher.CallBarrier && e.known:
			h.known++
		case e.kind == dispatcher.CallBarrier:
			h.event(e, late)
		case e.last > 0:
			h.rows(e)
			at.row = max(at.row, e.last)
		}
		h.progress[e.place] = at
	}
	return h
}

// event checks a barrier that took effect.
func (h *barrierHistory) event(e *effect, late func(dispatcher.TableName) bool) {
	feed, key := e.place.feed, e.event.Key.Position
	if n := len(h.events[feed]); n > 0 && !h.events[feed][n-1].Key.Position.Less(key) {
		h.violations = append(h.violations,
			fmt.Sprintf("%s: the barrier at %v took effect after that at %v", feed, key, h.events[feed][n-1].Key.Position))
	}
	h.events[feed] = append(h.events[feed], &e.event)
	if h.written[feed] == nil {
		h.written[feed] = map[fsm.Position]int{}
	}
	h.written[feed][key]++
	for at, progress := range h.progress {
		switch {
		case at.feed != feed || !concerns(feed, &e.event, at.table), progress.row <= key.TS:
		case late(at.table) && !progress.start.Less(key):
		default:
			h.violations = append(h.violations, fmt.Sprintf("the barrier at %v took effect when %+v had rows up to %d", key, at, progress.row))
		}
	}
}

// rows checks that no written row precedes a barrier that already took effect.
func (h *barrierHistory) rows(e *effect) {
	for _, ddl := range h.events[e.place.feed] {
		if concerns(e.place.feed, ddl, e.place.table) && e.first <= ddl.Key.Position.TS {
			h.violations = append(h.violations, fmt.Sprintf("%+v has rows from %d on, behind the barrier at %v", e, e.first, ddl.Key.Position))
		}
	}
}

// concerns reports whether the barrier affects a table, according to the log.
func concerns(feed string, ddl *dispatcher.DDL, table dispatcher.TableName) bool {
	if ddl.Key.Position.Stage == fsm.StageSyncPoint {
		return true
	}
	change, _ := changeAt(feed, ddl.Key.Position.TS)
	return change.Kind != schema.KindCreate && change.Concerns(table.Ref())
}

// missing lists a changefeed's barriers up to a ts that are unexpected or did not take effect exactly once.
func (h *barrierHistory) missing(feed string, last uint64) []string {
	var violations []string
	want := map[fsm.Position]bool{}
	for _, key := range eventsUpTo(feed, last) {
		want[key] = true
		if n := h.written[feed][key]; n != 1 {
			violations = append(violations, fmt.Sprintf("%s: the barrier at %v took effect %d times", feed, key, n))
		}
	}
	for key := range h.written[feed] {
		if !want[key] {
			violations = append(violations, fmt.Sprintf("%s: there is no barrier at %v", feed, key))
		}
	}
	return violations
}

// The checker detects barrier violations.
func TestBarrierCheckerFindsViolations(t *testing.T) {
	table := dispatcher.TableName{Schema: tableSchema, Name: "f.0"}
	span := place{feed: "f", table: table}
	write := func(first, last uint64) effect {
		return effect{kind: dispatcher.CallWrite, place: span, first: first, last: last, accepted: true}
	}
	event := func(ts uint64, stage fsm.Stage) effect {
		ddl := dispatcher.DDL{Key: dispatcher.DDLKey{Changefeed: "f", Position: fsm.Position{TS: ts, Stage: stage}}}
		return effect{kind: dispatcher.CallBarrier, place: place{feed: "f", trigger: true}, event: ddl, accepted: true}
	}
	claim := effect{kind: dispatcher.CallClaim, place: span, start: fsm.At(30), accepted: true}
	never, always := func(dispatcher.TableName) bool { return false }, func(dispatcher.TableName) bool { return true }
	other := write(31, 40)
	other.place.feed = "g"

	good := []effect{other, write(1, 29), event(30, fsm.StageDDL), write(31, 45), event(45, fsm.StageSyncPoint), write(46, 50)}
	h := checkBarriers(good, never)
	require.Empty(t, h.violations)
	require.Empty(t, h.missing("f", 46))
	require.Len(t, h.missing("f", 60), 1)
	require.Len(t, h.missing("f", 30), 1)
	require.Empty(t, checkBarriers([]effect{claim, write(31, 40), event(30, fsm.StageDDL)}, always).violations)
	for _, bad := range [][]effect{
		{write(1, 31), event(30, fsm.StageDDL)},
		{event(30, fsm.StageDDL), write(30, 31)},
		{event(45, fsm.StageSyncPoint), event(30, fsm.StageDDL)},
		{event(30, fsm.StageDDL), event(30, fsm.StageDDL)},
		{claim, write(31, 40), event(30, fsm.StageDDL)},
	} {
		require.NotEmpty(t, checkBarriers(bad, never).violations, fmt.Sprint(bad))
	}
}

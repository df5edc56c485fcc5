package sqlfence

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The horizon rests on assumptions about producers that no inspection can prove, such as that each draws its id in the transaction that
// inserts it. Whatever breaks them, the effect is the same: a row appears with an id that was missing when the horizon passed it. So a
// process notes those gaps before it lets any shard pass them, and looks into them again later. Unlike a count of rows, this names the
// events, deletions cannot hide them, and ids without gaps leave nothing to do.
//
// Invariant: no row was in a gap at some time after its ids had settled, so any row that is found there later is late.

// ErrCursorSkipped means that events have appeared below the horizon.
var ErrCursorSkipped = errors.New("SHARD_CURSOR_SKIPPED")

const (
	// scanLimit is the most rows that a statement reads, so that a start does not scan the whole table. The highest ids are read.
	scanLimit = 100_000
	// maxGaps bounds the memory, and the work of a review. The highest are kept.
	maxGaps = 5_000
	// gapsAtOnce is the most gaps that a statement names.
	gapsAtOnce = 100
	// longestReviewPause bounds the time in which a late event is not yet reported, and would be forgotten with the process.
	longestReviewPause = time.Minute
	// rangesNamed is the most ranges that a message lists.
	rangesNamed = 10
)

// Range is the ids from Low to High, both included.
type Range struct{ Low, High int64 }

// String returns the range as a message shows it.
func (r Range) String() string {
	if r.Low == r.High {
		return strconv.FormatInt(r.Low, 10)
	}
	return fmt.Sprintf("%d to %d", r.Low, r.High)
}

// without returns what remains of the range. The runs are in order, and do not overlap.
func (r Range) without(runs []Range) (rest []Range) {
	first, _ := slices.BinarySearchFunc(runs, r.Low, func(run Range, low int64) int { return cmp.Compare(run.High, low) })
	for _, run := range runs[first:] {
		if run.Low > r.High {
			break
		}
		if run.Low > r.Low {
			rest = append(rest, Range{r.Low, run.Low - 1})
		}
		if run.High >= r.High {
			return rest
		}
		r.Low = run.High + 1
	}
	return append(rest, r)
}

// gap is reviewed at pauses that grow with its age, which is counted from its first review.
type gap struct {
	Range

	since, due time.Time
}

// gaps is guarded by the lock of its Horizons.
type gaps struct {
	// era changes when the gaps are forgotten, which voids the result of any statement that is under way.
	era     uint64
	scanned int64 // the highest id whose gaps are known
	// floor is the lowest id that a row may have. It stands for all gaps below it, and for the old events that were deleted.
	floor int64
	list  []gap // in order
}

func (h *Horizons) endScan(era uint64, scanned Range, runs []Range) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := &h.gaps
	scanned.Low = max(scanned.Low, g.scanned+1) // another shard may have been faster
	if era != g.era || scanned.Low > scanned.High {
		return
	}
	for _, missing := range scanned.without(runs) {
		g.list = append(g.list, gap{Range: missing})
	}
	g.scanned, g.list = scanned.High, g.list[max(0, len(g.list)-maxGaps):]
}

func (h *Horizons) beginReview(now time.Time) (due []Range, scanned int64, era uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := &h.gaps
	if g.floor > 1 {
		due = append(due, Range{1, g.floor - 1})
	}
	for i := range g.list {
		if next := &g.list[i]; !now.Before(next.due) {
			next.since = cmp.Or(next.since, now)
			next.due = now.Add(min(now.Sub(next.since)/2, longestReviewPause))
			due = append(due, Range{max(next.Low, g.floor), next.High})
		}
	}
	return due, g.scanned, g.era
}

// endReview reports whether the review still counts.
func (h *Horizons) endReview(era uint64, lowest int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := &h.gaps
	if era != g.era {
		return false
	}
	g.floor = max(g.floor, lowest)
	g.list = slices.DeleteFunc(g.list, func(next gap) bool { return next.High < g.floor })
	return true
}

// Reported takes the result of a review, and keeps later ones from finding the same events.
func (h *Horizons) Reported(late []Range) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := &h.gaps
	var rest []gap
	if late[0].Low < g.floor {
		g.list = slices.Insert(g.list, 0, gap{Range: Range{late[0].Low, g.floor - 1}})
		g.floor = late[0].Low
	}
	for _, next := range g.list {
		for _, next.Range = range next.without(late) {
			rest = append(rest, next)
		}
	}
	g.list = rest
}

// Review returns the ids that have appeared in gaps, in order.
func (s *Source) Review(ctx context.Context, conn *sql.Conn, h *Horizons, now time.Time) (late []Range, err error) {
	due, scanned, era := h.beginReview(now)
	for part := range slices.Chunk(due, gapsAtOnce) {
		runs, _, err := s.runs(ctx, conn, part)
		if err != nil {
			return nil, err
		}
		late = append(late, runs...)
	}
	var lowest int64
	if err := conn.QueryRowContext(ctx, s.expand(eventsLowest, nil)).Scan(&lowest); err != nil {
		return nil, err
	}
	if !h.endReview(era, min(cmp.Or(lowest, math.MaxInt64), scanned+1)) {
		return nil, nil
	}
	return late, nil
}

// runs returns the ranges of consecutive ids that exist within others, in order. Unless it is complete, it lacks the lowest.
func (s *Source) runs(ctx context.Context, conn *sql.Conn, within []Range) (runs []Range, complete bool, err error) {
	var args []any
	bound := func(id int64) string {
		if s.owner.Dialect != PostgreSQL {
			return strconv.FormatInt(id, 10)
		}
		args = append(args, id) // pgx would prepare and keep a statement for each text
		return fmt.Sprintf("$%d::bigint", len(args))
	}
	conditions := make([]string, len(within))
	for i, r := range within {
		conditions[i] = s.expand(eventsInRange, values{"low": bound(r.Low), "high": bound(r.High)})
	}
	type counted struct {
		Range

		rows int
	}
	statement := s.expand(eventsRuns, values{"ranges": strings.Join(conditions, " OR "), "limit": strconv.Itoa(scanLimit)})
	found, err := query(ctx, conn, statement, func(c *counted) []any { return []any{&c.Low, &c.High, &c.rows} }, args...)
	var rows int
	for _, c := range found {
		runs, rows = append(runs, c.Range), rows+c.rows
	}
	return runs, rows < scanLimit, err
}

// Skipped returns the error for the result of a review.
func (s *Source) Skipped(late []Range) error {
	var named []string
	for _, r := range late[:min(len(late), rangesNamed)] {
		named = append(named, r.String())
	}
	if len(late) > rangesNamed {
		named = append(named, fmt.Sprintf("and more up to %d, which the worker's log lists", late[len(late)-1].High))
	}
	return fmt.Errorf("%w: events have appeared in %q after higher ids had settled, so the cursors of any shard may have skipped them; "+
		"their ids are %s. Other parked shards may list more, and if the ids have started again, any row may be new. Insert the events that "+
		"were not handled again, with new ids. Make each producer draw its id in the transaction that inserts the event, and then run "+
		"`weir group resume %s --failed`",
		ErrCursorSkipped, s.events.Table, strings.Join(named, ", "), s.owner.Group)
}

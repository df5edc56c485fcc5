package dev

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/fsm"
)

// The demo checks that two owners never write the same keys at the same time. Its evidence is the sink's ledger, which has
// a row for each accepted write, with the writer's epoch, its key range and a timestamp. All agents run on one machine, so
// the timestamps come from one clock.
//
// Splits and merges change the ranges, so findHandovers first divides each table at the bounds of all writes. For each of
// the resulting subranges, it finds the first and last write of every epoch. The gap from one epoch's last write to the
// next epoch's first must be positive.

// Handover is a change of owner of one range as the sink saw it.
type Handover struct {
	Table, Keys string
	// From and To are consecutive epochs that wrote the range. Before and After are their sessions.
	From, To      uint64
	Before, After string
	// Gap is the time from the last accepted write under From to the first under To, on one clock. A gap that is not
	// positive means that the owners overlapped.
	Gap time.Duration
}

// String describes the handover.
func (h Handover) String() string {
	return fmt.Sprintf("%s: %s %s from %s (epoch %s) to %s (epoch %s)",
		h.Gap.Round(time.Microsecond), h.Table, h.Keys, nodeOf(h.Before), show.Token(h.From), nodeOf(h.After), show.Token(h.To))
}

// nodeOf is the node of a session, NODE/INCARNATION.
func nodeOf(session string) string {
	node, _, _ := strings.Cut(session, "/")
	return node
}

// Evidence summarizes the sink's ledger.
type Evidence struct {
	// Batches and Rows count accepted writes.
	Batches, Rows int
	Handovers     []Handover
	// Backwards counts accepted writes under an epoch below one that had written the same range before.
	Backwards int
}

// Smallest is the handover with the smallest gap; ok is false if there was none.
func (e *Evidence) Smallest() (h Handover, ok bool) {
	if len(e.Handovers) == 0 {
		return Handover{}, false
	}
	return slices.MinFunc(e.Handovers, func(a, b Handover) int { return cmp.Compare(a.Gap, b.Gap) }), true
}

// write is a line of the sink's ledger.
type write struct {
	op, table, start, end string
	epoch                 uint64
	session               string
	boot                  int64
	rows                  int
	resume                fsm.Position
}

// readLedger reads the ledger that the sink keeps in the same transactions as the rows.
func readLedger(ctx context.Context, db *sql.DB) (all []write, err error) {
	const query = "SELECT op, table_name, start_key, coalesce(end_key, x''), epoch, session, boot_ns, row_count, resume_ts, " +
		"resume_stage FROM " + sqlite.LedgerTable + " ORDER BY id"
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return nil, fmt.Errorf("read the sink's ledger: %w", err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var w write
		var start, end []byte
		var ts string
		if err := rows.Scan(&w.op, &w.table, &start, &end, &w.epoch, &w.session, &w.boot, &w.rows, &ts, &w.resume.Stage); err != nil {
			return nil, fmt.Errorf("read the sink's ledger: %w", err)
		}
		w.resume.TS, err = strconv.ParseUint(ts, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("read the sink's ledger: position %q: %w", ts, err)
		}
		w.start, w.end = string(start), string(end)
		all = append(all, w)
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("read the sink's ledger: %w", err)
	}
	return all, nil
}

// ownershipInterval is the interval in which one epoch wrote one range.
type ownershipInterval struct {
	epoch       uint64
	session     string
	first, last int64
}

type keyRange struct{ table, start, end string }

// subranges partitions each table's keys at the bounds of all writes, so that writes can be compared across splits and merges.
func subranges(all []write) map[string][]keyRange {
	bounds := map[string][]string{}
	for _, w := range all {
		bounds[w.table] = append(bounds[w.table], w.start)
		if w.end != "" {
			bounds[w.table] = append(bounds[w.table], w.end)
		}
	}
	parts := map[string][]keyRange{}
	for table, at := range bounds {
		slices.Sort(at)
		at = slices.Compact(at)
		for i, start := range at {
			end := ""
			if i+1 < len(at) {
				end = at[i+1]
			}
			parts[table] = append(parts[table], keyRange{table, start, end})
		}
	}
	return parts
}

// covers reports whether the write's range contains r.
func (w *write) covers(r keyRange) bool {
	return w.start <= r.start && (w.end == "" || (r.end != "" && r.end <= w.end))
}

// findHandovers finds the handovers in accepted writes, given in commit order.
func findHandovers(all []write) Evidence {
	parts := subranges(all)
	var e Evidence
	intervals := map[keyRange][]*ownershipInterval{}
	var order []keyRange
	for _, w := range all {
		e.Batches++
		e.Rows += w.rows
		for _, r := range parts[w.table] {
			if !w.covers(r) {
				continue
			}
			if intervals[r] == nil {
				order = append(order, r)
			}
			if held := intervals[r]; len(held) > 0 && w.epoch < slices.MaxFunc(held, byEpoch).epoch {
				e.Backwards++
			}
			intervals[r] = addWrite(intervals[r], w)
		}
	}
	for _, r := range order {
		held := intervals[r]
		slices.SortFunc(held, byEpoch)
		keys := show.Keys(&weirv1.Span{Start: []byte(r.start), End: []byte(r.end)})
		for i, t := range held[1:] {
			before := held[i]
			e.Handovers = append(e.Handovers, Handover{
				Table: r.table, Keys: keys, From: before.epoch, To: t.epoch, Before: before.session, After: t.session,
				Gap: time.Duration(t.first - before.last),
			})
		}
	}
	return e
}

// addWrite extends or creates the ownershipInterval of the write's epoch.
func addWrite(held []*ownershipInterval, w write) []*ownershipInterval {
	at := slices.IndexFunc(held, func(t *ownershipInterval) bool { return t.epoch == w.epoch })
	if at < 0 {
		return append(held, &ownershipInterval{epoch: w.epoch, session: w.session, first: w.boot, last: w.boot})
	}
	held[at].first, held[at].last = min(held[at].first, w.boot), max(held[at].last, w.boot)
	return held
}

func byEpoch(a, b *ownershipInterval) int { return cmp.Compare(a.epoch, b.epoch) }

package replica

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// A table can be incomplete at the sink for a long time: while it is being copied, or while it is skipped after an error.
// That state must survive moves, splits and crashes, and must always agree with the table's rows. It is therefore stored at
// the sink, in the same transactions as the rows, and not in the control plane.
//
// A gap is an incomplete key range; see [dispatcher.Gap]. It goes through these steps:
//
//  1. The first claim of a copy (tracking.go) or a barrier that resets the table (migration.go) opens one over the whole
//     table.
//  2. Each page of the copy replaces the gap's cursor, in the page's transaction.
//  3. The last page deletes the gap. In a staged copy, the swap does (staging.go).
//
// A gap with a reason is not copied. Its span discards rows until a barrier resets the table.
//
// The invariant is that no stored gap crosses the bounds of an unreleased fence row. A writer therefore changes only gaps
// that its own fence row protects, and the spans of a table never wait for each other. Claims and barriers, which do move
// those bounds or replace all gaps, hold the table's lock row (see [sqltoken.LockClaims]), and split the gaps accordingly.

// GapTable holds the gaps. The first claim with TrackCopies creates it. Its rows are keyed by the source table and not by
// the replica, so that a table whose name the sink cannot use has gaps too.
const GapTable = "weir_gaps"

// gapStore reads and writes the gaps of one table of one changefeed.
type gapStore struct {
	db                  *Database
	tx                  sqltoken.Tx
	cluster, changefeed string
	table               fsm.TableRef
}

func (d *Database) gaps(tx sqltoken.Tx, spec *dispatcher.SinkSpec, table fsm.TableRef) gapStore {
	return gapStore{db: d, tx: tx, cluster: spec.Cluster, changefeed: spec.Changefeed, table: table}
}

// id returns the key of the table's rows in [GapTable]. It is a hash, because the four names and a span's start key
// together would exceed the size of an index entry.
func (s gapStore) id() string { return digest(s.cluster, s.changefeed, s.table.Schema, s.table.Name) }

func digest(parts ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%+q", parts))
	return hex.EncodeToString(sum[:16])
}

// ascii escapes text so that a database of any encoding can store it. A gap's detail may quote the very value that the
// database has rejected.
func ascii(text string) string {
	quoted := strconv.QuoteToASCII(text)
	return quoted[1 : len(quoted)-1]
}

// overlapping returns the rows that overlap span, in key order.
func (s gapStore) overlapping(ctx context.Context, span fsm.Span) (list []dispatcher.Gap, err error) {
	query := "SELECT start_key, end_key, after_key, row_count, reason, detail FROM " + GapTable +
		" WHERE id = ? AND (end_key IS NULL OR end_key > ?)"
	args := []any{s.id(), []byte(span.Start)}
	if span.End != "" {
		query += " AND start_key < ?"
		args = append(args, []byte(span.End))
	}
	err = s.db.eachRow(ctx, s.tx, query+" ORDER BY start_key", args, func(rows *sql.Rows) (err error) {
		var g dispatcher.Gap
		var start, end []byte
		if err := rows.Scan(&start, &end, &g.After, &g.Rows, &g.Reason, &g.Detail); err != nil {
			return err
		}
		for _, text := range []*string{&g.After, &g.Reason, &g.Detail} {
			*text, err = strconv.Unquote(`"` + *text + `"`)
			if err != nil {
				return fmt.Errorf("the gap at %x of table %s is damaged: %w", start, s.table, err)
			}
		}
		if err := decodeCursor(&g); err != nil {
			return fmt.Errorf("the gap at %x of table %s is damaged: %w", start, s.table, err)
		}
		g.Span = fsm.Span{Start: string(start), End: string(end)}
		list = append(list, g)
		return nil
	})
	return list, err
}

// within returns the parts of the gaps that lie inside span. It merges adjacent ones that have the same cursor and reason,
// so that one scan of the source can fill them.
func (s gapStore) within(ctx context.Context, span fsm.Span) (list []dispatcher.Gap, err error) {
	stored, err := s.overlapping(ctx, span)
	for _, g := range splitGaps(stored, span.Start, span.End) {
		if !g.Span.Overlaps(span) {
			continue
		}
		if n := len(list) - 1; n >= 0 && list[n].Span.End == g.Span.Start &&
			list[n].After == g.After && list[n].Reason == g.Reason && list[n].Detail == g.Detail && list[n].Staging == g.Staging {
			list[n].Span.End = g.Span.End
			list[n].Rows += g.Rows
		} else {
			list = append(list, g)
		}
	}
	return list, err
}

// splitGaps splits gaps at the given keys. The first part keeps the row count, so that the sum stays the same.
func splitGaps(gaps []dispatcher.Gap, keys ...string) (parts []dispatcher.Gap) {
	slices.Sort(keys)
	for _, g := range gaps {
		for _, key := range keys {
			if key != g.Span.Start && g.Span.Contains(key) {
				left := g
				left.Span.End, g.Span.Start, g.Rows = key, key, 0
				parts = append(parts, left)
			}
		}
		parts = append(parts, g)
	}
	return parts
}

// replace makes the given gaps the only ones inside span.
func (s gapStore) replace(ctx context.Context, span fsm.Span, with ...dispatcher.Gap) error {
	old, err := s.overlapping(ctx, span)
	if err != nil {
		return err
	}
	return s.replaceKnown(ctx, old, span, with)
}

// replaceKnown is replace for a caller that has read the overlapping gaps.
func (s gapStore) replaceKnown(ctx context.Context, old []dispatcher.Gap, span fsm.Span, with []dispatcher.Gap) error {
	outside := slices.DeleteFunc(splitGaps(old, span.Start, span.End), func(g dispatcher.Gap) bool { return g.Span.Overlaps(span) })
	return s.swap(ctx, old, append(outside, with...))
}

// splitAt splits the stored gaps that cross the bounds of span.
func (s gapStore) splitAt(ctx context.Context, span fsm.Span) error {
	old, err := s.overlapping(ctx, span)
	if parts := splitGaps(old, span.Start, span.End); err == nil && len(parts) > len(old) {
		return s.swap(ctx, old, parts)
	}
	return err
}

// swap deletes some gaps and inserts others. It deletes each by its primary key. In InnoDB, deleting a range would also
// lock the row after the range, which belongs to another span.
func (s gapStore) swap(ctx context.Context, remove, insert []dispatcher.Gap) error {
	id := s.id()
	for _, g := range remove {
		if err := s.db.exec(ctx, s.tx, "DELETE FROM "+GapTable+" WHERE id = ? AND start_key = ?", id, []byte(g.Span.Start)); err != nil {
			return err
		}
	}
	for _, g := range insert {
		var end any
		if g.Span.End != "" {
			end = []byte(g.Span.End)
		}
		err := s.db.exec(ctx, s.tx, "INSERT INTO "+GapTable+
			" (id, start_key, end_key, cluster, changefeed, table_name, after_key, row_count, reason, detail) "+
			"VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
			id, []byte(g.Span.Start), end, s.cluster, s.changefeed, ascii(s.table.String()), ascii(encodeCursor(&g)), int64(g.Rows),
			ascii(g.Reason), ascii(g.Detail))
		if err != nil {
			return err
		}
	}
	return nil
}

// reopen replaces all of the table's gaps with one that covers the whole table, stored in parts that match its replica's
// fence rows. The transaction must hold the replica's lock row.
func (s gapStore) reopen(ctx context.Context, replica string, whole dispatcher.Gap) error {
	var keys []string
	err := s.db.eachRow(ctx, s.tx, "SELECT start_key, end_key FROM "+sqltoken.FenceTable+" WHERE table_name = ? AND released = 0",
		[]any{replica}, func(rows *sql.Rows) error {
			var start, end []byte
			err := rows.Scan(&start, &end)
			keys = append(keys, string(start), string(end))
			return err
		})
	if err != nil {
		return err
	}
	return s.replace(ctx, fsm.WholeTable(), splitGaps([]dispatcher.Gap{whole}, keys...)...)
}

func hasReason(gaps []dispatcher.Gap, reason string) bool {
	return slices.ContainsFunc(gaps, func(g dispatcher.Gap) bool { return g.Reason == reason })
}

package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/fsm"
)

// Each transaction that respells a type (see respell.go) gets a version from the first reconciliation that sees it. A table that uses
// the type has that version once it is known to be copied after the transaction's last concurrent writer. The version stays in the
// cursor until those writers have ended, because one of them can still give a table a column of the type, with the old spelling.
//
// The catalog does not say whether a new row of pg_enum is a renamed label or an added one. The cursor therefore has the number of
// labels and their highest oid: an added label raises the one, and normally the other too.

// catalogCursor is the JSON form of [catalog.Source.Cursor].
type catalogCursor struct {
	// Horizon is a transaction id. The snapshot has seen all transactions below it. It is 0 if there has been no snapshot.
	Horizon   uint64 `json:"horizon"`
	Labels    uint64 `json:"labels,omitempty"`
	LastLabel uint64 `json:"last_label,omitempty"`
	// Version is that of the newest respelling.
	Version     uint32       `json:"version,omitempty"`
	Respellings []respelling `json:"respellings,omitempty"`
	// Seen lists the transactions from Horizon on that have written a label or a field, so that none is judged twice.
	Seen        []uint32           `json:"seen,omitempty"`
	Publication *publicationCursor `json:"publication,omitempty"`

	// isFirst is set if Horizon is from the changefeed's creation, when the labels were not counted.
	isFirst bool
}

// respelling is what one transaction has done to one type.
type respelling struct {
	Type    uint32 `json:"type"`
	XID     uint32 `json:"xid"`
	Version uint32 `json:"version"`
	// Until is above the id of each transaction that may have the old spelling. SettledAt is as in [catalog.Respelling].
	Until     uint64 `json:"until"`
	SettledAt uint64 `json:"settled_at,omitempty"`
}

// These keep the cursor below [fsm.MaxCatalogCursor]. What is left out costs at most a needless copy, or the protection of a table
// that joins just after hundreds of renames.
const maxRespellings, maxSeen = 250, 2500

// parseCatalogCursor returns the zero cursor for text that it does not understand.
func parseCatalogCursor(text string) (c catalogCursor) {
	if json.Unmarshal([]byte(text), &c) != nil {
		return catalogCursor{}
	}
	return c
}

// newItemsQuery selects the recently written labels, and the recently added or dropped fields of types that columns can have. Each has
// its type, its transaction, its oid if it is a label, and whether it was created together with the type.
func newItemsQuery(horizon uint64) string {
	return `SELECT enumtypid, e.xmin, e.oid, e.xmin = t.xmin FROM pg_enum e JOIN pg_type t ON t.oid = enumtypid WHERE ` + isNewer("e.xmin", horizon) + `
	UNION ALL SELECT t.oid, a.xmin, NULL, false
	FROM (SELECT attrelid, xmin, attisdropped FROM pg_attribute WHERE attnum > 0 AND ` + isNewer("xmin", horizon) + ` OFFSET 0) AS a
		JOIN pg_class c ON c.oid = attrelid JOIN pg_type t ON t.oid = reltype
	WHERE (attisdropped OR a.xmin = c.xmin AND NOT a.xmin = t.xmin) AND (relkind = 'c' OR EXISTS (
		SELECT FROM pg_depend WHERE refclassid = 'pg_type'::regclass AND refobjid IN (t.oid, typarray) AND deptype = 'n' OFFSET 0))`
}

// readSpellings finds the new respellings, tells the tables of all recent ones, and sets the next cursor.
func (r *catalogReader) readSpellings(ctx context.Context) error {
	totals, err := singleRow(queryPrepared(ctx, r.conn, "SELECT count(*), max(oid) FROM pg_enum"))
	if err != nil {
		return err
	}
	items, err := queryParams(ctx, r.conn, newItemsQuery(min(cmp.Or(r.cursor.Horizon, r.snapshot.oldest), r.snapshot.oldest)))
	if err != nil {
		return err
	}
	next := catalogCursor{Horizon: r.snapshot.oldest, Labels: totals.number(0), LastLabel: totals.number(1), Version: r.cursor.Version}
	next.Respellings, next.Publication = slices.Clone(r.cursor.Respellings), r.publication
	r.addRespellings(&next, items)
	for i := range next.Respellings {
		if s := &next.Respellings[i]; s.SettledAt == 0 && s.Until <= r.snapshot.oldest {
			s.SettledAt = r.snapshot.written
		}
	}
	if err := r.findUsers(ctx, next.Respellings); err != nil {
		return err
	}
	// No table can join before the watermark.
	next.Respellings = slices.DeleteFunc(next.Respellings, func(s respelling) bool { return s.SettledAt != 0 && s.SettledAt <= r.query.Watermark.TS })
	next.Respellings = next.Respellings[max(len(next.Respellings)-maxRespellings, 0):]
	text, err := json.Marshal(next)
	r.source.Cursor = string(text)
	return err
}

// addRespellings judges the rows of newItemsQuery that no earlier snapshot has seen.
func (r *catalogReader) addRespellings(next *catalogCursor, items []textRow) {
	old, widen := &r.cursor, (&transactionSnapshot{next: r.snapshot.next}).widen
	for _, item := range items {
		if xid := uint32(item.number(1)); widen(xid) >= next.Horizon && len(next.Seen) < maxSeen && !slices.Contains(next.Seen, xid) {
			next.Seen = append(next.Seen, xid)
		}
	}
	slices.Sort(next.Seen)
	items = slices.DeleteFunc(items, func(item textRow) bool {
		xid := uint32(item.number(1))
		return old.Horizon == 0 || widen(xid) < old.Horizon || slices.Contains(old.Seen, xid)
	})
	var newLabels uint64
	for _, item := range items {
		if item.number(2) != 0 {
			newLabels++
		}
	}
	allAdded := old.Labels+newLabels == next.Labels
	added := map[respelling]bool{}
	for _, item := range items {
		label, withType := item.number(2), item.at(3) == "t"
		// A label can be added and renamed between two snapshots. That needs no version if the triggers have logged it.
		renamed := (!allAdded && label <= old.LastLabel) || (!withType && (old.isFirst || r.triggersTouched))
		s := respelling{Type: uint32(item.number(0)), XID: uint32(item.number(1)), Version: old.Version + 1, Until: r.snapshot.next}
		if (label == 0 || renamed) && !added[s] {
			added[s], next.Version = true, s.Version
			next.Respellings = append(next.Respellings, s)
		}
	}
}

// usersQuery selects the relations with a column whose values contain the type $1, at any depth.
const usersQuery = `WITH RECURSIVE users (relation, type) AS (
		SELECT 0::oid, $1::oid
		UNION SELECT d.relation, d.type FROM users, LATERAL (
			SELECT CASE WHEN classid = 'pg_class'::regclass THEN objid ELSE 0 END,
				CASE WHEN classid = 'pg_class'::regclass THEN (SELECT reltype FROM pg_class WHERE oid = objid) ELSE objid END
			FROM pg_depend WHERE refclassid = 'pg_type'::regclass AND refobjid = users.type
				AND classid IN ('pg_class'::regclass, 'pg_type'::regclass) OFFSET 0
		) AS d (relation, type)
	) SELECT DISTINCT relation, `

func (r *catalogReader) findUsers(ctx context.Context, respellings []respelling) error {
	loggedAt := "(SELECT 0 WHERE $2::text IS NOT NULL)"
	if r.hasRecords() {
		loggedAt = "(SELECT max(lsn) - '0/0' FROM weir_source.changes WHERE table_id = relation AND xmin = $2::xid)"
	}
	for _, s := range respellings {
		rows, err := queryPrepared(ctx, r.conn, usersQuery+loggedAt+" FROM users",
			strconv.FormatUint(uint64(s.Type), 10), strconv.FormatUint(uint64(s.XID), 10))
		if err != nil {
			return err
		}
		for _, row := range rows {
			if t := r.source.ByID[fsm.SourceID(row.number(0))]; t != nil {
				t.Respellings = append(t.Respellings, catalog.Respelling{Version: s.Version, LoggedAt: row.number(1), SettledAt: s.SettledAt})
			}
		}
	}
	return nil
}

package postgres

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/weir-project/weir/dispatcher/internal/catalog"
)

// A schema change that bypasses the event triggers leaves two kinds of evidence in the catalog.
//
// The table's definition differs from the last logged one. That misses a rewrite that keeps the column's type, and a change that a
// later logged one has covered up.
//
// A row of pg_attribute is newer than the previous reconciliation, and its transaction has written no record to weir_source.changes.
// Harmless commands such as SET DEFAULT do that too, so it counts only if the column was dropped, or if the table has also got a new
// file. A new file alone is no evidence either, because TRUNCATE and VACUUM FULL create one. In doubt, the table is copied again.

// eventTriggersSettingVersion is the first version with the setting event_triggers, which turns them off without leaving a trace.
const eventTriggersSettingVersion = 17

// rebuiltAtQuery is a subquery for [catalog.Details.RebuiltAt]. Whatever gives a table a new file also rebuilds the index of its key.
const rebuiltAtQuery = `(SELECT min(lsn) - '0/0' FROM weir_source.changes logged WHERE table_id = table_oid AND kind = 'change'
	AND logged.xmin = (SELECT c.xmin FROM pg_index JOIN pg_class c ON c.oid = indexrelid
		WHERE indrelid = table_oid AND (indisprimary OR indisreplident) LIMIT 1))`

// readDetails describes the tables that have changed.
func (r *catalogReader) readDetails(ctx context.Context) error {
	changed := slices.DeleteFunc(slices.Clone(r.replicated), func(t *catalog.Table) bool { return !r.query.Changed(t) })
	if len(changed) == 0 {
		return nil
	}
	logged, recordedAt, rebuiltAt := "NULL", "NULL", "NULL"
	if r.hasRecords() && serverVersion(r.conn) >= eventTriggersSettingVersion {
		rebuiltAt = rebuiltAtQuery
	}
	if r.hasRecords() {
		recordedAt = "(SELECT max(lsn) - '0/0' FROM weir_source.changes WHERE table_id = table_oid)"
		logged = "(SELECT definition FROM weir_source.changes WHERE table_id = table_oid AND origin = (SELECT weir_source.origin()) " +
			"ORDER BY lsn DESC LIMIT 1)"
	}
	rows, err := queryParams(ctx, r.conn, "SELECT "+tableColumns(definitionQuery())+", table_oid, "+logged+
		", EXISTS (SELECT FROM pg_attribute WHERE attrelid = table_oid AND atthasmissing), "+recordedAt+", "+rebuiltAt+
		" FROM unnest($1::oid[]) AS table_oid", oidArray(changed))
	if err != nil {
		return err
	}
	for _, row := range rows {
		details, err := detailsOf(row)
		if err != nil {
			return err
		}
		r.source.ByID[row.sourceID(5)].Details = details
	}
	if err := r.findObjectNames(ctx, changed); err != nil {
		return err
	}
	return r.readEvidence(ctx, changed)
}

func detailsOf(row textRow) (*catalog.Details, error) {
	now, err := parseTable(row)
	if err != nil {
		return nil, err
	}
	details := &catalog.Details{Filled: row.at(7) == "t", RecordedAt: row.number(8), RebuiltAt: row.number(9)}
	if now.checkPublished() == nil {
		details.Definition = new(now.forSink())
	}
	if row[6] == nil {
		return details, nil
	}
	var logged table
	if err := json.Unmarshal(row[6], &logged); err != nil {
		return nil, err
	}
	if logged.essence() != now.essence() {
		details.Unlogged = uint32(now.essence())
	}
	return details, nil
}

// essence returns a hash of what decides the table's rows. It leaves out whatever the event triggers of different releases log
// differently, and whatever changes without being logged, such as the name of a type.
func (t *table) essence() uint64 {
	hash := catalog.Hash(t.Key)
	for i := range t.Columns {
		c := &t.Columns[i]
		hash = catalog.Hash(hash, c.Number, c.Name, c.TypeOID, c.Typmod, c.Expression)
	}
	return hash
}

// readEvidence examines the columns that have changed since the cursor. The row of the column ctid has the transaction that created the
// table, and that of the key's index the last one that rebuilt it.
func (r *catalogReader) readEvidence(ctx context.Context, changed []*catalog.Table) error {
	if r.cursor.Horizon == 0 {
		return nil
	}
	isLogged := func(xmin string) string {
		if !r.hasRecords() {
			return "false"
		}
		return "EXISTS (SELECT FROM weir_source.changes logged WHERE table_id = attrelid AND logged.xmin = " + xmin + ")"
	}
	rows, err := queryParams(ctx, r.conn, `SELECT attrelid, attisdropped, `+isLogged("a.xmin")+`, `+isLogged("rebuilt.xmin")+`,
			a.xmin = rebuilt.xmin AND a.cmin::text::bigint >= rebuilt.cmin::text::bigint
		FROM pg_attribute a LEFT JOIN LATERAL (
			SELECT c.xmin, c.cmin FROM pg_index JOIN pg_class c ON c.oid = indexrelid
			WHERE indrelid = attrelid AND (indisprimary OR indisreplident) LIMIT 1
		) AS rebuilt ON true
		WHERE attrelid = ANY ($1::oid[]) AND attnum > 0 AND `+isNewer("a.xmin", r.cursor.Horizon)+`
			AND NOT a.xmin = (SELECT xmin FROM pg_attribute first WHERE first.attrelid = a.attrelid AND first.attnum = -1)`, oidArray(changed))
	for _, row := range rows {
		d := r.source.ByID[row.sourceID(0)].Details
		dropped, logged, rebuildLogged, afterRebuild := row.at(1) == "t", row.at(2) == "t", row.at(3) == "t", row.at(4) == "t"
		d.Altered = true
		d.DroppedUnlogged = d.DroppedUnlogged || (dropped && !logged)
		// A logged change may have replaced the row of one that was not, if the triggers can have been off.
		if !logged || r.triggersTouched || (!rebuildLogged && serverVersion(r.conn) >= eventTriggersSettingVersion) {
			d.OnlyAfterRebuild = (d.OnlyAfterRebuild || !d.MayRewrite) && afterRebuild && !r.triggersTouched
			d.MayRewrite = true
		}
	}
	return err
}

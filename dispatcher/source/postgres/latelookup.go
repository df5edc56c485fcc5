package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// A lookup (rows.go) is late if the table has been altered since its rows were logged. A copy would have to wait for that
// change's barrier (live.go), but a lookup needs only the key and a few columns, which most changes leave alone. It finds the
// table by its oid and the columns by their numbers, both of which survive a rename.
//
// A rewrite may have changed the values without changing the definition. That does no lasting harm, because the rewrite's barrier
// is still ahead of the reader, and starts a new copy.

// lookUpFunc runs a lookup in a locked table. names has the SQL expression for each wanted column.
type lookUpFunc func(conn *pgconn.PgConn, now *liveTable, names []string) error

// inTable calls lookUp with the table's current definition. wanted has indexes into the shape's columns.
func (d *rowDecoder) inTable(ctx context.Context, wanted []int, lookUp lookUpFunc) error {
	const action = "look up rows of"
	names := make([]string, len(wanted))
	for n, at := range wanted {
		names[n] = quote(d.shape.columns[at].name)
	}
	outcome := d.access.query(ctx, action, d.lookupAt, func(conn *pgconn.PgConn, now *liveTable) error { return lookUp(conn, now, names) })
	skip, skipped := errors.AsType[*dispatcher.TableError](outcome)
	if !skipped || skip.Stop.Reason != dispatcher.ReasonCopyDeferred || d.shape.definition == nil {
		return outcome
	}
	current, err := d.access.currentName(ctx, d.shape.definition.OID)
	if err != nil {
		return err
	}
	return d.access.queryAs(ctx, current, action, math.MaxUint64, func(conn *pgconn.PgConn, now *liveTable) error {
		renamed, compatible := d.shape.namesIn(&now.table, wanted)
		if !compatible {
			return outcome
		}
		return lookUp(conn, now, renamed)
	})
}

// currentName returns the name of the table with the oid, or a.name if it has been dropped.
func (a *tableAccess) currentName(ctx context.Context, oid uint32) (fsm.TableRef, error) {
	name := a.name
	err := a.upstream.loc.query(ctx, "look up the name of a table", func(conn *pgconn.PgConn) error {
		rows, err := queryPrepared(ctx, conn, "SELECT nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace "+
			"WHERE c.oid = $1::oid", strconv.FormatUint(uint64(oid), 10))
		if len(rows) > 0 {
			name = fsm.TableRef{Schema: rows[0].at(0), Name: rows[0].at(1)}
		}
		return err
	})
	return name, err
}

// namesIn returns the expressions that select the wanted columns from a later definition of the table. It returns false if the
// key has changed, or if the values may not fit the columns that the replica has until the barrier.
func (s *rowShape) namesIn(later *table, wanted []int) (names []string, compatible bool) {
	then := s.definition
	if later.OID != then.OID || !slices.Equal(later.Key, then.Key) {
		return nil, false
	}
	for _, at := range wanted {
		i := slices.IndexFunc(then.Columns, func(c column) bool { return c.Name == s.columns[at].name })
		if i < 0 {
			return nil, false
		}
		old := &then.Columns[i]
		switch now := later.column(old.Number); {
		case now == nil: // the values are gone, and the barrier drops the column at the sink too
			names = append(names, "NULL")
		case sameValues(old, now, then.inKey(old)) && (then.inKey(old) || old.hasTypeOf(now)):
			names = append(names, quote(now.Name))
		default:
			return nil, false
		}
	}
	return names, true
}

// definitionOf returns the definition under which the open transaction wrote rows, or nil if it is unknown. lookupAt is as in
// [rowDecoder]. A reader that has started before a schema change knows only the catalog's later definition, whose generated
// columns may have other names.
func (r *trackedReader) definitionOf(ctx context.Context, relation *pglogrepl.RelationMessage, lookupAt uint64) (t *table, err error) {
	switch net := r.migration.tables[relation.RelationID]; {
	case r.tableIsExact:
		t = r.table
	case lookupAt == 0 && net != nil:
		t = net.before
	case r.access.catalog:
		err = r.upstream.loc.query(ctx, "read an earlier definition of a table", func(conn *pgconn.PgConn) (err error) {
			t, err = recordedDefinition(ctx, conn, relation.RelationID, lookupAt)
			return err
		})
	}
	if err != nil || t == nil || !describes(relation, t) {
		return nil, err
	}
	return t, nil
}

// recordedDefinition returns the last definition that the event triggers have recorded up to ts, or nil. If a transaction that
// wrote the table committed at ts, that definition was in force, because ALTER TABLE holds its lock from its message to its commit.
func recordedDefinition(ctx context.Context, conn *pgconn.PgConn, oid uint32, ts uint64) (t *table, err error) {
	installed, err := readInstallation(ctx, conn)
	if err != nil || !installed.recordsMessages || installed.broken {
		return nil, err
	}
	rows, err := queryParams(ctx, conn, `SELECT coalesce(definition, 'null') FROM weir_source.changes
		WHERE table_id = $1::oid AND lsn <= $2::pg_lsn AND origin = (SELECT weir_source.origin()) ORDER BY lsn DESC LIMIT 1`,
		strconv.FormatUint(uint64(oid), 10), pglogrepl.LSN(ts).String())
	if err == nil && len(rows) > 0 {
		err = json.Unmarshal(rows[0][0], &t)
	}
	return t, err
}

// recordedHolder returns the oid of the last table that the event triggers have recorded under a name up to ts, or 0.
func recordedHolder(ctx context.Context, conn *pgconn.PgConn, name fsm.TableRef, ts uint64) (uint32, error) {
	installed, err := readInstallation(ctx, conn)
	if err != nil || !installed.recordsMessages || installed.broken {
		return 0, err
	}
	rows, err := queryParams(ctx, conn, `SELECT table_id FROM weir_source.changes WHERE lsn <= $3::pg_lsn AND definition->>'schema' = $1
		AND definition->>'name' = $2 AND origin = (SELECT weir_source.origin()) ORDER BY lsn DESC LIMIT 1`,
		name.Schema, name.Name, pglogrepl.LSN(ts).String())
	if err != nil || len(rows) == 0 {
		return 0, err
	}
	oid, err := strconv.ParseUint(rows[0].at(0), 10, 32)
	return uint32(oid), err
}

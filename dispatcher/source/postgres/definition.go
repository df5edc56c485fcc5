package postgres

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
)

// A sink compares its table with the source's definition whenever it is given one. Rows alone do not show whether the sink
// computes a generated column in the same way, or whether it has attached a partition to the same table.

// readDefinition returns a table's definition with the text of its generation expressions. Printing those locks the table, so
// the caller must have locked it already, and the event triggers log only their hashes.
func readDefinition(ctx context.Context, conn *pgconn.PgConn, t *table) (*schema.Table, error) {
	definition := t.forSink()
	if !t.hasGeneratedColumns() {
		return &definition, nil
	}
	rows, err := queryParams(ctx, conn, `SELECT attname, pg_get_expr(adbin, adrelid) FROM pg_attrdef
		JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum WHERE adrelid = $1::oid AND attgenerated <> ''`,
		strconv.FormatUint(uint64(t.OID), 10))
	for _, row := range rows {
		if i := slices.IndexFunc(definition.Columns, func(c schema.Column) bool { return c.Name == row.at(0) }); i >= 0 {
			definition.Columns[i].Expression = row.at(1)
		}
	}
	return &definition, err
}

func (t *table) hasGeneratedColumns() bool {
	return slices.ContainsFunc(t.Columns, func(c column) bool { return c.Generated != "" })
}

// queueDefinition makes the reader begin with its table's definition, as the last page of a copy that has no rows. This covers
// tables that start without a copy, and replicas that an earlier release has written. It does nothing if the table has changed
// after the reader's position, because the barrier of that change carries a definition.
func (r *trackedReader) queueDefinition(ctx context.Context) error {
	err := r.access.query(ctx, "describe", r.read.TS, func(conn *pgconn.PgConn, now *liveTable) error {
		definition, err := readDefinition(ctx, conn, &now.table)
		if err == nil {
			r.ready = []dispatcher.Transaction{{
				Position: r.spec.Start, Copy: &dispatcher.CopyProgress{Gap: dispatcher.Gap{Span: r.spec.Span}, Done: true, Table: definition},
			}}
		}
		return err
	})
	if _, ofTable := errors.AsType[*dispatcher.TableError](err); ofTable {
		return nil // streaming needs neither the table's current state nor the privilege to read it
	}
	return err
}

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

// A sink checks its table against each row that it writes, but rows do not show everything. They do not say how a generated
// column is computed, or which table a partition is attached to. Readers therefore also send the table's definition, which
// the sink compares with its own.

// readDefinition returns a table's definition, including the text of its generation expressions. The caller must have
// locked the table, because pg_get_expr would otherwise take that lock. For the same reason, the event triggers log only a
// hash of each expression.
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

// queueDefinition makes the table's definition the reader's first delivery, in the form of the last page of a copy without
// rows. A real copy sends the definition with its pages, so this serves tables that start without a copy, and replicas that
// release 0.2.0 wrote without checking.
//
// It does nothing if the table has changed after the reader's position, because the barrier of that change carries a
// definition.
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

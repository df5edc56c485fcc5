package postgres

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/schema"
)

// reloads reports whether the transaction has truncated a table and then written rows to it.
func (m *migration) reloads() bool {
	return slices.ContainsFunc(m.order, func(n *netChange) bool { return n.truncated && n.hasRows })
}

// reload describes the table's part in a transaction that reloads tables. It is nil unless the table was truncated and still exists.
func (n *netChange) reload() *schema.Reload {
	switch {
	case !n.truncated || n.before == nil || n.after == nil:
		return nil
	case n.altered:
		return &schema.Reload{Table: new(n.after.forSink()), Empty: !n.hasRows}
	case n.unchanged != nil:
		return &schema.Reload{Table: new(n.unchanged.forSink()), Empty: !n.hasRows}
	default:
		return &schema.Reload{Empty: !n.hasRows}
	}
}

// describeReloads looks up the tables that the transaction at ts has reloaded without altering them, because a TRUNCATE carries no
// definition. The catalog's is of use only if the table has not changed since. Only the trigger needs it, to write the barrier.
func (r *trackedReader) describeReloads(ctx context.Context, ts uint64) error {
	if !r.migration.reloads() {
		return nil
	}
	for _, n := range r.migration.order {
		if !n.truncated || n.altered {
			continue
		}
		err := r.upstream.loc.query(ctx, "describe table "+n.after.ref().String(), func(conn *pgconn.PgConn) error {
			now, err := readLiveTable(ctx, conn, n.after.ref(), r.upstream.anchor, r.access.catalog)
			if err != nil || now == nil {
				return err
			}
			if isSame := now.OID == n.after.OID && now.changedAt <= ts; isSame && now.checkPublished() == nil {
				n.unchanged = &now.table
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

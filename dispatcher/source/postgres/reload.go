package postgres

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/schema"
)

// reload describes a transaction that has truncated the table and then written rows to it. It is nil for any other.
func (n *netChange) reload() *schema.Reload {
	switch {
	case !n.truncated || !n.hasRows:
		return nil
	case n.altered:
		return &schema.Reload{Table: new(n.after.forSink())}
	case n.unchanged != nil:
		return &schema.Reload{Table: new(n.unchanged.forSink())}
	default:
		return &schema.Reload{}
	}
}

// describeReloads looks up the tables that the transaction at ts has reloaded without altering them, because a TRUNCATE carries no
// definition. The catalog's is of use only if the table has not changed since. Only the trigger needs it, to write the barrier.
func (r *trackedReader) describeReloads(ctx context.Context, ts uint64) error {
	for _, n := range r.migration.order {
		if !n.truncated || !n.hasRows || n.altered {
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

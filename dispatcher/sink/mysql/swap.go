package mysql

import (
	"context"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// InsertSelected implements [replica.Rows].
func (r rows) InsertSelected(tbl *replica.Layout, columns []string, selection string) string {
	return noTimeout + "INSERT INTO " + quote(tbl.Name) + " (" + r.db.List(columns) + ") SELECT " + selection
}

// StagedValue implements [replica.Rows].
func (rows) StagedValue(_ *replica.Layout, _ *replica.Column, value string) string { return value }

// SameKey implements [replica.Rows].
func (rows) SameKey(a, b string) string { return a + " = " + b }

// rebuilder implements [replica.Rebuilder].
type rebuilder struct{}

// HasForeignKeys implements [replica.Rebuilder].
func (rebuilder) HasForeignKeys(ctx context.Context, tx sqltoken.Tx, table string) (has bool, err error) {
	err = tx.QueryRowContext(ctx, `SELECT count(*) > 0 FROM information_schema.referential_constraints
		WHERE (constraint_schema = DATABASE() AND table_name = ?) OR (unique_constraint_schema = DATABASE() AND referenced_table_name = ?)`,
		table, table).Scan(&has)
	return has, err
}

// CreateLike implements [replica.Rebuilder].
func (rebuilder) CreateLike(ctx context.Context, tx sqltoken.Tx, name, like string) error {
	return replica.Exec(ctx, tx, "CREATE TABLE "+quote(name)+" LIKE "+quote(like))
}

// Exchange implements [replica.Rebuilder].
func (rebuilder) Exchange(ctx context.Context, tx sqltoken.Tx, table, rebuilt, replaced string) error {
	return replica.Exec(ctx, tx, "RENAME TABLE "+quote(table)+" TO "+quote(replaced)+", "+quote(rebuilt)+" TO "+quote(table))
}

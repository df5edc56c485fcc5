package mysql

import (
	"context"

	"github.com/weir-project/weir/dispatcher/sink/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// InsertFrom implements [replica.Rows].
func (r rows) InsertFrom(tbl *replica.Layout, staging string, columns []replica.Column) string {
	list := r.db.ListColumns(columns)
	return noTimeout + "INSERT INTO " + quote(tbl.Name) + " (" + list + ") SELECT " + list + " FROM " + quote(staging)
}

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

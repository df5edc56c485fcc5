package mysql

import (
	"context"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// upsertByKey writes a group to a table with a second unique index. ON DUPLICATE KEY UPDATE cannot be used there, because it
// would silently overwrite another row that conflicts on that index. These statements fail instead.
func (r rows) upsertByKey(ctx context.Context, tx sqltoken.Tx, tbl *replica.Layout, group []dispatcher.Change) error {
	names := replica.Names(group[0].Columns)
	insert := "INSERT INTO " + quote(tbl.Name) + " (" + r.db.List(names) + ") "
	values := strings.TrimSuffix(strings.Repeat("?, ", len(names)), ", ")
	keys, columns := make([][]dispatcher.Column, len(group)), make([][]dispatcher.Column, len(group))
	for i := range group {
		keys[i], columns[i] = group[i].PK, group[i].Columns
	}
	stored := slices.DeleteFunc(slices.Clone(tbl.Columns), func(c replica.Column) bool { return c.Generated })
	if len(names) == len(stored) { // no old value has to survive
		if err := deleteRows(ctx, tx, tbl, keys); err != nil {
			return err
		}
		return execChunked(ctx, tx, tbl, columns, func(n int) string {
			return insert + "VALUES " + strings.TrimSuffix(strings.Repeat("("+values+"), ", n), ", ")
		})
	}
	if err := update(ctx, tx, tbl, group); err != nil {
		return err
	}
	insert += "SELECT " + values + " FROM DUAL WHERE NOT EXISTS (SELECT 1 FROM " + quote(tbl.Name) + " WHERE " + equal(tbl, keys[0]) + ")"
	for i := range group {
		row := [][]dispatcher.Column{slices.Concat(columns[i], keys[i])}
		if err := execChunked(ctx, tx, tbl, row, func(int) string { return insert }); err != nil {
			return err
		}
	}
	return nil
}
